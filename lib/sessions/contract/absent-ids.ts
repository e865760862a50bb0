import { LRUCache } from 'lru-cache'
import { upTo } from '../../base/collections/up-to.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import type { SessionState } from './session-backend.js'

const IDS_MAX = 10_000

/**
 * The result of asking the owners for a record. `here`: it is in the store now. `old`: the same, but it may lack changes.
 * `gone`: it has ended. `none`: the owners do not have it. `busy`: no owner that can know has responded.
 */
export type LoadOutcome = 'here' | 'old' | 'gone' | 'none' | 'busy'

/** Ids that recently proved to name no session. Without them, a session that a cache has evicted would look like one that ended. */
export class AbsentIds {
  /** For each id, the record that this member still had although the session had ended, or `''`. */
  readonly #ids = new LRUCache<string, RecordKey>(upTo(IDS_MAX))

  add(id: string): void {
    this.#ids.set(id, '')
  }

  delete(id: string): void {
    this.#ids.delete(id)
  }

  /** Notes the result of a load, and returns it as a state. `key`: the record in the store that has this id. */
  loaded(id: string, outcome: LoadOutcome, key?: RecordKey): SessionState {
    if (outcome === 'gone' || outcome === 'none') {
      this.#ids.set(id, outcome === 'gone' ? (key ?? '') : '')
      return 'absent'
    }
    if (outcome === 'busy') return 'unavailable'
    this.#ids.delete(id)
    return outcome === 'here' ? 'current' : 'stale'
  }

  /** `key`: the record in the store that has this id. If it came later, it is a new session with the same id. */
  has(id: string, key?: RecordKey): boolean {
    const ended = this.#ids.peek(id)
    return ended !== undefined && (key === undefined || key === ended)
  }
}
