import type { ClusterClock } from './membership/cluster-clock.js'
import type { Member } from './membership/member.js'
import type { MemberTable } from './membership/member-table.js'
import { PROTOCOL_VERSIONS } from './wire/codec.js'
import type { ConnectionPurpose, Hello, Refusal, RefusalReason, Welcome } from './wire/messages.js'

/** Limit for the members that a welcome lists. The receiver learns of the rest from other members. */
export const KNOWN_MAX = 256
/** Of the members that do not respond, a welcome names only the last ones. */
const LOST_MAX = 1

/** What a handshake is judged by. */
export interface HandshakeContext {
  readonly group: string
  readonly local: Member
  readonly incarnation: number
  readonly stopping: boolean
  readonly table: MemberTable
  readonly clock: ClusterClock
  readonly membersMax: number
}

/** The first frame on a connection that this member opens. */
export function helloOf(context: HandshakeContext, purpose: ConnectionPurpose, nowMs: number): Hello {
  return {
    kind: 'hello',
    protocolMin: PROTOCOL_VERSIONS.min,
    protocolMax: PROTOCOL_VERSIONS.max,
    group: context.group,
    purpose,
    member: context.local,
    incarnation: context.incarnation,
    clusterTime: context.clock.time(nowMs),
    clockSettled: context.clock.settled,
  }
}

/** Decides whether the member that dialled is accepted. It has no side effects. */
export function judgeHello(context: HandshakeContext, hello: Hello, nowMs: number): Welcome | Refusal {
  const { table, clock, local } = context
  if (context.stopping) return refusal('stopping', 'leaving the group')
  if (hello.group !== context.group) return refusal('group', 'another group')
  if (hello.protocolMin > PROTOCOL_VERSIONS.max || hello.protocolMax < PROTOCOL_VERSIONS.min) {
    return refusal('protocol', `speaking ${PROTOCOL_VERSIONS.min} to ${PROTOCOL_VERSIONS.max}`)
  }
  if (hello.member.id === local.id) return refusal('self', 'the caller itself')
  const standing = table.standing(hello.member.id)
  if (standing === 'left' || standing === 'superseded')
    return refusal('superseded', `this life ${standing === 'left' ? 'left' : 'was superseded'}`)
  if (clock.diverges(hello.clusterTime, hello.clockSettled, nowMs)) {
    return refusal('clock', `clocks differ by ${Math.abs(Math.round(clock.aheadMs(hello.clusterTime, nowMs)))} ms`)
  }
  if (standing !== 'alive' && standing !== 'suspect' && table.members.length >= context.membersMax) {
    return refusal('limit', `${context.membersMax} members`)
  }
  return {
    kind: 'welcome',
    protocol: Math.min(PROTOCOL_VERSIONS.max, hello.protocolMax),
    member: local,
    incarnation: context.incarnation,
    clusterTime: clock.time(nowMs),
    clockSettled: clock.settled,
    known: knownTo(hello, table),
    ...(hello.listedPort !== undefined && { confirmsGuess: true }),
  }
}

/** If every welcome had the whole list, the bytes of a start would grow with the cube of the group. */
function knownTo({ member: { id: caller }, purpose, hasMembers }: Hello, table: MemberTable): Welcome['known'] {
  if (purpose === 'data' || purpose === 'bulk') return []
  // The caller must learn that it was held for dead, whatever else is cut off.
  const own = table.remembered.absent.filter(({ id }) => id === caller).map(member => ({ member, absent: true }))
  if (hasMembers) return own
  const live = table.members.map(member => ({ member, absent: false }))
  // The caller may reach a member that this one has lost. But most are dead hosts, whose dials would hold up the others.
  const lost = table.remembered.absent.filter(({ id }) => id !== caller && !table.hasEnded(id)).slice(-LOST_MAX)
  return [...own, ...live, ...lost.map(member => ({ member, absent: true }))].slice(0, KNOWN_MAX)
}

function refusal(reason: RefusalReason, detail: string): Refusal {
  return { kind: 'refused', reason, detail }
}
