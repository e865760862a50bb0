import { LRUCache } from 'lru-cache'
import { upTo } from '../../base/collections/up-to.js'
import type { Clock } from '../../base/runtime/runtime.js'
import type { Page, ScanQuery, SessionIndex } from './session-index.js'
import { NO_RESPONSE } from './session-index.js'

/** How long a scan may block the event loop in one turn, and how long one page may take. */
const TURN_MS = 0.5
const PAGE_MS = 200
/** Ids between two readings of the clock: less than a tenth of a millisecond. */
const STEP_IDS = 32
/** If more scans are unfinished, the oldest one fails. */
const OPEN_MAX = 64

/** Scans the session ids on this member, in short steps between which requests are served. */
export class LocalScans implements Pick<SessionIndex, 'scan'> {
  readonly #clock: Clock
  readonly #ids: () => Iterator<string>
  readonly #accepts: (id: string) => boolean
  readonly #open = new LRUCache<string, Iterator<string>>(upTo(OPEN_MAX))
  #cursors = 0

  /** `ids`: all candidates. Sessions begin and end while it is iterated. `accepts`: whether one belongs to the result. */
  constructor(clock: Clock, ids: () => Iterator<string>, accepts: (id: string) => boolean) {
    this.#clock = clock
    this.#ids = ids
    this.#accepts = accepts
  }

  async scan({ idPrefix, cursor, limit }: ScanQuery): Promise<Page<string>> {
    const ids = cursor === undefined ? this.#ids() : this.#open.get(cursor)
    if (ids === undefined) return NO_RESPONSE
    if (cursor !== undefined) this.#open.delete(cursor)
    const startMs = this.#clock.monotonic()
    const items: string[] = []
    for (let count = 1, turnMs = startMs; items.length < limit && turnMs - startMs < PAGE_MS; count++) {
      const { value: id, done } = ids.next()
      if (done === true) return { items, isComplete: true }
      if (id.startsWith(idPrefix) && this.#accepts(id)) items.push(id)
      if (count % STEP_IDS !== 0 || this.#clock.monotonic() - turnMs < TURN_MS) continue
      await new Promise<void>(resolve => this.#clock.soon(resolve))
      turnMs = this.#clock.monotonic()
    }
    const next = String(++this.#cursors)
    this.#open.set(next, ids)
    return { items, cursor: next, isComplete: true }
  }
}
