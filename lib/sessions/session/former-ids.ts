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

/** Remembers texts for a limited time, and 10,000 at most. Each can have a value. */
export class RecentTexts<V = void> {
  readonly #nowMs: () => number
  readonly #knownMs: number
  /** The oldest is first. */
  readonly #known = new Map<string, { readonly untilMs: number; readonly value: V }>()

  constructor(nowMs: () => number, knownMs: number) {
    this.#nowMs = nowMs
    this.#knownMs = knownMs
  }

  get isEmpty(): boolean {
    return this.#known.size === 0
  }

  add(text: string, value: V): void {
    const nowMs = this.#nowMs()
    this.#known.delete(text)
    this.#known.set(text, { untilMs: nowMs + this.#knownMs, value })
    for (const [oldest, { untilMs }] of this.#known) {
      if (untilMs > nowMs && this.#known.size <= KNOWN_MAX) break
      this.#known.delete(oldest)
    }
  }

  has(text: string): boolean {
    return (this.#known.get(text)?.untilMs ?? -Infinity) > this.#nowMs()
  }

  get(text: string): V | undefined {
    return this.has(text) ? this.#known.get(text)?.value : undefined
  }

  delete(text: string): void {
    this.#known.delete(text)
  }

  /** Forgets the texts whose value `selects` chooses, and returns them. */
  take(selects: (value: V) => boolean): [string, V][] {
    const taken: [string, V][] = []
    for (const [text, { value }] of this.#known) if (selects(value) && this.has(text)) taken.push([text, value])
    for (const [text] of taken) this.#known.delete(text)
    return taken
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
