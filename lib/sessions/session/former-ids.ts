import { hash } from 'node:crypto'

/** Reserved attribute of a session that replaced another one: a digest of the id that the client had before. */
export const FORMER_ID = '\u0000formerId'

/** A request can use its session so long after it has loaded or made it. This is Node's default `requestTimeout`. */
export const RECENT_MS = 300_000

/** A client may have sent requests with an old id for so long, before it received the new one. */
export const IN_FLIGHT_MS = 10_000
const KNOWN_MAX = 10_000
/** Length of a digest in characters; 72 bits. */
const DIGEST_LENGTH = 12

/** Returns a short hash of an id. The id cannot be found out from it. */
export function digestOf(id: string): string {
  return hash('sha256', id, 'base64url').slice(0, DIGEST_LENGTH)
}

/** Remembers texts for {@link RECENT_MS}, and 10,000 at most. Each can have a value. */
export class RecentTexts<V = void> {
  readonly #nowMs: () => number
  /** The oldest is first. */
  readonly #known = new Map<string, { readonly untilMs: number; readonly value: V }>()

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  get isEmpty(): boolean {
    return this.#known.size === 0
  }

  add(text: string, value: V): void {
    const nowMs = this.#nowMs()
    this.#known.delete(text)
    this.#known.set(text, { untilMs: nowMs + RECENT_MS, value })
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

/** Remembers the ids for which clients have got new ones. */
export class FormerIds {
  readonly #nowMs: () => number
  /** When each was replaced. */
  readonly #digests: RecentTexts<number>

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
    this.#digests = new RecentTexts(nowMs)
  }

  /** `digest`: from {@link digestOf}, on any member. */
  add(digest: string): void {
    if (digest.length === DIGEST_LENGTH) this.#digests.add(digest, this.#nowMs())
  }

  /** `withinMs`: at most {@link RECENT_MS}. */
  has(id: string, withinMs: number = IN_FLIGHT_MS): boolean {
    const atMs = this.#digests.isEmpty ? undefined : this.#digests.get(digestOf(id))
    return atMs !== undefined && this.#nowMs() - atMs < withinMs
  }
}
