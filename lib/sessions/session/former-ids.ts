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

/** Remembers ids for which clients have got new ones: for 10 seconds, and 10,000 at most. */
export class FormerIds {
  readonly #nowMs: () => number
  /** By digest. The oldest is first. */
  readonly #known = new Map<string, { readonly untilMs: number; readonly successor: string | undefined }>()

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  /** `digest`: from {@link digestOf}, on any member. `successor`: the new id, if this member has given it. */
  add(digest: string, successor: string | undefined = this.successorOf(digest)): void {
    if (digest.length !== DIGEST_LENGTH) return
    const nowMs = this.#nowMs()
    this.#known.delete(digest)
    this.#known.set(digest, { untilMs: nowMs + KNOWN_MS, successor })
    for (const [oldest, { untilMs }] of this.#known) {
      if (untilMs > nowMs && this.#known.size <= KNOWN_MAX) break
      this.#known.delete(oldest)
    }
  }

  has(id: string): boolean {
    if (this.#known.size === 0) return false
    return (this.#known.get(digestOf(id))?.untilMs ?? -Infinity) > this.#nowMs()
  }

  successorOf(digest: string): string | undefined {
    const known = this.#known.get(digest)
    return known !== undefined && known.untilMs > this.#nowMs() ? known.successor : undefined
  }
}
