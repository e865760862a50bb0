import type { Clock } from '../../base/runtime/runtime.js'
import { pollUntil, TimeLimit } from '../../base/runtime/time-limit.js'
import type { Member, MemberId } from '../../channel/membership/member.js'
import type { HandOverReport } from '../../replication/repair/hand-over.js'
import type { Table } from '../table/table.js'
import { VersionVector } from '../table/version-vector.js'
import type { Outbox } from './outbox.js'
import type { Peer, Peers } from './peers.js'

const ASK_AGAIN_MS = 100
/** More than the removal of the largest table takes. */
const CLEAR_MS = 1_200_000

interface HandOverDeps {
  readonly clock: Clock
  readonly table: Table
  readonly peers: Peers
  readonly outbox: Outbox
  isLeaving(id: MemberId): boolean
  /** See `Repair.isDonatingTo`. */
  isDonatingTo(peer: Peer): boolean
  isClosed(): boolean
  /** Undefined if the table is not persisted. */
  isStored(): boolean | undefined
}

/** Finds out whether the other members have this member's rows, mostly before it leaves. Their vectors prove it. */
export class HandOver {
  readonly #deps: HandOverDeps

  constructor(deps: HandOverDeps) {
    this.#deps = deps
  }

  /** Whether another member is known to have this member's writes, or none could take them. */
  get isSent(): boolean {
    const ready = [...this.#deps.peers.hosts.values()].filter(({ state }) => state.isReady)
    return ready.length === 0 || ready.some(({ state }) => this.#hasOwnWrites(state.seen))
  }

  /** Whether this member's writes are in its folder, and have reached another member. Call it until they have. */
  flush(): boolean {
    const { peers, outbox, isStored } = this.#deps
    outbox.flush()
    const { isSent } = this
    if (!isSent) peers.askSome(() => true, ASK_AGAIN_MS)
    return isStored() !== false && isSent && !this.#isClearing
  }

  /** Waits until all other members have this member's writes, and those that stay have everything else that is here. Never rejects. */
  async run(timeoutMs: number, signal?: AbortSignal): Promise<HandOverReport> {
    const { clock, table, peers, outbox, isLeaving, isDonatingTo, isClosed, isStored } = this.#deps
    const limit = new TimeLimit(clock, timeoutMs)
    const isOver = (): boolean => signal?.aborted === true || isClosed()
    await pollUntil(clock, () => isOver() || !this.#isClearing, timeoutMs)
    outbox.flush()
    // Later writes of other members need not wait for this one.
    const target = table.seen.clone()
    const isDone = (): boolean => {
      const isHeld = [...peers.hosts.keys()].every(isLeaving) || this.#held().covers(target)
      const isBeingCopied = [...peers.hosts].some(([id, peer]) => !isLeaving(id) && isDonatingTo(peer))
      if (isStored() !== false && isHeld && !isBeingCopied && peers.areAllKnown && this.#behind().length === 0)
        return true
      peers.askSome(() => true, ASK_AGAIN_MS)
      return false
    }
    await pollUntil(clock, () => isOver() || isDone(), limit.leftMs)
    limit.cancel()
    return { undelivered: isStored() === true ? 0 : this.#countUndelivered(target), behind: this.#behind() }
  }

  /** Returns a function that tells whether the members that stay have all that is here now. */
  heldSoFar(): () => boolean {
    const target = this.#deps.table.seen.clone()
    return () => this.#held().covers(target)
  }

  /** Waits until all other members have this member's writes so far, including those of a `clear`. Never rejects. */
  async confirm(timeoutMs: number): Promise<{ readonly confirmedBy: MemberId[]; readonly behind: string[] }> {
    const { clock, table, peers, outbox, isClosed } = this.#deps
    await pollUntil(clock, () => isClosed() || !table.isClearing, CLEAR_MS)
    outbox.flush()
    const areWritesIn = table.origins.written()
    const isCleared = !table.isClearing
    const hasAll = (peer: Peer | undefined): boolean =>
      isCleared && areWritesIn(peer?.state.seen ?? new VersionVector())
    const behind = (): Member[] =>
      [...peers.members.values()].filter(({ id }) => !peers.lacks(id) && !hasAll(peers.hosts.get(id)))
    const isDone = (): boolean => {
      peers.askSome(peer => !hasAll(peer), ASK_AGAIN_MS)
      return isClosed() || behind().length === 0
    }
    await pollUntil(clock, isDone, timeoutMs)
    const confirmedBy = [...peers.hosts].flatMap(([id, peer]) => (hasAll(peer) ? id : []))
    return { confirmedBy, behind: behind().map(({ name }) => name) }
  }

  /** Whether this member has rows of a `clear` to remove. Those that another member is removing are that member's work. */
  get #isClearing(): boolean {
    const { table, peers } = this.#deps
    return table.isClearDue || (table.isClearing && peers.hosts.size === 0)
  }

  /** What the members that stay have together. Those that still copy the table do not count. */
  #held(): VersionVector {
    const { peers, isLeaving } = this.#deps
    const held = new VersionVector()
    for (const [id, { state }] of peers.hosts) if (state.isReady && !isLeaving(id)) held.claim(state.seen)
    return held
  }

  #behind(): string[] {
    return [...this.#deps.peers.hosts.values()].flatMap(peer =>
      this.#hasOwnWrites(peer.state.seen) ? [] : peer.member.name,
    )
  }

  #hasOwnWrites(seen: VersionVector): boolean {
    return this.#deps.table.origins.written()(seen)
  }

  /** A tombstone counts only if a member stays that may have the value. */
  #countUndelivered(target: VersionVector): number {
    const { rows, shown, origins } = this.#deps.table
    const isClearing = this.#isClearing
    const held = this.#held()
    if (held.covers(target) && !isClearing && this.#hasOwnWrites(held)) return 0
    if (held.isEmpty) return this.#deps.table.size
    let count = 0
    for (let row = 0; row < rows.top; row++) {
      if (!rows.has(row)) continue
      const [origin, seq] = [rows.origin(row), rows.seq(row)]
      const isMissing = !held.has(origin, seq) && (origins.isOwn(origin) || target.has(origin, seq))
      if (isMissing || (isClearing && rows.hasValue(row) && !shown.has(row))) count++
    }
    return count
  }
}
