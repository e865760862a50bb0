import type { MemberId } from '../../channel/membership/member.js'
import type { CopyState } from '../table/messages.js'
import type { Table } from '../table/table.js'
import { type Chunk, Donation, Intake } from '../table/transfer.js'
import type { VersionVector } from '../table/version-vector.js'
import { ChunkWindow } from './chunk-window.js'
import type { Link } from './link.js'
import type { Peer, Peers } from './peers.js'

/** Writes that a peer has and this copy lacks are usually on their way. They are pulled if they are still missing after this time. */
const ON_THE_WAY_MS = 300
/** How long a pull waits for its first chunk, and for each further one. */
const FIRST_CHUNK_MS = 1_000
const NEXT_CHUNK_MS = 5_000
/** Equal vectors with different checksums must last so long, because rows expire at slightly different times in each copy. */
const DIFFERENT_MS = 800
/** All rows are compared with the same peer at most this often. */
const COMPARE_EVERY_MS = 10_000

interface RepairDeps {
  readonly table: Table
  readonly link: Link
  readonly peers: Peers
  /** Milliseconds in which this process has run. A pause is no part of any timeout here. */
  runningMs(): number
  /** How many rows may be dropped in one turn of the event loop. */
  sliceRows(): number
  /** Calls back in a later turn, unless the table is closed. */
  later(run: () => void): void
  /** A pull is complete. */
  pulled(): void
}

/** What a peer has that this copy may lack. */
interface Debt {
  owed?: { readonly seen: VersionVector; readonly sinceMs: number } | undefined
  /** The difference of the checksums while the vectors were equal. */
  difference?: { readonly bits: number; readonly sinceMs: number } | undefined
  mustCompare?: boolean
  comparedAtMs?: number
  /** The number of the last pull from this peer, so that a donor which fails is not chosen again at once. */
  lastPull?: number
}

interface Pull {
  readonly id: number
  readonly from: Peer
  readonly intake: Intake
  /** Whether the copies differ although their vectors are equal. */
  readonly isComparison: boolean
  isFull: boolean
  /** Infinity once all chunks have come. */
  dueMs: number
}

/** Pulls what this copy lacks, from one peer at a time, and gives peers what they pull. A join is a repair of an empty copy. */
export class Repair {
  readonly counts: { pulls: number; divergences: number } = { pulls: 0, divergences: 0 }
  /** When the last chunk came. */
  progressAtMs = 0
  readonly #deps: RepairDeps
  readonly #debts = new WeakMap<Peer, Debt>()
  readonly #donations = new WeakMap<Peer, ChunkWindow>()
  /** The deletes that this copy must have seen before it is trusted again. Undefined `deletes`: they are not known. */
  #missed: { readonly sinceMs: number; deletes: VersionVector | undefined } | undefined
  #pull: Pull | undefined
  #pullId = 0
  #isOwed = false

  constructor(deps: RepairDeps) {
    this.#deps = deps
  }

  get isPulling(): boolean {
    return this.#pull !== undefined
  }

  /** Whether a pull is running, or may soon be due. */
  get isBusy(): boolean {
    return this.isPulling || this.#isOwed
  }

