import type { MemberId } from '../../channel/membership/member.js'

/** When a record was last accessed, and by which member. */
export interface AccessStamp {
  readonly wallMs: number
  readonly counter: number
  /** The member that accessed the record. */
  readonly origin: MemberId
}

/** Earlier than every access. */
export const NEVER: AccessStamp = { wallMs: 0, counter: 0, origin: '' }

/** Orders accesses by time, then by member. Negative if `a` is earlier. */
export function compareAccess(a: AccessStamp, b: AccessStamp): number {
  if (a.wallMs !== b.wallMs) return a.wallMs - b.wallMs
  if (a.counter !== b.counter) return a.counter - b.counter
  return a.origin < b.origin ? -1 : a.origin > b.origin ? 1 : 0
}

/** Orders writes by time, then by member, then by number. Zero only for the same write. */
export function compareStamps(a: Stamp, b: Stamp): number {
  return compareAccess(a, b) || a.seq - b.seq
}

/** Whether a time is in range: 48 bits of milliseconds, 16 bits of counter. */
export function isTime(wallMs: number, counter: number): boolean {
  return counter <= 65_535 && wallMs < 2 ** 48
}

/** The name of one delta: the id of the process that made it, and its number there, from 1. */
export interface Dot {
  readonly origin: MemberId
  readonly seq: number
}

/** A string that only this delta has. The record that the delta creates gets it as its key. */
export function dotText({ origin, seq }: Dot): string {
  return `${origin}#${seq}`
}

/** The time and the name of a write. Stamps order all writes, in the same way on every member. */
export interface Stamp extends Dot {
  readonly wallMs: number
  readonly counter: number
}

/** A write that a client knows of. */
export interface SeenDot extends Dot {
  /** Whether a copy that lacks it must not be shown, not even as stale. */
  readonly isDecisive?: boolean
}
