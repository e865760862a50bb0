import { createHash } from 'node:crypto'

/** Reserved attribute of a session that replaced another one: a digest of the id that the client had before. */
export const FORMER_ID = '\u0000formerId'

/** How long an old id is remembered. A client may have sent requests with it before it received the new one. */
const KNOWN_MS = 10_000
const KNOWN_MAX = 10_000
/** Length of a digest in characters; 72 bits. */
const DIGEST_LENGTH = 12

/** Returns a short hash of an id. The id cannot be found out from it. */
export function digestOf(id: string): string {
  return createHash('sha256').update(id).digest('base64url').slice(0, DIGEST_LENGTH)
}

/** Remembers texts for a limited time, and 10,000 at most. */
export class RecentTexts {
  readonly #nowMs: () => number
  readonly #knownMs: number
  /** The oldest is first. */
  readonly #untilMs = new Map<string, number>()

  constructor(nowMs: () => number, knownMs: number) {
    this.#nowMs = nowMs
    this.#knownMs = knownMs
  }

  get isEmpty(): boolean {
    return this.#untilMs.size === 0
  }

  add(text: string): void {
    const nowMs = this.#nowMs()
    this.#untilMs.delete(text)
    this.#untilMs.set(text, nowMs + this.#knownMs)
    for (const [oldest, untilMs] of this.#untilMs) {
      if (untilMs > nowMs && this.#untilMs.size <= KNOWN_MAX) break
      this.#untilMs.delete(oldest)
    }
  }

  has(text: string): boolean {
    return (this.#untilMs.get(text) ?? -Infinity) > this.#nowMs()
  }
}

/** Remembers for 10 seconds the ids for which clients have got new ones. */
export class FormerIds {
  readonly #digests: RecentTexts

  constructor(nowMs: () => number) {
    this.#digests = new RecentTexts(nowMs, KNOWN_MS)
  }

  /** `digest`: from {@link digestOf}, on any member. */
  add(digest: string): void {
    if (digest.length === DIGEST_LENGTH) this.#digests.add(digest)
  }

  has(id: string): boolean {
    return !this.#digests.isEmpty && this.#digests.has(digestOf(id))
  }
}
