import type { Health } from './local-health.js'
import type { Member, MemberId } from './member.js'
import type { MemberTable } from './member-table.js'
import type { Ring } from './ring.js'

/** After these shares of `dropTime`, a silent predecessor gets fast ticks, is pinged, and is reported to all. */
const LATE_SHARE = 0.4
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

  /** Whether the next tick can wait, because no member comes close to being pinged. */
  isCalm(nowMs: number): boolean {
    return this.#deps.table.isCalm(nowMs, LATE_SHARE * this.#deps.dropTimeMs)
  }

  /** Call before `MemberTable.tick`. `owing`: members that have not responded to a message, and for how many milliseconds. */
  tick(owing: ReadonlyMap<MemberId, number>, nowMs: number): void {
    const { ring, table, dropTimeMs, ping } = this.#deps
    for (const [id, atMs] of this.#namedAtMs) if (nowMs - atMs >= dropTimeMs) this.#namedAtMs.delete(id)
    table.watchOnly(ring.isOn ? ring.predecessors : undefined)
    if (!ring.isOn && !ring.isQuiet) return
    for (const [id, silentMs] of owing) this.#check(id, nowMs, silentMs)
    const patienceMs = dropTimeMs * this.#deps.health.slowdown
    const isSilent = ({ id }: Member, share: number): boolean => table.silentMs(id, nowMs) >= share * patienceMs
    const failing = this.#pinged.filter(member => isSilent(member, ALARM_SHARE)).map(({ id }) => id)
    const late = (ring.isOn ? ring.predecessors : table.members).filter(member => isSilent(member, PING_SHARE))
    for (const member of late) if (!this.#pinged.includes(member)) ping(member)
    this.#pinged = late
    // Without the ring all members watch each other, and the ping only shows whether the connection is silent, too.
    if (!ring.isOn) return
    if (!ring.isLarge) this.#checkLinks(nowMs, patienceMs)
    // With one neighbour, nobody else watches the member before a silent one.
    if (!ring.isLarge && this.#hasSuspects(nowMs)) for (const { id } of table.members) this.#check(id, nowMs, 0)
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

  /** Each member sends a heartbeat to all others in turn. If one has missed its turn, only the link from it may be broken. */
  #checkLinks(nowMs: number, patienceMs: number): void {
    const { table, dropTimeMs } = this.#deps
    const allTurnsMs = table.members.length * LATE_SHARE * patienceMs
    for (const { id } of table.members)
      if (table.unheardMs(id, nowMs) >= allTurnsMs) this.#check(id, nowMs, PING_SHARE * dropTimeMs)
  }

  #hasSuspects(nowMs: number): boolean {
    const { table, dropTimeMs } = this.#deps
    return table.members.some(({ id }) => table.silentMs(id, nowMs) >= ALARM_SHARE * dropTimeMs)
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
