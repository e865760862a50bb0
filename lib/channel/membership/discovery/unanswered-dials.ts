import type { Endpoint, Random } from '../../../base/runtime/runtime.js'
import { addressText } from '../address-text.js'
import { type DialResult, jitter } from '../dial-book.js'

const ENTRIES_MAX = 1_024
/** An address is asked again after this time and up to as long again, multiplied by the number of its failures. */
const RETRY_MS = 100
/** Only a member that starts asks again. An address that was due for this long is of no interest any more. */
const UNASKED_MS = 60_000
const BACK_OFF_MAX = 8
const RETRIES_AT_ONCE_MAX = 4
/**
 * An overloaded member may close a connection without a response. A proxy without a backend, or a member with another secret,
 * closes all. So this many closed connections in a row count as a response.
 */
const CLOSES_MAX = 3

interface Entry {
  readonly endpoint: Endpoint
  readonly failures: number
  readonly closes: number
  retryAtMs: number
}

/** Addresses whose last dial did not show whether a member is there: it timed out, or the other side was overloaded. */
export class UnansweredDials {
  readonly #random: Random
  readonly #entries = new Map<string, Entry>()
  #retrying = 0

  constructor(random: Random) {
    this.#random = random
  }

  get endpoints(): Endpoint[] {
    return this.#open().map(({ endpoint }) => endpoint)
  }

  finished(endpoint: Endpoint, result: DialResult, nowMs: number): void {
    const address = addressText(endpoint)
    const before = this.#entries.get(address)
    this.#entries.delete(address)
    for (const [other, { retryAtMs }] of this.#entries) if (nowMs - retryAtMs > UNASKED_MS) this.#entries.delete(other)
    const isClosed = result.kind === 'failed' && (result.end === 'reset' || result.end === 'end')
    if (!(isClosed || isInconclusive(result)) || this.#entries.size >= ENTRIES_MAX) return
    const failures = (before?.failures ?? 0) + 1
    const closes = isClosed ? (before?.closes ?? 0) + 1 : 0
    const gapMs = RETRY_MS * Math.min(failures, BACK_OFF_MAX)
    this.#entries.set(address, { endpoint, failures, closes, retryAtMs: nowMs + gapMs + jitter(this.#random, gapMs) })
  }

  /** Calls `ask` for the addresses that are due. It must pass the result to `finished`, and call `done`. */
  retry(nowMs: number, ask: (endpoint: Endpoint, done: () => void) => void): void {
    for (const entry of this.#open()) {
      if (entry.retryAtMs > nowMs || this.#retrying >= RETRIES_AT_ONCE_MAX) continue
      entry.retryAtMs = Infinity
      this.#retrying++
      ask(entry.endpoint, () => void this.#retrying--)
    }
  }

  #open(): Entry[] {
    return [...this.#entries.values()].filter(({ closes }) => closes < CLOSES_MAX)
  }
}

function isInconclusive(result: DialResult): boolean {
  if (result.kind === 'failed') return result.end === 'timeout' || result.end === 'local'
  return result.kind === 'refused' && result.reason === 'limit'
}
