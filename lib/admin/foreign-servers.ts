import type { ForeignServer, ForeignStatus } from '../sessions/contract/topology.js'
import type { MemberStatus } from './requests.js'

/** The servers of another product that share the sessions, as all members together see them. */
export interface ForeignReport extends Pick<ForeignStatus, 'product' | 'members' | 'sessions' | 'isLeaving'> {}

/** Undefined if no member works with another product. A server is silent if it is for one member. */
export function foreignReportOf(statuses: readonly MemberStatus[]): ForeignReport | undefined {
  const all = statuses.flatMap(({ foreign }) => foreign ?? [])
  if (all[0] === undefined) return undefined
  const servers = new Map<string, ForeignServer>()
  for (const server of all.flatMap(({ members }) => members)) {
    const { address, isSilent, hasSessions } = servers.get(server.address) ?? server
    servers.set(address, {
      address,
      isSilent: isSilent || server.isSilent,
      hasSessions: hasSessions || server.hasSessions,
    })
  }
  return {
    product: all[0].product,
    members: [...servers.values()],
    sessions: Math.max(...all.map(({ sessions }) => sessions)),
    isLeaving: all.every(({ isLeaving }) => isLeaving),
  }
}

/** Names the members that do not work with the other product, unless nothing of it is left. */
export function withoutForeign(statuses: readonly MemberStatus[]): string[] {
  const report = foreignReportOf(statuses)
  if (report === undefined || (report.isLeaving && report.sessions === 0)) return []
  return statuses
    .filter(({ foreign }) => foreign === undefined)
    .map(
      ({ name }) =>
        `${name} is not in the ${report.product} cluster, but other members are: it lacks their sessions (sessions.home)`,
    )
}
