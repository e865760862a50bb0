import { TribelineError } from '../base/errors.js'
import { brand } from '../base/library-copies.js'
import type { Member } from '../channel/membership/member.js'
import { holdingOf } from './holdings.js'
import { isReady } from './member-readiness.js'
import type { MemberStatus } from './requests.js'
import { onlyCopyOf } from './shared-report.js'

/** A drain has not begun, because it would lose sessions or a map, or the other members could not serve. */
export class DrainRefusedError extends TribelineError {
  /** @internal */
  constructor(message: string) {
    super('DRAIN_REFUSED', message, { retriable: true })
  }
}

brand({ DrainRefusedError })

/** Throws a DrainRefusedError unless this member's data outlives it, and the remaining members can serve without it. */
export function checkDrain({ id, name }: Member, statuses: readonly MemberStatus[], members: readonly Member[]): void {
  const own = statuses.find(status => status.id === id)
  if (own === undefined) throw new DrainRefusedError(`${name} does not respond, so sessions may be lost`)
  const others = statuses.filter(other => other !== own)
  const isApplication = (status: MemberStatus): boolean =>
    !members.some(one => one.id === status.id && one.isSessionServer)
  checkLoss(own, others, others.filter(isApplication))
  // The only member leaves nobody behind, and one that does not serve is not missed.
  if (members.length <= 1 || !serves(own)) return
  const serving = others.filter(serves)
  const refuse = (why: string): never => {
    throw new DrainRefusedError(`Without ${name} the other members could not serve, because ${why}`)
  }
  if (takesSessions(own) && !own.isInGrid) {
    const owners = new Set(serving.filter(takesSessions).map(status => status.name)).size
    const quorum = Math.max(...statuses.map(status => status.quorum?.size ?? 1))
    if (owners === 0) refuse('no other session server or member with sessions is ready')
    if (owners < quorum)
      refuse(`sessions.quorum needs ${quorum} members with sessions, and only ${owners} would be ready`)
  }
  if (isApplication(own) && !serving.some(isApplication)) refuse('no other web server is ready')
}

function serves(status: MemberStatus): boolean {
  return isReady(status) && status.database?.problem === undefined
}

/** Throws unless its sessions are on other members, its disk or in a database, and its maps on one of the `applications`. */
function checkLoss(own: MemberStatus, others: readonly MemberStatus[], applications: readonly MemberStatus[]): void {
  const { name, foreign, disk, isInGrid, silent, servers } = own
  const only = onlyCopyOf(
    own,
    applications.filter(({ state }) => state === 'ready'),
  )
  if (only !== undefined)
    throw new DrainRefusedError(`${name} would lose ${only}, because no other member has copied it`)
  const { sessions } = holdingOf(own)
  if (isInGrid || sessions <= 0 || (disk !== undefined && disk.problem === undefined)) return
  const isReached = (other: MemberStatus): boolean => !silent.includes(other.name) && servers.includes(other.name)
  const takers = others.filter(other => isReached(other) && takesSessions(other))
  const shared = foreign?.sessions ?? 0
  const areSharedKept =
    takers.some(other => other.foreign !== undefined) || foreign?.members.some(one => one.hasSessions && !one.isSilent)
  const lost = (areSharedKept ? 0 : shared) + (takers.length > 0 ? 0 : sessions - shared)
  if (lost <= 0) return
  const count = lost === 1 ? 'one session' : `${lost} sessions`
  throw new DrainRefusedError(`${name} would lose ${count}, because no other member is ready to take over`)
}

function takesSessions({ state, startupProblem, weight }: MemberStatus): boolean {
  return state === 'ready' && startupProblem === undefined && (weight ?? 1) > 0
}
