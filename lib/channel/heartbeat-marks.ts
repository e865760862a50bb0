import { Buffer } from 'node:buffer'
import type { MemberId } from './membership/member.js'
import type { Advertisement, Heartbeat } from './wire/messages.js'
import { hexOf } from './wire/text.js'

// Marks are the advertisements of the channel itself. A member ignores those that it does not know.

/** The sender does not hear the receiver's datagrams, and wants its heartbeats over the connection. */
export const NO_DATAGRAMS: Advertisement = { topic: '~no-datagrams', bytes: Uint8Array.of(1) }
/** The sender needs only the heartbeats of the ring. Without this mark, it wants all of the receiver's. */
export const ON_RING: Advertisement = { topic: '~ring', bytes: Uint8Array.of(1) }
const ALARM = '~alarm'
const TOPICS: readonly string[] = [NO_DATAGRAMS.topic, ON_RING.topic, ALARM]

/** The heartbeat with one more mark. */
export function withMark(heartbeat: Heartbeat, mark: Advertisement): Heartbeat {
  return { ...heartbeat, advertisements: [...heartbeat.advertisements, mark] }
}

/** Whether a heartbeat has this mark. */
export function hasMark({ advertisements }: Heartbeat, mark: Advertisement): boolean {
  return advertisements.some(({ topic }) => topic === mark.topic)
}

/** What the topics advertise in a heartbeat. */
export function withoutMarks({ advertisements }: Heartbeat): readonly Advertisement[] {
  return advertisements.filter(({ topic }) => !TOPICS.includes(topic))
}

/** Says that these members, four at most, are silent. */
export function alarmMark(ids: readonly MemberId[]): Advertisement {
  return { topic: ALARM, bytes: Buffer.from(ids.join(''), 'hex') }
}

/** The members that a heartbeat reports as silent. */
export function alarmIn({ advertisements }: Heartbeat): readonly MemberId[] {
  const mark = advertisements.find(({ topic }) => topic === ALARM)
  return (mark && hexOf(mark.bytes).match(/.{32}/g)) ?? []
}
