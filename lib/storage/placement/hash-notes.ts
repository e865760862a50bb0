import { Buffer } from 'node:buffer'
import { JITTER_MS } from '../../base/runtime/scheduler.js'
import type { MemberId } from '../../channel/membership/member.js'
import type { Note } from './notes.js'
import type { PartitionCopy } from './partition-copy.js'

/** After a change, hashes are sent this often, so that a lost message is noticed soon. */
const OFTEN_MS = 500
/** Hashes that have not changed for a while are sent this often. */
const SELDOM_MS = 2_000
const CHANGED_FOR_MS = 3_000

interface Advertised {
  readonly bytes: Uint8Array
  readonly sinceMs: number
}

interface HashNotesDeps {
  readonly copies: ReadonlyMap<number, PartitionCopy>
  /** The other members that have a partition open. */
  openAt(partition: number): Iterable<MemberId>
  send(note: Note, to: readonly MemberId[]): void
}

/**
 * Sends the other owners of each partition the hashes of this member's copy, in one message for all partitions that two
 * members share. In an idle group, most of all messages would be these.
 */
export class HashNotes {
  readonly #deps: HashNotesDeps
  readonly #advertised = new Map<number, Advertised>()
  #nextMs = 0
  #allAtMs = 0
  #changedAtMs = 0

  constructor(deps: HashNotesDeps) {
    this.#deps = deps
  }

  /** Call if other members have opened or closed copies. */
  membersChanged(nowMs: number): void {
    this.#changedAtMs = nowMs
  }

  /** `slowdown`: a host without free CPU sends fewer notes; see `LocalHealth`. `wokenAtMs`: see `SharedTicks`. */
  tick(nowMs: number, slowdown: number, wokenAtMs: number): void {
    if (nowMs < this.#nextMs) return
    this.#nextMs = nowMs + Math.min(slowdown * OFTEN_MS, SELDOM_MS) - JITTER_MS
    const sendsAll = nowMs >= this.#allAtMs || nowMs - this.#changedAtMs < CHANGED_FOR_MS
    if (sendsAll) this.#allAtMs = nowMs + SELDOM_MS - JITTER_MS
    else if (nowMs - wokenAtMs >= CHANGED_FOR_MS) return
    const notes = new Map<MemberId, [number, number, Uint8Array][]>()
    for (const [partition, { openedAtMs, topic }] of this.#deps.copies) {
      const bytes = topic.advertise()
      if (bytes === undefined || (!this.#isNew(partition, bytes, nowMs) && !sendsAll)) continue
      for (const id of this.#deps.openAt(partition)) {
        const hashes = notes.get(id)
        if (hashes === undefined) notes.set(id, [[partition, openedAtMs, bytes]])
        else hashes.push([partition, openedAtMs, bytes])
      }
    }
    for (const [id, hashes] of notes) this.#deps.send({ kind: 'hashes', hashes }, [id])
  }

  /** Whether the hashes of a copy have changed lately. */
  #isNew(partition: number, bytes: Uint8Array, nowMs: number): boolean {
    const before = this.#advertised.get(partition)
    const isSame = before !== undefined && Buffer.compare(before.bytes, bytes) === 0
    if (!isSame) this.#advertised.set(partition, { bytes, sinceMs: nowMs })
    return !isSame || nowMs - before.sinceMs < CHANGED_FOR_MS
  }
}
