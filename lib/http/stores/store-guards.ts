import type { ServerResponse } from 'node:http'
import { LRUCache } from 'lru-cache'
import { upTo } from '../../base/collections/up-to.js'
import type { Session } from '../../sessions/session/session.js'
import type { DerivedLogins } from '../requests/commit/derived-logins.js'
import { debug } from '../requests/debug.js'
import type { HttpSessions } from '../requests/http-sessions.js'
import { findTimedOut } from '../requests/http-sessions.js'
import { beforeHeaders } from '../requests/respond/node-headers.js'
import { responsesUsing } from '../requests/use/running-accesses.js'
import type { FailureCounter } from './response-guard.js'
import { guardChange, guardCookie, guardLogout } from './response-guard.js'
import { type StoreVisit, visitOf } from './store-visit.js'

/** What the guards need of `StoredSessions`. */
interface GuardedStore extends FailureCounter {
  /** `sessions` and `logins` throw until `start.now` is set. */
  readonly start: { readonly now: { readonly sessions: HttpSessions } | undefined }
  readonly sessions: HttpSessions
  readonly logins: DerivedLogins
  idOf(sid: string): string
}

/** Keeps a session library's response from undoing a login, or from confirming a logout that is not stored. */
export class StoreGuards {
  /** The last keys that @fastify/session has asked this store for in vain. It has checked their signatures, so they lead to its cookie. */
  readonly missedKeys: LRUCache<string, true> = new LRUCache(upTo(1_000))
  readonly #store: GuardedStore

  constructor(store: GuardedStore) {
    this.#store = store
  }

  /** The running responses whose requests have loaded this session. */
  responsesOf(sid: string): ServerResponse[] {
    return responsesUsing(this.#store.idOf(sid))
  }

  /** Call it if the session library may send a cookie with this id, or with its `encoded` form. `view`: the loaded session. */
  guardCookie(res: ServerResponse | undefined, sid: string, view: Session | undefined, encoded?: string): void {
    const isOutdated = (): boolean =>
      view !== undefined && (!view.isValid || view.isRenamed || this.#store.sessions.isOutdated(view))
    guardCookie(res, sid, isOutdated, encoded)
  }

  /**
   * Call it when a request gets its session. `sentId`: the id in its cookie, if that has a valid signature. `view`: what was found.
   * `sid`: the id that the store was asked for.
   */
  arrive(
    visit: StoreVisit,
    sentId: string | undefined,
    view: Session | undefined,
    sid: string | undefined = sentId,
  ): void {
    if (visit.arrival !== undefined) return
    if (view === undefined && debug.enabled)
      debug('no session: %s', sentId ? 'it has ended or is unknown' : 'the session library has found no valid cookie')
    const [principal, user] = [view?.principal, view && this.#store.logins.namedIn(view.pendingDelta)]
    const id = view?.id ?? (sid && this.#store.idOf(sid))
    visit.arrival = { id, atMs: this.#store.start.now?.sessions.history.table.now() ?? 0, sentId, principal, user }
    const sessions = this.#store.start.now?.sessions
    if (view === undefined && id && sessions !== undefined) visit.missed = { id, timedOut: findTimedOut(sessions, id) }
  }

  /**
   * Call it if the response may replace or delete the cookie, so that it does not undo a later login. `current` returns the view of the
   * request's session if that is stored, or null if the request has no session any more.
   */
  guardChange(res: ServerResponse | undefined, visit: StoreVisit, current: () => Session | null | undefined): void {
    this.guardLogout(res, current)
    const { missed } = visit
    if (missed !== undefined && res !== undefined) {
      beforeHeaders(res, () => {
        const { sessions } = this.#store
        const isLogout = current() === null || visit.hasAskedToEnd === true
        if (!isLogout || sessions.isOut) return
        if (missed.timedOut?.isValid === true) missed.timedOut.invalidate({ why: 'expired' })
        else sessions.history.endSetAside(missed.id)
      })
    }
    guardChange(res, hasFailed => {
      if (this.#store.start.now === undefined) return undefined
      const { sessions } = this.#store
      const { history } = sessions
      const { atMs = history.table.now(), id, sentId, principal: before, user } = visit.arrival ?? {}
      const view = current()
      const after = this.#userOf(view)
      const keptNothing = visit.hasKeptNothing === true
      // A logout or a login in another request can end a new session before its cookie has left.
      const isLost = view?.isNew === true && view.key !== undefined && !view.isInvalidated && sessions.isOutdated(view)
      // If the new session was refused, a parallel request may have given the client a cookie that works.
      const isRefused =
        view !== null &&
        (hasFailed ? view?.key === undefined || !view.isValid : visit.hasDeletedCookie === true && !isStored(view))
      const isEmpty = (): boolean => view?.isValid === true && view.names().length === 0
      // The client needs its cookie to repeat the logout, even if the application has cleared it, or begun an empty session.
      const isFailedLogout = hasFailed && (view === null || (visit.hasAskedToEnd === true && isEmpty()))
      const isEmptied = keptNothing && isEmpty()
      const hasLostUser = visit.hasAskedToEnd === true && (before ?? user) !== undefined && after === undefined
      return {
        history,
        awaitLogout: () =>
          id !== undefined && (view === null || hasLostUser) ? sessions.manager.logouts.wait(id) : undefined,
        atMs,
        sentId,
        before,
        after,
        isMeant: view === null || (visit.hasAskedToEnd === true && !keptNothing),
        isVoid: isLost || isRefused || isEmptied || isFailedLogout || this.#isUnstoredLogout(visit, view),
        withhold() {
          history.withheldCookies++
          if (view) sessions.manager.discard(view)
        },
      }
    })
  }

  /** Call it before a write, so that the response confirms no logout that a restart could undo. `current`: as for `guardChange`. */
  guardLogout(res: ServerResponse | undefined, current: () => Session | null | undefined): void {
    if (res?.req !== undefined) guardLogout(this.#store, res, () => this.#isUnstoredLogout(visitOf(res.req), current()))
  }

  #isUnstoredLogout({ arrival, hasAskedToEnd = false }: StoreVisit, session: Session | null | undefined): boolean {
    const unstored = this.#store.start.now?.sessions.manager.unstored
    if (!arrival?.id || unstored?.has(arrival.id) !== true) return false
    return unstored.isLogout(arrival.id, {
      session,
      hadUser: (arrival.principal ?? arrival.user) !== undefined,
      hasUser: this.#userOf(session) !== undefined,
      hasAskedToEnd: hasAskedToEnd || session === null,
    })
  }

  #userOf(view: Session | null | undefined): string | undefined {
    if (!view) return undefined
    // The application may have called `login` with another view of its new session.
    return this.#store.logins.userOf(view) ?? (view.isNew ? this.#store.sessions.history.principalOf(view) : undefined)
  }
}

function isStored(view: Session | undefined): boolean {
  return view?.key !== undefined && !view.isInvalidated
}
