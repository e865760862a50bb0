import type { Member } from '../../channel/membership/member.js'
import type { Chunk, Donation } from '../table/transfer.js'
import type { VersionVector } from '../table/version-vector.js'

/** So much can be on its way to one peer. All tables share it, because they share the queue of the connection. */
const WINDOW_BYTES = 2 * 2 ** 20
/** A chunk with few rows counts as this much, because the search for them takes time too. */
const CHUNK_BYTES_MIN = 32_000
/** The chunks in flight double with each round trip, so a short repair causes no long turn of the event loop. */
const CHUNKS_PER_REQUEST = 2
/** A window that has had no request for this long leaves its share to the others. */
const ACTIVE_MS = 1_000

/** For each peer, the windows that are sending to it, and when each was asked last. */
const active = new WeakMap<Member, Map<symbol, number>>()

/** Keeps several chunks of one donation in flight. Each request of the receiver confirms the oldest of them. */
export class ChunkWindow {
  /** Of the pull. */
  readonly id: number
  readonly #donation: Donation
  readonly #maxBytes: number
  /** The sizes of the chunks. */
  readonly #inFlight: number[] = []
  readonly #active: Map<symbol, number>
  /** Stands for this window, so that a closed table is not kept in memory. */
  readonly #key = Symbol()
  #askedAtMs = 0
  #hasSentAll = false

  /** `failed`: the last donation, if the peer has not completed it. A queue may have been full, so this window is smaller. */
  constructor(to: Member, id: number, donation: Donation, failed?: ChunkWindow) {
    this.id = id
    this.#donation = donation
    this.#active = active.getOrInsert(to, new Map())
    this.#maxBytes = failed === undefined ? WINDOW_BYTES : Math.ceil(failed.#maxBytes / 8)
  }

  /** Whether a copy with this vector has all that the chunks bring. */
  isCompletedBy(seen: VersionVector): boolean {
    return seen.covers(this.#donation.seen)
  }

  wasAskedSince(ms: number): boolean {
    return this.#askedAtMs >= ms
  }

  /** The response to one request. Each chunk is valid until the next one is taken. */
  *next(nowMs: number): Generator<Chunk> {
    const inFlight = this.#inFlight
    this.#askedAtMs = nowMs
    this.#active.set(this.#key, nowMs)
    for (const [key, atMs] of this.#active) if (nowMs - atMs > ACTIVE_MS) this.#active.delete(key)
    const hasRoom = (): boolean => inFlight.reduce((sum, bytes) => sum + bytes, 0) < this.#maxBytes / this.#active.size
    inFlight.shift()
    for (let left = CHUNKS_PER_REQUEST; left > 0 && !this.#hasSentAll && hasRoom(); left--) {
      const chunk = this.#donation.next()
      this.#hasSentAll = chunk.last !== undefined
      inFlight.push(Math.max(CHUNK_BYTES_MIN, chunk.rows.length))
      yield chunk
    }
    if (this.#hasSentAll) this.#active.delete(this.#key)
  }
}
