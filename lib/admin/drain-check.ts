import { TribelineError } from '../base/errors.js'
import { brand } from '../base/library-copies.js'
import type { Member } from '../channel/membership/member.js'
import { holdingOf } from './holdings.js'
import type { MemberStatus } from './requests.js'
import { onlyCopyOf } from './shared-report.js'
import { databaseOf } from './storage-problems.js'

/** A drain with `ifSafe` has not begun, because it would lose sessions or a map. */
export class DrainRefusedError extends TribelineError {
  constructor(message: string) {
    super('DRAIN_REFUSED', message, { retriable: true })
  }
}

brand({ DrainRefusedError })

/** Throws a DrainRefusedError unless its sessions outlive this member, on other servers, its disk or a database, and its maps too. */
export function checkDrain({ id, name }: Member, statuses: readonly MemberStatus[], members: readonly Member[]): void {
  const own = statuses.find(status => status.id === id)
  if (own === undefined) throw new DrainRefusedError(`${name} does not answer, so sessions may be lost`)
  const database = databaseOf(own)
  const { foreign, disk, isInGrid, silent, servers } = own
  if (database?.problem !== undefined && database.pending > 0) {
    throw new DrainRefusedError(
      `${name} would lose changes that ${database.product} has not stored: ${database.problem}`,
    )
  }
  const isApplication = (other: string): boolean => !members.some(one => one.id === other && one.isSessionServer)
  const serving = statuses.filter(other => other !== own && other.state === 'ready' && isApplication(other.id))
  const only = onlyCopyOf(own, serving)
  if (only !== undefined)
    throw new DrainRefusedError(`${name} would lose ${only}, because no other server has copied it`)
  const { sessions } = holdingOf(own)
  if (isInGrid === true || sessions <= 0 || (disk !== undefined && disk.problem === undefined)) return
  const isReached = (other: MemberStatus): boolean =>
    !silent.includes(other.name) && servers?.includes(other.name) !== false
  const others = statuses.filter(other => other !== own && isReached(other) && takesSessions(other))
  const shared = foreign?.sessions ?? 0
  const areSharedKept =
    others.some(other => other.foreign !== undefined) || foreign?.members.some(one => one.hasSessions && !one.isSilent)
  const lost = (areSharedKept ? 0 : shared) + (others.length > 0 ? 0 : sessions - shared)
  if (lost <= 0) return
  const count = lost === 1 ? 'one session' : `${lost} sessions`
  throw new DrainRefusedError(`${name} would lose ${count}, because no other server is ready to take over`)
}

/** Older versions do not report their weight. */
function takesSessions({ state, weight, placement }: MemberStatus): boolean {
  return state === 'ready' && (weight ?? placement?.held ?? 1) > 0
}
