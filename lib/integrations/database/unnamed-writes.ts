import { LRUCache } from 'lru-cache'
import { upTo } from '../../base/collections/up-to.js'
import type { Dot } from '../../replication/model/stamp.js'
import type { DatabaseRecord } from './database-record.js'
import { digestOf, sessionOf } from './write-name.js'

const SESSIONS_MAX = 10_000
/** How many parallel writes to one session are remembered. */
const WRITES_MAX = 4

/**
 * The writes that other members have announced, because the next request of the client may not name them. The database's own notice
 * can come later than that request.
 */
export class UnnamedWrites {
  /** By the digest of the session id. */
  readonly #writes = new LRUCache<string, readonly Dot[]>(upTo(SESSIONS_MAX))

  add(dot: Dot): void {
    const session = sessionOf(dot)
    this.#writes.set(session, [...(this.#writes.get(session) ?? []), dot].slice(-WRITES_MAX))
  }

  /** Whether the copy of a session, if there is any, lacks one of them. */
  areMissing(id: string, copy: DatabaseRecord | undefined): boolean {
    if (this.#writes.size === 0) return false
    const session = digestOf(id)
    const isMissing = this.#writes.get(session)?.some(dot => copy?.covers(dot) !== true)
    if (isMissing === false) this.#writes.delete(session)
    return isMissing === true
  }
}