  /** Since when this copy knows that it may have missed a delete. Undefined once that is repaired, or if no peer can repair it. */
  get missedRemovalAtMs(): number | undefined {
    const deletes = this.#missed?.deletes
    if (deletes !== undefined && this.#deps.table.seen.covers(deletes)) this.#missed = undefined
    return this.#missed?.sinceMs
  }

  /** Call it when a peer has told its state. `checksum` is this copy's own, as in a {@link CopyState}. */
  compare(peer: Peer, checksum: CopyState['checksum']): void {
    const { table, runningMs } = this.#deps
    const debt = this.#debtOf(peer)
    const { seen, checksum: theirs } = peer.state
    if (checksum === undefined || theirs === undefined || !table.seen.covers(seen) || !seen.covers(table.seen)) return
    const bits = checksum ^ theirs
    if (bits !== debt.difference?.bits) debt.difference = bits === 0 ? undefined : { bits, sinceMs: runningMs() }
    const isLasting = debt.difference !== undefined && runningMs() >= debt.difference.sinceMs + DIFFERENT_MS
    if (!isLasting || runningMs() < (debt.comparedAtMs ?? -Infinity) + COMPARE_EVERY_MS) return
    this.counts.divergences++
    debt.mustCompare = true
    debt.comparedAtMs = runningMs()
  }

  /** Begins a pull if one is due. `isUrgent`: somebody waits for this copy to be complete. */
  tick(isUrgent: boolean): void {
    const { table, link, peers, runningMs } = this.#deps
    const nowMs = runningMs()
    if (this.#pull !== undefined && nowMs >= this.#pull.dueMs) this.#pull = undefined
    this.#isOwed = false
    const due = peers.all().filter(peer => this.#isDue(peer, isUrgent ? Infinity : nowMs - ON_THE_WAY_MS))
    if (!this.isBusy) this.#missed = undefined
    if (this.#pull !== undefined || due.length === 0) return
    // A ready peer has the most, so one pull is usually enough.
    const rank = (peer: Peer): number => this.#debtOf(peer).lastPull ?? (peer.state.isReady ? -1 : 0)
    const from = due.reduce((best, peer) => (rank(peer) < rank(best) ? peer : best))
    const debt = this.#debtOf(from)
    // A copy that is opened again must not take the chunks for its predecessor, which lack the values that it had.
    const id = (this.#pullId = Math.max(this.#pullId + 1, Math.floor(table.now())))
    const isComparison = debt.mustCompare === true
    const wanted = isComparison ? { seen: undefined, known: table.seen } : { seen: table.seen }
    this.counts.pulls++
    debt.lastPull = id
    debt.mustCompare = false
    const dueMs = nowMs + FIRST_CHUNK_MS * link.topic.group.slowdown
    this.#pull = { id, from, intake: new Intake(table), isComparison, isFull: false, dueMs }
    link.tell(from.member.id, { kind: 'pull', id, ...wanted })
  }

  /** Gives up a pull from a peer that is gone. */
  lost(peer: Peer): void {
    if (this.#pull?.from === peer && this.#pull.dueMs !== Infinity) this.#pull = undefined
  }

  /** @throws {ProtocolError} */
  take(from: MemberId, id: number, chunk: Chunk): void {
    const { link, runningMs, sliceRows } = this.#deps
    const pull = this.#pull
    if (pull?.id !== id || pull.from.member.id !== from || pull.dueMs === Infinity) return
    this.progressAtMs = runningMs()
    pull.dueMs = this.progressAtMs + NEXT_CHUNK_MS
    if (chunk.isFull && !pull.isFull) this.#becomeFull(pull, chunk.deletes)
    if (!pull.intake.take(chunk)) this.#pull = undefined
    else if (chunk.last === undefined) link.tell(from, { kind: 'more', id })
    else {
      pull.dueMs = Infinity
      this.#finish(pull.intake.finish(chunk, sliceRows()))
    }
  }

  /** Begins to give a peer what it has not seen. The other arguments are those of its `pull`. */
  donate(to: Peer, id: number, seen: VersionVector | undefined, known: VersionVector | undefined = seen): void {
    const last = this.#donations.get(to)
    const failed = last?.isCompletedBy(known ?? to.state.seen) === false ? last : undefined
    this.#donations.set(
      to,
      new ChunkWindow(to.member, id, new Donation(this.#deps.table, known, seen === undefined), failed),
    )
    this.donateMore(to, id)
  }

  donateMore(to: Peer, id: number): void {
    const { link, table } = this.#deps
    const window = this.#donations.get(to)
    if (window?.id !== id) return
    for (const chunk of window.next(table.now())) link.tell(to.member.id, { kind: 'chunk', id, chunk })
  }

  /** Whether a peer is copying rows from this member. It would have to begin again with another one. */
  isDonatingTo(peer: Peer): boolean {
    const window = this.#donations.get(peer)
    return (
      window?.isCompletedBy(peer.state.seen) === false && window.wasAskedSince(this.#deps.table.now() - NEXT_CHUNK_MS)
    )
  }

  /** This copy may have rows that the donor has removed. That matters to readers only if a delete may be the cause. */
  #becomeFull(pull: Pull, given: VersionVector | undefined): void {
    pull.isFull = true
    // If the vectors are equal, a value may have outlived a delete that this copy has seen.
    const deletes = pull.isComparison && given?.size !== 0 ? undefined : given
    if (this.missedRemovalAtMs === undefined) this.#missed = { sinceMs: this.progressAtMs, deletes }
    else if (deletes !== undefined) this.#missed!.deletes?.claim(deletes)
    else this.#missed!.deletes = undefined
  }

  #finish(steps: Generator<void>): void {
    if (steps.next().done !== true) return this.#deps.later(() => this.#finish(steps))
    this.#pull = undefined
    this.#missed = undefined
    this.#deps.pulled()
  }

  /** Whether this copy lacks writes that the peer has had since this time. Later ones do not count, or the wait would never end. */
  #isDue(peer: Peer, sinceMs: number): boolean {
    const { table, peers, runningMs } = this.#deps
    const debt = this.#debtOf(peer)
    if (debt.owed === undefined || table.seen.covers(debt.owed.seen)) {
      const { seen } = peer.state
      debt.owed = table.seen.covers(seen) ? undefined : { seen, sinceMs: runningMs() }
    }
    this.#isOwed ||= debt.owed !== undefined
    const isOwed = debt.owed !== undefined && debt.owed.sinceMs <= sinceMs
    return (isOwed || debt.mustCompare === true) && !peers.isSilent(peer.member.id)
  }

  #debtOf(peer: Peer): Debt {
    // What a peer has when it appears is not on its way, so it is pulled at once.
    const debt = this.#debts.get(peer) ?? { owed: { seen: peer.state.seen, sinceMs: -Infinity } }
    this.#debts.set(peer, debt)
    return debt
  }
}
