import { QueueMap } from '../../base/collections/queue-map.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import type { RecordChange, RemovalReason } from '../../replication/model/record-store.js'

/** How a record has ended, for a member that accesses it without a copy of its partition. */
export interface Invalidation {
  readonly reason: RemovalReason
  /** Short reserved attributes that the record had at the end. One of them can say why a session has ended. */
  readonly last: ReadonlyMap<string, Uint8Array>
}

const INVALIDATIONS_MAX = 10_000
/** The names of reserved attributes begin with this. */
const RESERVED = '\u0000'
const VALUE_BYTES_MAX = 64
const NOTHING: ReadonlyMap<string, Uint8Array> = new Map()
const FORGOTTEN: Invalidation = { reason: 'invalidated', last: NOTHING }
const EXPIRED: Invalidation = { reason: 'expired', last: NOTHING }

/** Remembers how records have ended, because members that work with them ask a little later. */
export class RecentInvalidations {
  readonly #invalidations = new QueueMap<RecordKey, Invalidation>()

  note({ key, reason = 'invalidated', before = NOTHING }: RecordChange): void {
    this.#invalidations.set(key, reason === 'expired' ? EXPIRED : { reason, last: shortReserved(before) })
    if (this.#invalidations.size > INVALIDATIONS_MAX)
      this.#invalidations.delete(this.#invalidations.oldest() as RecordKey)
  }

  /** How a record has ended that is known to have ended. */
  of(key: RecordKey): Invalidation {
    return this.#invalidations.get(key) ?? FORGOTTEN
  }
}

/** Copies the values, because they can be stored in large blocks of memory. */
function shortReserved(attributes: ReadonlyMap<string, Uint8Array>): ReadonlyMap<string, Uint8Array> {
  const short = new Map<string, Uint8Array>()
  for (const [name, value] of attributes) {
    if (name.startsWith(RESERVED) && value.length <= VALUE_BYTES_MAX) short.set(name, Uint8Array.from(value))
  }
  return short
}
