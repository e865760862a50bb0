import { countOf } from '../admin/figures.js'
import type { ClusterReport } from '../admin/index.js'
import { printable } from './terminal.js'

/** What the commands say of the servers of another product. Empty if the group works with none. */
export function foreignLines({ foreign }: ClusterReport): string[] {
  if (foreign === undefined) return []
  const { product, members, sessions, isLeaving } = foreign
  const servers = members.map(({ address, isSilent }) => (isSilent ? `${address} (no response)` : address))
  const left =
    sessions === 0 ? 'no old session is left, so sessions.home can go' : `${countOf(sessions, 'old session')} left`
  return [
    `${product} servers: ${servers.join(', ') || 'none'}`,
    ...(isLeaving ? [`Leaving ${product}: ${left}`] : []),
  ].map(printable)
}
