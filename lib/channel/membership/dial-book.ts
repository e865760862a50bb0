import type { Endpoint, Random, StreamEnd } from '../../base/runtime/runtime.js'
import type { Refusal, Welcome } from '../wire/messages.js'
import type { MemberId } from './member.js'

/** What came of a dial with its handshake. */
export type DialResult =
  | { readonly kind: 'welcome'; readonly welcome: Welcome }
  | Refusal
  | { readonly kind: 'failed'; readonly end: StreamEnd | 'protocol' }

interface DialBookOptions {
  readonly atOnceMax: number
  readonly entriesMax: number
  readonly backOffMinMs: number
  readonly backOffMaxMs: number
}

/** Why a member should exist: others say so, its datagram came, or it has dialled us, so connections work. */
export type HintSource = 'reported' | 'heard' | 'greeted'

interface Entry {
  readonly endpoint: Endpoint
  failures: number
  notBeforeMs: number
  wanted: boolean
  active: boolean
  /** The process that was last expected there. A new process at an old address need not wait for the old one's back-off. */
  expected: MemberId | undefined
  heardMs: number
  /** It was heard again, or dialled us, while a dial was out: the failure of that one says nothing. */
  isBack: boolean
  /** It has dialled us since our last dial, so it will probably respond at once. */
  hasGreeted: boolean
}

/** Two dials to one address are never closer than this, whoever asks. */
const GAP_MIN_MS = 100
/** Of more addresses than this, a random one is next. Otherwise members that start together would all dial the same one. */
const IN_ORDER_MAX = 8
/** A member that is heard after this long a silence counts as back. */
const SILENCE_MS = 2_000

/** Which addresses to dial, and when: about `atOnceMax` at a time and one for each address, with a back-off after failures. */
export class DialBook {
  readonly #random: Random
  readonly #options: DialBookOptions
  readonly #entries = new Map<string, Entry>()
  #active = 0

  constructor(random: Random, options: DialBookOptions) {
    this.#random = random
    this.#options = options
  }

  get active(): number {
    return this.#active
  }

  /** Addresses whose first dial is queued or running. */
  get pending(): Endpoint[] {
    const first = [...this.#entries.values()].filter(
      ({ wanted, active, failures }) => (wanted || active) && failures === 0,
    )
    return first.map(({ endpoint }) => endpoint)
  }

  /** A member may be at `endpoint`: dials it once. `expected` is its id. If it is heard again, the back-off ends. */
  want(endpoint: Endpoint, expected: MemberId | undefined, nowMs: number, source: HintSource = 'reported'): void {
    const key = endpointKey(endpoint)
    let entry = this.#entries.get(key)
    if (!entry) {
      if (!this.#makeRoom()) return
      entry = {
        endpoint,
        failures: 0,
        notBeforeMs: nowMs,
        wanted: false,
        active: false,
        expected: undefined,
        heardMs: Number.NEGATIVE_INFINITY,
        isBack: false,
        hasGreeted: false,
      }
      this.#entries.set(key, entry)
    }
    entry.wanted = true
    entry.hasGreeted ||= source === 'greeted'
    if (source === 'greeted' || (source === 'heard' && nowMs - entry.heardMs >= SILENCE_MS)) {
      entry.failures = 0
      entry.notBeforeMs = Math.min(entry.notBeforeMs, nowMs + GAP_MIN_MS)
      entry.isBack = entry.active
    }
    if (source !== 'reported') entry.heardMs = nowMs
    if (expected === undefined || expected === entry.expected) return
    if (entry.expected !== undefined || entry.failures > 0) {
      entry.failures = 0
      entry.notBeforeMs = Math.min(entry.notBeforeMs, nowMs + GAP_MIN_MS)
    }
    entry.expected = expected
  }

  /** Whether no address is being dialled or waits for that. */
  get isIdle(): boolean {
    for (const { wanted, active } of this.#entries.values()) if (wanted || active) return false
    return true
  }

  /** The next address to dial now, marked as being dialled; undefined when there is none or enough are out. */
  take(nowMs: number): Endpoint | undefined {
    const free = this.#options.atOnceMax - this.#active
    if (free < 0) return undefined
    // Dials to dead hosts can hold all places for seconds. So a member that has just dialled us gets one more.
    const due = [...this.#entries.values()].filter(
      entry => entry.wanted && !entry.active && entry.notBeforeMs <= nowMs && (free > 0 || entry.hasGreeted),
    )
    const entry = due[due.length > IN_ORDER_MAX ? jitter(this.#random, due.length - 1) : 0]
    if (entry === undefined) return undefined
    entry.wanted = entry.hasGreeted = false
    entry.active = true
    this.#active++
    return entry.endpoint
  }

  /** The dial is over. A failure makes the address wait. */
  finished(endpoint: Endpoint, success: boolean, nowMs: number): void {
    const key = endpointKey(endpoint)
    const entry = this.#entries.get(key)
    if (!entry?.active) return
    entry.active = false
    this.#active--
    if (success) {
      this.#entries.delete(key)
      return
    }
    if (entry.isBack) {
      entry.isBack = false
      entry.notBeforeMs = nowMs + GAP_MIN_MS
      return
    }
    entry.failures++
    const { backOffMinMs, backOffMaxMs } = this.#options
    const span = Math.min(backOffMaxMs, backOffMinMs * 2 ** Math.min(entry.failures, 16))
    entry.notBeforeMs = nowMs + backOffMinMs + jitter(this.#random, span - backOffMinMs)
  }

  sweep(nowMs: number): void {
    for (const [key, entry] of this.#entries) {
      if (!entry.wanted && !entry.active && entry.notBeforeMs + this.#options.backOffMaxMs < nowMs)
        this.#entries.delete(key)
    }
  }

  #makeRoom(): boolean {
    if (this.#entries.size < this.#options.entriesMax) return true
    for (const [key, entry] of this.#entries) {
      if (entry.wanted || entry.active) continue
      this.#entries.delete(key)
      return true
    }
    return false
  }
}

/** `host:port`, as a key. */
export function endpointKey(endpoint: Endpoint): string {
  return `${endpoint.host}:${endpoint.port}`
}

/** A whole number from 0 to `span`, evenly. */
export function jitter(random: Random, span: number): number {
  return span <= 0 ? 0 : random.uint32() % (Math.floor(span) + 1)
}
