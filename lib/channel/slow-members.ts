import type { Member } from './membership/member.js'

/** A receipt that has waited this long counts against the members that have not responded. */
export const SLOW_MS = 250
/** Waits that are closer together count once, so that one pause of a member is not reported. */
const APART_MS = 2_500
/** A member is slow after so many waits within this time. */
const OFTEN = { waits: 3, withinMs: 30_000 }
/** It stays so for this long after the last wait. */
const NAMED_MS = 10_000

/** Notices members that often respond late, but never so late that they stay silent. */
export class SlowMembers {
  /** When this member has waited for another, the latest time first. */
  readonly #waits = new WeakMap<Member, number[]>()

  waitedFor(member: Member, nowMs: number): void {
    const waits = this.#waits.get(member) ?? []
    if (nowMs - (waits[0] ?? -Infinity) >= APART_MS) this.#waits.set(member, [nowMs, ...waits].slice(0, OFTEN.waits))
  }

  has(member: Member, nowMs: number): boolean {
    const waits = this.#waits.get(member) ?? []
    return waits.length === OFTEN.waits && nowMs - waits[0]! < NAMED_MS && nowMs - waits.at(-1)! < OFTEN.withinMs
  }
}
