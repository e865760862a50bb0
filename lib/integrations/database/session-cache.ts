import { LRUCache } from 'lru-cache'
import { upTo } from '../../base/collections/up-to.js'
import type { Clock } from '../../base/runtime/runtime.js'
import { encodeText } from '../../channel/wire/text.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import type { RecordChange } from '../../replication/model/record-store.js'
import { PUBLIC_ID } from '../../sessions/session/session.js'
import { WHY } from '../../sessions/session/session-invalidation.js'
import { DatabaseRecord } from './database-record.js'
import { CONTINUED_MARK } from './session-database.js'

/** How many sessions are kept because somebody waits for their end. Above it, the first ones are given up. */
const WATCHED_MAX = 10_000
const RENAMED_MAX = 10_000

/** The sessions of which this member has a copy: those accessed last, those with writes on their way, and watched ones. */
export class SessionCache {
  /** Sessions whose end this member must notice. */
  readonly watched: LRUCache<RecordKey, true>
  readonly #records = new Map<RecordKey, DatabaseRecord>()
  readonly #ids = new Map<string, DatabaseRecord>()
  readonly #used: LRUCache<RecordKey, true>
  /** By id, the keys of evicted sessions that had got another id. A running request finds its session again only under that key. */
  readonly #renamed = new LRUCache<string, RecordKey>(upTo(RENAMED_MAX))
  readonly #emit: (change: RecordChange) => void

  constructor(clock: Clock, sessionsMax: number, emit: (change: RecordChange) => void) {
    this.#emit = emit
    // A request must find the session that it has loaded, also if more arrive in the same turn than there is room for.
    this.#used = new LRUCache({ ...upTo(sessionsMax), disposeAfter: (_, key) => clock.soon(() => this.release(key)) })
    this.watched = new LRUCache({ ...upTo(WATCHED_MAX), disposeAfter: (_, key) => this.release(key) })
  }

  get size(): number {
    return this.#records.size
  }

  keys(): IterableIterator<RecordKey> {
    return this.#records.keys()
  }

  all(): IterableIterator<DatabaseRecord> {
    return this.#records.values()
  }

  get(key: RecordKey): DatabaseRecord | undefined {
    return this.#records.get(key)
  }

  /** Finds a session by the id that its clients use, or by the one that the database still has. */
  find(id: string): DatabaseRecord | undefined {
    return this.#ids.get(id)
  }

  /** Marks a session as most recently used. */
  use(key: RecordKey): void {
    this.#used.set(key, true)
  }

  /** Begins the copy of a session. Call `add` when it has attributes. */
  begin(id: string, nowMs: number): DatabaseRecord {
    const key = this.#renamed.get(id)
    if (key !== undefined && !this.#records.has(key)) return new DatabaseRecord(key, id, nowMs)
    let number = 0
    while (this.#records.has(keyOf(id, number))) number++
    return new DatabaseRecord(keyOf(id, number), id, nowMs)
  }

  add(record: DatabaseRecord, cause: 'local' | 'remote'): void {
    const { key, id } = record
    this.#records.set(key, record)
    this.#ids.set(id, record)
    this.#used.set(key, true)
    this.#emit({ kind: 'created', key, cause, names: [...record.attributes.keys()] })
  }

  /** Emits a change of attributes. `before`: the ids that the session had until now. */
  changed(
    record: DatabaseRecord,
    names: readonly string[],
    cause: 'local' | 'remote',
    before: readonly string[],
  ): void {
    const { key, id, storedId } = record
    for (const old of before) if (old !== id && old !== storedId && this.#ids.get(old) === record) this.#ids.delete(old)
    this.#ids.set(storedId, record)
    this.#ids.set(id, record)
    if (names.length > 0) this.#emit({ kind: 'changed', key, cause, names })
  }

  /** Call it if the database says that a session has another id. If it was loaded under that id too, one of the two copies goes. */
  moved(record: DatabaseRecord, id: string): void {
    const other = this.#ids.get(id)
    const spare =
      other === undefined || other === record ? undefined : [record, other].find(one => !this.#isNeeded(one))
    if (spare !== undefined) this.evict(spare)
    if (spare === record) return
    const before = [record.id, record.storedId]
    record.rename(id)
    this.changed(record, [PUBLIC_ID], 'remote', before)
  }

  end(record: DatabaseRecord, cause: 'local' | 'remote', why: string | undefined): void {
    const before = new Map(record.attributes)
    if (why !== undefined) before.set(WHY, encodeText(why.replace(CONTINUED_MARK, '')))
    this.#remove(record, { cause, reason: why === 'expired' ? 'expired' : 'invalidated', before })
  }

  /** Removes a copy that nobody needs. The session goes on in the database. */
  release(key: RecordKey): void {
    const record = this.#records.get(key)
    if (record !== undefined && !this.#isNeeded(record) && !this.#used.has(key)) this.evict(record)
  }

  #isNeeded(record: DatabaseRecord): boolean {
    return record.isBusy || this.watched.has(record.key)
  }

  evict(record: DatabaseRecord): void {
    if (record.key !== keyOf(record.id)) this.#renamed.set(record.id, record.key)
    this.#remove(record, { cause: 'remote', reason: 'moved' })
  }

  #remove(record: DatabaseRecord, how: Pick<RecordChange, 'cause' | 'reason' | 'before'>): void {
    const { key } = record
    if (!this.#records.delete(key)) return
    for (const id of [record.id, record.storedId]) if (this.#ids.get(id) === record) this.#ids.delete(id)
    this.#used.delete(key)
    this.watched.delete(key)
    this.#emit({ kind: 'removed', key, names: [], ...how })
  }
}

/** The key under which a session is known on each member, unless it got its id meanwhile. It ends like those of partitioned records. */
export function keyOf(id: string, number = 0): RecordKey {
  return `${id} ffff#${number}`
}
