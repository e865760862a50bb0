import { mapLimited } from '../../base/collections/map-limited.js'
import { SessionUnavailableError } from '../../base/errors.js'
import { PER_TURN } from '../../base/runtime/in-turns.js'
import { nextTurn } from '../../base/runtime/node-clock.js'
import type { DeltaManager } from '../../sessions/session/delta-manager.js'
import { RECENT_MS } from '../../sessions/session/ids/history-table.js'
import type { IdHistory } from '../../sessions/session/ids/id-history.js'
import type { Session } from '../../sessions/session/session.js'
import { isNearlyOverdue } from '../../sessions/session/session-numbers.js'

/** How many sessions are visited in one turn of the event loop. */
const AT_ONCE_MAX = 1_000

/** What the HTTP layer concludes from the state of a session manager. */
export class HttpSessions {
  readonly manager: DeltaManager
  readonly history: IdHistory
  /** Views whose session is being loaded again, or could not be. */
  readonly #reloaded = new WeakSet<Session>()

  constructor(manager: DeltaManager) {
    this.manager = manager
    this.history = manager.history
  }

  /** Call it if a request has found a session, and touches it only later, because the handler may turn out to be a poll. */
  touchIfLastMoment(view: Session, idleMs: number = view.idleMs): void {
    if (isNearlyOverdue(idleMs, view.maxInactiveInterval)) view.touch()
  }

  /** See {@link DeltaManager.isCurrent}. The tokens are read only if they matter. */
  isCurrent(id: string, getTokens: () => readonly string[]): boolean {
    return this.manager.isCurrent?.(id, getTokens()) === true
  }

  /** Whether no session has to be loaded now. */
  get hasAllLocally(): boolean {
    return this.manager.load === undefined
  }

  /** Whether this member serves no sessions, because it has left or has no quorum. */
  get isOut(): boolean {
    return this.manager.isStopped || !this.manager.hasQuorum
  }

  /** Whether `find` cannot know whether the session exists, for example because a cache has evicted it since its load. */
  isUnknown(id: string): boolean {
    return this.manager.stateOf(id) === 'unavailable'
  }

  /** Whether the session of a view has ended for certain, and was not just evicted. */
  isGone(view: Session): boolean {
    return !view.isValid && !this.isUnknown(view.id)
  }

  /** The idle timeout of the cluster, in seconds. A manager shows it only in a new session. */
  get defaultIdleSeconds(): number {
    return this.manager.create({ deferred: true, maxLifetime: 0 }).maxInactiveInterval
  }

  /** Whether the id of a view has stopped working. A cached copy may not show that, but the other members announce it. */
  isOutdated(view: Session): boolean {
    if (this.manager.isFormerId(view.id) || this.isGone(view)) return true
    return !this.hasAllLocally && this.history.isOver(view)
  }

  /**
   * Whether another request has changed the id since the view was loaded. A cached copy may not show that, but the old id is announced.
   * `except`: false if the session is known to belong to this principal now.
   */
  isOvertaken(view: Session, except?: string): boolean {
    if (view.key === undefined || !view.isValid || view.isReadOnly) return false
    if (!view.isRenamed) return this.manager.isFormerId(view.id, RECENT_MS)
    return except === undefined || this.history.principalOf(view) !== except
  }

  /** Whether a view can be written now. Not after a pause of the process, until this member has caught up. */
  isWritable(view: Session): boolean {
    return this.manager.fresh && !this.needsReload(view)
  }

  /** Whether the cache has evicted the session of a view, or has it only as it was before a pause. */
  needsReload(view: Session): boolean {
    if (this.hasAllLocally || view.isInvalidated || this.#reloaded.has(view)) return false
    return !this.isCached(view)
  }

  /** Whether this member still has the session of a view, in a state that can be written. */
  isCached(view: Session): boolean {
    return view.isValid && !this.manager.isOld(view) && !this.manager.hasTimedOut(view)
  }

  /**
   * Waits once for {@link isWritable}. Check that afterwards, because of further pauses. Never rejects: if the session cannot be
   * loaded, its write fails.
   */
  async waitForWritable(view: Session | undefined): Promise<void> {
    if (!this.manager.fresh) await this.manager.waitForFresh()
    if (view === undefined || !this.manager.fresh || !this.needsReload(view)) return
    this.#reloaded.add(view)
    await this.manager.load?.(view.id)?.catch(() => {})
    // The cache may evict it again before the request's next write.
    if (this.isCached(view)) this.#reloaded.delete(view)
  }

  /** Whether all sessions are here, and so few that one turn of the event loop can visit them. */
  get hasFewLocally(): boolean {
    return this.hasAllLocally && this.manager.size <= AT_ONCE_MAX
  }

  /** The ids of all sessions in the cluster with this prefix. At once if {@link hasFewLocally}. See {@link DeltaManager.scan}. */
  scan(idPrefix: string): Iterable<string> | Promise<Iterable<string>> {
    return this.hasFewLocally
      ? [...this.manager.ids()].filter(id => id.startsWith(idPrefix))
      : this.manager.scan(idPrefix)
  }

  /** Calls `visit` for each session with this prefix, while it is here. That is no access. Rejects if one cannot be reached. */
  async visitAll(idPrefix: string, visit: (id: string) => unknown): Promise<void> {
    const ids = this.scan(idPrefix)
    if (!(ids instanceof Promise)) return void (await Promise.all([...ids].map(id => visit(id))))
    const areMany = this.manager.size > PER_TURN.sessions
    await mapLimited(await ids, async id => {
      // Sessions that are here need no wait, and would block the event loop.
      if (areMany) await new Promise<void>(nextTurn)
      await this.manager.peek(id)
      if (this.isUnknown(id)) throw new SessionUnavailableError()
      await visit(id)
    })
  }
}

/** For a logout that has found no session. It must end one that has only timed out, so that its sockets close and its sign-on ends. */
export function findTimedOut(sessions: HttpSessions, id: string): Session | undefined {
  // A cached copy can still have an id that its session has lost.
  return sessions.isOut || sessions.manager.isFormerId(id) ? undefined : sessions.manager.lookUp(id, undefined, true)
}
