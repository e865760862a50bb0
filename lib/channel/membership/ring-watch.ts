import type { Health } from './local-health.js'
import type { Member, MemberId } from './member.js'
import type { MemberTable } from './member-table.js'
import type { Ring } from './ring.js'

/** After these shares of `dropTime`, a silent predecessor is pinged, and then reported to all. */
const PING_SHARE = 0.5
const ALARM_SHARE = 0.7
/** How long a reported member counts as silent. It is a little more, because the alarm has waited for a tick. */
const REPORTED_SHARE = 0.8

interface RingWatchDeps {
  readonly ring: Ring
  readonly table: MemberTable
  readonly dropTimeMs: number
  readonly health: Health
  /** Asks for a sign of life. The response must reach `MemberTable.seen`. */
  ping(member: Member): void
  /** Reports these members as silent to all members. */
  alarm(ids: readonly MemberId[]): void
}

/**
 * Failure detection on the ring. If a predecessor is silent, an alarm makes every member check it. The alarm leaves before
 * `dropTime` is over, so all notice a failure as early as with heartbeats of their own. No member is removed on another's word.
 */
export class RingWatch {
  alarms = 0
  readonly #deps: RingWatchDeps
  /** The members that an alarm has named within `dropTime`, and when. */
  readonly #namedAtMs = new Map<MemberId, number>()
  #pinged: readonly Member[] = []
  /** When a member last reported all its predecessors. */
  #lostAllAtMs = -Infinity
  #checkedAllAtMs = -Infinity

  constructor(deps: RingWatchDeps) {
    this.#deps = deps
  }

  /** Call before `MemberTable.tick`. `owing`: members that have not responded to a message, and for how many milliseconds. */
  tick(owing: ReadonlyMap<MemberId, number>, nowMs: number): void {
    const { ring, table, dropTimeMs, ping } = this.#deps
    for (const [id, atMs] of this.#namedAtMs) if (nowMs - atMs >= dropTimeMs) this.#namedAtMs.delete(id)
    table.watchOnly(ring.isOn ? ring.predecessors : undefined)
    if (!ring.isOn) return
    for (const [id, silentMs] of owing) this.#check(id, nowMs, silentMs)
    const patienceMs = dropTimeMs * this.#deps.health.slowdown
    const isSilent = ({ id }: Member, share: number): boolean => table.silentMs(id, nowMs) >= share * patienceMs
    const failing = this.#pinged.filter(member => isSilent(member, ALARM_SHARE)).map(({ id }) => id)
    const late = ring.predecessors.filter(member => isSilent(member, PING_SHARE))
    for (const member of late) if (!this.#pinged.includes(member)) ping(member)
    this.#pinged = late
    const hasLostAll = failing.length === ring.neighbours && nowMs - this.#lostAllAtMs >= dropTimeMs
    if (hasLostAll || failing.some(id => !this.#namedAtMs.has(id))) {
      this.alarms++
      this.#deps.alarm(failing)
      this.alarmed(failing, nowMs)
    } else this.#checkAll(nowMs)
  }

  /** A member reports that these are silent. */
  alarmed(ids: readonly MemberId[], nowMs: number): void {
    const { ring, table } = this.#deps
    for (const id of ids) {
      if (table.get(id) === undefined) continue
      this.#namedAtMs.set(id, nowMs)
      this.#check(id, nowMs)
    }
    // The sender has lost all its predecessors, so nobody on this side may watch the members before those.
    if (ids.length >= ring.neighbours) this.#lostAllAtMs = nowMs
    this.#checkAll(nowMs)
  }

  #checkAll(nowMs: number): void {
    const { table, dropTimeMs } = this.#deps
    if (this.#lostAllAtMs <= this.#checkedAllAtMs || nowMs - this.#checkedAllAtMs < dropTimeMs) return
    this.#checkedAllAtMs = nowMs
    for (const { id } of table.members) this.#check(id, nowMs)
  }

  #check(id: MemberId, nowMs: number, silentMs = Infinity): void {
    const { table, dropTimeMs, ping } = this.#deps
    const member = table.expect(id, nowMs - Math.min(silentMs, REPORTED_SHARE * dropTimeMs))
    if (member !== undefined) ping(member)
  }
}
