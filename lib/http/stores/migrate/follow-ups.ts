import { LRUCache } from 'lru-cache'
import { upTo } from '../../../base/collections/up-to.js'
import type { RecordChange } from '../../../replication/model/record-store.js'
import { ignoringArrivals } from '../../../sessions/contract/change-listeners.js'
import { isAttribute } from '../../../sessions/session/attribute-scope.js'
import type { DeltaManager } from '../../../sessions/session/delta-manager.js'
import { ENDS_AT, idIn, PUBLIC_ID } from '../../../sessions/session/session.js'
import { whyOf } from '../../../sessions/session/session-invalidation.js'
import { readNumber } from '../../../sessions/session/session-numbers.js'
import { isTemporary } from '../../../sessions/session/temporary.js'
import { warnNotStored } from '../../requests/respond/refusal.js'
import { MIGRATED, markIn, UNUSED } from './copies.js'
import type { MigrationsDeps } from './migrations.js'

const RETRY_MS = 1_000
const DELETING_MAX = 10_000

interface FollowUpsDeps extends MigrationsDeps {
  readonly sessions: DeltaManager
  readonly tag: string
  /** Writes the cluster's state of a session to the old store, unless that state has the digest `known`. */
  write(id: string, known: string | undefined): Promise<unknown>
  delete(id: string): Promise<unknown>
}

/**
 * Repeats in the old store what has happened in the cluster first. Those are the results of synchronous calls, such as `writeHead`,
 * `changeId` and a login above `maxSessions`, and the merged changes of parallel requests.
 */
export class FollowUps {
  readonly #deps: FollowUpsDeps
  readonly #running = new Set<Promise<unknown>>()
  readonly #deleting = new LRUCache<string, true>(upTo(DELETING_MAX))

  constructor(deps: FollowUpsDeps) {
    this.#deps = deps
    deps.onChange(
      ignoringArrivals(change => (change.kind === 'removed' ? this.#removed(change) : this.#changed(change))),
    )
    deps.sessions.on('idChanged', ({ id, previousId, cause }) => {
      if (cause === 'local' && this.#isOwn(deps.sessions.find(id)?.reserved(MIGRATED))) this.#delete(previousId)
    })
  }

  /** Whether a session has ended, although the old store may still have it. */
  isDeleting(id: string): boolean {
    return this.#deleting.has(id)
  }

  /** Resolves when the old store has what has happened so far. Rejects with a SessionUnavailableError. */
  settled(): Promise<unknown> {
    return Promise.all(this.#running)
  }

  #isOwn(mark: Uint8Array | undefined): boolean {
    return markIn(mark)[0] === this.#deps.tag
  }

  #changed({ key, cause, names }: RecordChange): void {
    if (cause !== 'local' || !names.some(name => isAttribute(name) || name === PUBLIC_ID || name === MIGRATED)) return
    const { ids, store, write } = this.#deps
    const [id, mark] = [ids.id(key), store.attribute(key, MIGRATED)]
    if (id === undefined || !this.#isOwn(mark)) return
    const known = names.includes(MIGRATED) ? markIn(mark)[1] : undefined
    // Later, because `find` can write, which a listener of the store must not.
    const written = Promise.resolve().then(() => write(id, known))
    this.#track(written.catch(error => (isTemporary(error) ? Promise.reject(error) : warnNotStored(error))))
  }

  #removed(change: RecordChange): void {
    const { before, cause, reason } = change
    const id = idIn(before)
    if (id === undefined || reason === 'moved' || !this.#isOwn(before?.get(MIGRATED))) return
    const why = whyOf(change)
    // A copy that has only expired or was evicted may be in use on servers of step 0.
    const isUsed = !markIn(before?.get(MIGRATED)).includes(UNUSED)
    const isOver = isUsed && (readNumber(before?.get(ENDS_AT)) ?? Infinity) <= this.#deps.clusterMs()
    // The member that has enforced a limit or an `endAll` may have no old store.
    if (isOver || (cause === 'local' && why !== 'expired') || why === 'limit' || why === 'forced') this.#delete(id)
  }

  #delete(id: string): void {
    this.#deleting.set(id, true)
    this.#track(this.#attempt(id))
  }

  #attempt(id: string): Promise<unknown> {
    const { clock, sessions } = this.#deps
    const deleted = this.#deps.delete(id)
    const again = (): void => void (!sessions.isStopped && this.#deleting.has(id) && this.#attempt(id))
    deleted.then(
      () => this.#deleting.delete(id),
      () => clock.setTimer(RETRY_MS, again),
    )
    return deleted
  }

  #track(call: Promise<unknown>): void {
    const forget = (): void => void this.#running.delete(call)
    this.#running.add(call)
    call.then(forget, forget)
  }
}
