import type { ServerResponse } from 'node:http'
import { LRUCache } from 'lru-cache'
import type { Lazy } from '../../../base/collections/lazy.js'
import { upTo } from '../../../base/collections/up-to.js'
import {
  InvalidOptionError,
  SessionInvalidError,
  SessionReadOnlyError,
  SessionUnavailableError,
} from '../../../base/errors.js'
import { checkNames, pick } from '../../../base/options.js'
import { encodeText } from '../../../channel/wire/text.js'
import { encodeValue } from '../../../channel/wire/value-codec.js'
import { type AttributeScopeOptions, scopeOf } from '../../../sessions/session/attribute-scope.js'
import { type CommitOptions, overridesOf } from '../../../sessions/session/delta-manager-options.js'
import { endKindOf, markEnd } from '../../../sessions/session/end-kind.js'
import { digestOf, FORMER_ID } from '../../../sessions/session/ids/history-table.js'
import type { Session } from '../../../sessions/session/session.js'
import type { CreateSessionOptions, SessionManager, ViewOptions } from '../../../sessions/session/session-manager.js'
import { markSuccessor } from '../../../sessions/session/session-room.js'
import { isTemporary } from '../../../sessions/session/temporary.js'
import { type UnstoredEnds, unstoredEnds } from '../../../sessions/session/unstored-ends.js'
import { keepFromUnsigned } from '../cookies/tomcat-cookie.js'
import { AfterStart, startFailed } from '../requests/admit/after-start.js'
import { DerivedLogins, PRINCIPAL_OF, type PrincipalOf } from '../requests/commit/derived-logins.js'
import { hasChanges } from '../requests/commit/request-writes.js'
import { debug } from '../requests/debug.js'
import { HttpSessions } from '../requests/http-sessions.js'
import { countStale, countUnavailable, type UnavailableCause } from '../requests/request-outcomes.js'
import { isNamed, REQUEST_TEST, type RequestTest } from '../requests/request-test.js'
import type { SessionHost } from '../requests/session-host.js'
import { refuseTomcat } from '../requests/tomcat-routing.js'
import { type RunningUse, responsesUsing, runningUses } from '../requests/use/running-accesses.js'
import { Migration } from './migrate/migration.js'
import { checkMigrate, type MigrateOptions } from './migrate/options.js'
import { guardChange, guardCookie, guardLogout } from './response-guard.js'
import { callingVisit, type StoreVisit, visitOf } from './store-visit.js'
import type { StoredCookie } from './stored-cookie.js'
import {
  ageOf,
  COOKIE,
  type CookieData,
  cookieFrom,
  expiryOf,
  hasRunOut,
  type IdleTimeouts,
  isOver,
  onOwnClock,
  onSharedClock,
  sameButExpiry,
  setIdleTimeout,
  shownExpiry,
  storedCookieOf,
} from './stored-cookie.js'

/** A new expiry is sent to the other members only if it moved by more than this share of the lifetime. */
const TOUCH_SHARE = 1 / 20
const TOUCH_MAX_MS = 60_000

/** How many ended sessions are remembered with their last write, for responses that still have to name it. */
const ENDED_MAX = 1_000

const LOGIN_DROPPED =
  'The login was not stored, because regenerate has copied the former user, whose sessions have just ended. Log in again. ' +
  'To prevent this, delete the former user from the session before regenerate'

/** For a touch: writes the cookie, but not attributes that a handler changed in place. */
const SILENT: CommitOptions = { ack: 'none', detect: 'set' }

/**
 * Options of the stores. Pass `cluster`, or only its session manager as `sessions`. `detect`, `merge`, `application`
 * and `shared` replace the value in `sessions` of the cluster. `R` is the type of a request.
 */
// biome-ignore lint/suspicious/noExplicitAny: options that name no request are for every store.
export interface StoreOptions<R = any> extends Pick<CommitOptions, 'detect' | 'merge'>, AttributeScopeOptions {
  /** The cluster that holds the sessions. */
  readonly cluster?: SessionHost
  /** The session manager, in place of `cluster`. */
  readonly sessions?: SessionManager
  /** Put before each session id, so that several applications can share one cluster. Default: none. */
  readonly prefix?: string
  /** Seconds without access after which a session whose cookie has no `maxAge` ends. Default: `maxInactiveInterval`. */
  readonly ttl?: number
  /** Seconds without access after which a session ends, even if its cookie lasts longer. Default: no such limit. */
  readonly maxInactiveInterval?: number
  /** Seconds after which a new session ends, even if it is used; 0: never. Default: `sessions.maxLifetime`. */
  readonly maxLifetime?: number
  /** Milliseconds by which an access must move the expiry to be written. Default: 5 % of the lifetime, at most 60,000. */
  readonly touchAfterMs?: number
  /**
   * Requests that may read the session but not change it: all (`true`), those whose path matches a pattern, or those
   * for which a function returns true. If such a request changed the session, the store writes nothing and fails with a
   * {@link SessionReadOnlyError}. The request still counts as an access to the session. Default: none.
   */
  readonly readOnly?: RequestTest<R>
  /** Finds the user in the attributes of a session, as for `clusterSession`. Default: Passport's user. */
  readonly principalOf?: PrincipalOf
}

/** These options, with a cluster that may still be starting. */
export type LazyStoreOptions<R> = Omit<StoreOptions<R>, 'cluster'> & {
  /** The cluster, the promise that `createCluster` returns, or the result of `sharedCluster`. Calls wait for its start. */
  readonly cluster?: Lazy<SessionHost>
}

/** What a store has when its cluster has started. */
interface Started {
  readonly sessions: HttpSessions
  readonly users: SessionHost['users']
  readonly logins: DerivedLogins
  readonly migration: Migration | undefined
}

const NAMES: readonly string[] = Object.keys({
  cluster: true,
  sessions: true,
  prefix: true,
  ttl: true,
  maxInactiveInterval: true,
  maxLifetime: true,
  touchAfterMs: true,
  readOnly: true,
  principalOf: true,
  detect: true,
  merge: true,
  application: true,
  shared: true,
} satisfies Record<keyof StoreOptions, true>)

/** The data that a session library keeps for a session: its attributes, and `cookie`. */
export type StoredData = Record<string, unknown>

/** A session that a store's method needs: its id, and the view that the caller already has. */
export interface Needed {
  readonly sid: string
  readonly view?: Session | undefined
  readonly isWrite?: boolean
}

/** What a store knows of the request that saves. */
export interface Saving {
  /** The view from which the data was loaded. */
  readonly base: Session | undefined
  readonly isReadOnly: boolean
  /** Whether a save without changes does not extend the session. */
  readonly isPassive?: boolean
  /** Whether a new session takes the place of a stored one. */
  readonly isSuccessor: boolean
  /** The id of that one, if the library replaces it in one step. */
  readonly formerSid?: string | undefined
  /** Whether the save logs the next user into a copy; see `Succession.hasNextUser`. */
  readonly hasNextUser?: boolean | undefined
}

interface Saved {
  /** The state that the next save of the same object is compared with. */
  readonly view: Session | undefined
  /** Resolves when other members have acknowledged the write. */
  readonly receipt: Promise<unknown> | undefined
}

/**
 * Sessions as the stores of other libraries use them: they load a whole object and later save it. A save writes only
 * what differs from the view from which the object was loaded, or else from the current session.
 */
export class StoredSessions<R = never> {
  /** Methods that read or write a session need `start.now`. */
  readonly start: AfterStart<Started, Pick<SessionHost, 'sessions' | 'users'>>
  /** Whether there is a {@link migration} after the start. */
  readonly migrates: boolean
  readonly #prefix: string
  readonly #timeouts: IdleTimeouts
  readonly #touchAfterMs: number | undefined
  readonly #view: ViewOptions | undefined
  readonly #start: CreateSessionOptions
  readonly #send: CommitOptions
  readonly #readOnly: RequestTest<R>
  readonly #isOwnName: ((name: string) => boolean) | undefined
  /** For each session, the last write that waits for its load. */
  readonly #writing = new Map<string, Promise<void>>()
  /** For each session that ended here, a token that names the write that ended it. */
  readonly #ended = new LRUCache<string, string>(upTo(ENDED_MAX))

  /**
   * `isOwnName`: whether the library uses a name on its own session objects. An attribute with such a name is kept but
   * not given to the library. Default: see {@link SessionDelta.putAll}.
   *
   * @throws {InvalidOptionError} without a cluster, or if an option is unknown or has a wrong value
   */
  constructor(
    options: LazyStoreOptions<R>,
    isOwnName?: (name: string) => boolean,
    migrate?: MigrateOptions,
    hasPassive = false,
  ) {
    checkMigrate(migrate)
    this.migrates = migrate !== undefined
    if (typeof options === 'function') throw notCluster(undefined)
    // `users` is there if the options are a cluster.
    const host = options?.sessions === undefined ? options?.cluster : (options as unknown as SessionHost)
    if (host === undefined) throw notCluster(host)
    // A cluster itself is accepted too, because it has a property `sessions`.
    if (Object.getPrototypeOf(options) === Object.prototype) checkNames(options, NAMES)
    const { prefix = '', ttl, maxInactiveInterval, touchAfterMs, detect, merge } = options
    if (typeof prefix !== 'string') throw new InvalidOptionError('prefix', 'a text', prefix)
    this.#timeouts = { ttl, maxInactiveInterval }
    for (const [name, seconds] of Object.entries(this.#timeouts))
      if (seconds !== undefined && !(seconds > 0))
        throw new InvalidOptionError(name, 'a positive number of seconds', seconds)
    if (touchAfterMs !== undefined && !(touchAfterMs >= 0)) {
      throw new InvalidOptionError('touchAfterMs', 'milliseconds, 0 or more', touchAfterMs)
    }
    const { maxLifetime, ...send } = overridesOf({ detect, merge, maxLifetime: options.maxLifetime })
    pick({ readOnly: REQUEST_TEST, principalOf: PRINCIPAL_OF }, options)
    this.#readOnly = options.readOnly ?? false
    this.#prefix = prefix
    this.#touchAfterMs = touchAfterMs
    const scope = scopeOf(options)
    this.#view = scope === undefined ? undefined : { scope }
    this.#start = { ...this.#view, ...(maxLifetime === undefined ? {} : { maxLifetime }), deferred: true }
    this.#send = { ...send, storeEmpty: true }
    this.#isOwnName = isOwnName
    this.start = new AfterStart(host, cluster => {
      if (typeof cluster?.sessions?.find !== 'function') throw notCluster(options.cluster ?? options.sessions)
      refuseTomcat(cluster.sessions)
      const logins = new DerivedLogins(cluster, options.principalOf, this.#view)
      const sessions = new HttpSessions(cluster.sessions)
      const timeouts = { ttl, maxInactiveInterval, hasPassive }
      const application = { sessions, logins, prefix, timeouts, view: this.#view, create: this.#begin.bind(this) }
      const migration = migrate && Migration.start(migrate, application)
      return { sessions, users: cluster.users, logins, migration }
    })
  }

  get sessions(): HttpSessions {
    return this.#started.sessions
  }

  get logins(): DerivedLogins {
    return this.#started.logins
  }

  get migration(): Migration | undefined {
    return this.#started.migration
  }

  get #started(): Started {
    if (this.start.now === undefined) throw startFailed()
    return this.start.now
  }

  /** The id that the cluster knows a session by. */
  idOf(sid: string): string {
    return this.#prefix + sid
  }

  /** Whether `endAll` has named this session, although it has not ended yet. */
  isRevoked(view: Session): boolean {
    return this.#started.users?.isRevoked?.(view) === true
  }

  /** False only if that is certain without a load. */
  mayHavePrincipal(sid: string): boolean {
    return this.start.now?.sessions.hasAllLocally !== true || this.find(sid)?.principal !== undefined
  }

  /**
   * Brings the session here if other members own it. Undefined if there is nothing to wait for. `view`: a view of it that
   * the caller has. Rejects with a SessionUnavailableError.
   */
  load(sid: string, view?: Session): Promise<unknown> | undefined {
    if (typeof sid !== 'string' || (view !== undefined && this.sessions.isCached(view))) return undefined
    const visit = callingVisit()
    return this.sessions.load(this.idOf(sid), visit?.tokens)?.then(result => {
      if (result !== 'stale') return
      if (view === undefined && visit?.isStale !== true) countStale(this.sessions)
      if (visit !== undefined) visit.isStale = true
    })
  }

  /** Counts the error of a request if it stands for status 503. Returns whether it does. */
  countFailure(symptom: UnavailableCause, error: unknown): boolean {
    if (!isTemporary(error)) return false
    if (this.start.now !== undefined) countUnavailable(this.sessions, symptom, error)
    return true
  }

  /**
   * Calls `run` when the session is here, or `fail`. Calls that come after a write wait for it, because their loads could
   * overtake its load.
   */
  whenLoaded({ sid, view, isWrite }: Needed, run: () => void, fail: (error: unknown) => void): void {
    const load = this.#writing.get(sid)?.then(() => this.load(sid, view)) ?? this.load(sid, view)
    if (load === undefined) return run()
    const turn = new Promise<void>(resolve => {
      const finish = (call: () => void): void => {
        if (this.#writing.get(sid) === turn) this.#writing.delete(sid)
        resolve()
        call()
      }
      load.then(
        () => process.nextTick(finish, run),
        error => process.nextTick(finish, () => fail(error)),
      )
    })
    if (isWrite === true) this.#writing.set(sid, turn)
  }

  /** As {@link find}, after {@link load}. Throws a SessionUnavailableError if the cache has evicted the session meanwhile. */
  findLoaded(sid: string): Session | undefined {
    const view = this.find(sid)
    if (view === undefined && typeof sid === 'string' && this.sessions.isUnknown(this.idOf(sid)))
      throw new SessionUnavailableError()
    if (view !== undefined) this.logins.adopt(view)
    return view
  }

  /** The result of `get` for express-session. Call it after {@link load}. */
  read<T>(sid: string, dataOf: (view: Session) => T): T | null | Promise<T | null> {
    const find = (): T | null => {
      const view = this.findLoaded(sid)
      return view === undefined ? null : dataOf(view)
    }
    return this.migration?.load(this.idOf(sid)).then(find) ?? find()
  }

  /** The running responses whose requests have loaded this session. */
  responsesOf(sid: string): ServerResponse[] {
    return responsesUsing(this.idOf(sid))
  }

  /** Call it if the session library may send a cookie with this id, or with its `encoded` form. `view`: the loaded session. */
  guardCookie(res: ServerResponse | undefined, sid: string, view: Session | undefined, encoded?: string): void {
    const isOutdated = (): boolean =>
      view !== undefined && (!view.isValid || view.isRenamed || this.sessions.isOutdated(view))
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
    const [principal, user] = [view?.principal, view && this.logins.namedIn(view.pendingDelta)]
    const id = view?.id ?? (sid && this.idOf(sid))
    visit.arrival = { id, atMs: this.start.now?.sessions.history.table.now() ?? 0, sentId, principal, user }
  }

  /**
   * Call it if the response may replace or delete the cookie, so that it does not undo a later login. `current` returns the view of the
   * request's session if that is stored, or null if the request has no session any more.
   */
  guardChange(res: ServerResponse | undefined, visit: StoreVisit, current: () => Session | null | undefined): void {
    this.guardLogout(res, current)
    guardChange(res, hasFailed => {
      if (this.start.now === undefined) return undefined
      const { sessions } = this.start.now
      const { history } = sessions
      const { atMs = history.table.now(), sentId, principal: before } = visit.arrival ?? {}
      const view = current()
      const keptNothing = visit.hasKeptNothing === true
      // A logout or a login in another request can end a new session before its cookie has left.
      const isLost = view?.isNew === true && view.key !== undefined && !view.isInvalidated && sessions.isOutdated(view)
      // If the new session was refused, a parallel request may have given the client a cookie that works.
      const isRefused =
        view !== null &&
        (hasFailed ? view?.key === undefined || !view.isValid : visit.hasDeletedCookie === true && !isStored(view))
      const isEmptied = keptNothing && view?.isValid === true && view.names().length === 0
      return {
        history,
        atMs,
        sentId,
        before,
        after: this.#userOf(view),
        isMeant: view === null || (visit.hasAskedToEnd === true && !keptNothing),
        isVoid: isLost || isRefused || isEmptied || this.#isUnstoredLogout(visit, view),
        withhold() {
          history.withheldCookies++
          if (view) sessions.discard(view)
        },
      }
    })
  }

  /** Call it before a write, so that the response confirms no logout that a restart could undo. `current`: as for `guardChange`. */
  guardLogout(res: ServerResponse | undefined, current: () => Session | null | undefined): void {
    if (res?.req !== undefined) guardLogout(this, res, () => this.#isUnstoredLogout(visitOf(res.req), current()))
  }

  /** Whether a request came with a session whose end is not stored. */
  mayRepeatLogout({ arrival }: StoreVisit): boolean {
    return arrival?.id !== undefined && this.#unstored?.has(arrival.id) === true
  }

  get #unstored(): UnstoredEnds | undefined {
    return this.start.now && unstoredEnds.get(this.sessions.manager)
  }

  #isUnstoredLogout({ arrival, hasAskedToEnd = false }: StoreVisit, session: Session | null | undefined): boolean {
    const unstored = this.#unstored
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
    return this.logins.userOf(view) ?? (view.isNew ? this.sessions.history.principalOf(view) : undefined)
  }

  /** A view of the session. Undefined if it does not exist or has expired. */
  find(sid: string): Session | undefined {
    if (typeof sid !== 'string') return undefined
    const view = this.sessions.find(this.idOf(sid), this.#view)
    const lifetimeMs = view === undefined ? null : (storedCookieOf(view)?.lifetimeMs ?? null)
    return lifetimeMs !== null && (view?.idleMs ?? 0) >= lifetimeMs + this.#slackMs(lifetimeMs) ? undefined : view
  }

  /** The view, if it belongs to the session with this id. It does not if an application copied it to another id. */
  baseOf(view: Session | undefined, sid: string): Session | undefined {
    return view !== undefined && view.id === this.idOf(sid) ? view : undefined
  }

  /**
   * Saves what differs in `data` from `base`, or else from the current session. If there is no session, one begins. If
   * the cookie's lifetime is 0 or less, the session ends. Throws a SessionReadOnlyError if `isReadOnly` and changed.
   */
  save(sid: string, data: StoredData, cookie: StoredCookie, saving: Saving): Saved {
    const { base, isReadOnly, hasNextUser } = saving
    if (isReadOnly) return { view: this.#unchanged(sid, data, cookie, saving), receipt: undefined }
    if (hasNextUser) this.#checkLogin(base)
    const view = this.changedView(sid, data, cookie, saving)
    if (view === undefined) {
      const old = base ?? this.find(sid)
      return { view, receipt: old?.isInvalidated === false ? old.invalidate() : undefined }
    }
    const receipt = this.logins.commit(view, this.#send)
    if (receipt === undefined && saving.isPassive !== true) view.touch()
    // A cache may learn of the end only from this write.
    return { view, receipt: hasNextUser ? receipt?.then(() => this.#checkLogin(view)) : receipt }
  }

  /** The first half of {@link save}: a view with the changes, before its commit. Undefined if the cookie ends the session. */
  changedView(sid: string, data: StoredData, cookie: StoredCookie, saving: Saving): Session | undefined {
    const { base, isSuccessor, formerSid } = saving
    const old = base ?? this.find(sid)
    if (this.#isToEnd(old, cookie)) return undefined
    const view = old ?? this.#begin(this.idOf(sid))
    if (old === undefined && isSuccessor) markSuccessor(view)
    if (formerSid !== undefined) view.setReserved(FORMER_ID, encodeText(digestOf(this.idOf(formerSid))))
    this.#merge(view, data, cookie, saving.isPassive === true)
    return view
  }

  /** The library cannot give a copy another id if it has ended. So the login must fail, and not just be discarded. */
  #checkLogin(copy: Session | undefined): void {
    if (copy === undefined) return
    if (this.sessions.isGone(copy) || this.isRevoked(copy)) throw new SessionUnavailableError(LOGIN_DROPPED)
  }

  /** Whether the option `readOnly` selects a request. `url`: its path, with or without the query. */
  isReadOnly(url: string, req: R): boolean {
    return isNamed(this.#readOnly, url, req)
  }

  /** Ends the session. Undefined if there is none. Throws a SessionReadOnlyError if `isReadOnly`. */
  end(sid: string, isReadOnly = false): Promise<unknown> | undefined {
    const view = this.findToEnd(sid, isReadOnly)
    // The library names only the id, so the request's own view says what its end means.
    const isRegenerating = ({ session }: RunningUse): boolean =>
      session?.id === this.idOf(sid) && endKindOf(session) === 'replaced'
    if (view !== undefined && runningUses().some(isRegenerating)) markEnd(view, 'replaced')
    if (view !== undefined) return this.endFound(sid, view)
    // The session has ended during the request. Another request may have regenerated it, and the view of that one ends nothing.
    for (const { session } of runningUses()) if (session?.id === this.idOf(sid)) this.sessions.history.end(session)
    return undefined
  }

  /** For a logout whose id had no session any more. Ends the one that continues it. */
  endAfter(sid: string): void {
    this.sessions.history.endAfterId(this.idOf(sid))
  }

  /** The first step of {@link end}. */
  findToEnd(sid: string, isReadOnly: boolean): Session | undefined {
    if (isReadOnly) throw new SessionReadOnlyError(sid)
    return this.findLoaded(sid)
  }

  /** The second step of {@link end}. */
  endFound(sid: string, view: Session): Promise<unknown> | undefined {
    const receipt = view.invalidate()
    if (view.writeToken !== undefined) this.#ended.set(sid, view.writeToken)
    return receipt
  }

  /** Whether another session has taken the place of this one in the last seconds. */
  isReplaced(sid: string): boolean {
    return this.sessions.isFormerId(this.idOf(sid))
  }

  /** Names the write by which {@link end} ended a session. The last 1,000 are remembered. */
  endOf(sid: string): string | undefined {
    return this.#ended.get(sid)
  }

  /** Marks the session as accessed. Writes its cookie only if the expiry has moved far enough and the request may write. */
  touch(view: Session, cookie: StoredCookie, isReadOnly = false): void {
    if (isReadOnly) return view.touch()
    if (this.#isToEnd(view, cookie)) {
      view.invalidate()
      return
    }
    view.touch()
    if (this.#setCookie(view, cookie, false)) this.sessions.commit(view, SILENT)
  }

  /** Checks that nothing has changed, and returns the session. */
  #unchanged(sid: string, data: StoredData, cookie: StoredCookie, { base, isPassive }: Saving): Session | undefined {
    const view = base ?? this.find(sid)
    view?.pendingDelta.putAll(data, 'cookie', this.#isOwnName)
    const isChanged = view === undefined ? hasAttributes(data) : view.pendingDelta.writes('modified').size > 0
    if (isChanged || this.#isToEnd(view, cookie)) throw new SessionReadOnlyError(sid)
    if (isPassive !== true) view?.touch()
    return view
  }

  #begin(id: string): Session {
    return keepFromUnsigned(this.sessions.create({ ...this.#start, id }))
  }

  /** The ids of all sessions of this store, in the whole cluster. Rejects with a SessionUnavailableError if some may be missing. */
  ids(): string[] | Promise<string[]> {
    const sidsOf = (ids: Iterable<string>): string[] => [...ids].map(id => id.slice(this.#prefix.length))
    const ids = this.sessions.scan(this.#prefix)
    return ids instanceof Promise ? ids.then(sidsOf) : sidsOf(ids).filter(sid => this.find(sid) !== undefined)
  }

  /** Calls `visit` for each of them, and waits for its results. Rejects as {@link ids} does. */
  visitAll(visit: (sid: string, view: Session) => unknown): Promise<void> {
    return this.sessions.visitAll(this.#prefix, id => {
      const sid = id.slice(this.#prefix.length)
      const view = this.find(sid)
      return view === undefined ? undefined : visit(sid, view)
    })
  }

  /** Ends each of them. Rejects with a SessionUnavailableError if some may be left. */
  async clear(): Promise<void> {
    const endAll = (): Promise<void> => this.visitAll((_sid, view) => view.invalidate())
    // Many sessions take many turns. The second pass finds those that have got a new id meanwhile.
    if (this.sessions.hasAllLocally && !this.sessions.hasFewLocally) await endAll()
    await endAll()
    if (await this.sessions.mayBeSplit())
      throw new SessionUnavailableError('A server cannot be reached, so its newest sessions may not have ended')
  }

  #merge(view: Session, data: StoredData, cookie: StoredCookie, isPassive: boolean): void {
    if (view.isInvalidated) throw new SessionInvalidError(view.id)
    view.pendingDelta.putAll(data, 'cookie', this.#isOwnName)
    // With `resave`, a poll saves a new expiry and nothing else. Writing that would extend the session.
    if (isPassive && !hasChanges(view) && sameButExpiry(this.#knownCookie(view)?.data ?? {}, cookie.data)) return
    this.#setCookie(view, cookie, view.key === undefined)
  }

  /** Whether the application set the cookie's expiry to the past in order to end the session. */
  #isToEnd(view: Session | undefined, cookie: StoredCookie): boolean {
    return isOver(cookie) && !hasRunOut(cookie, view === undefined ? undefined : this.#knownCookie(view))
  }

  /** Stores the cookie if more than its expiry differs, or the expiry differs much. Returns whether it did. */
  #setCookie(view: Session, cookie: StoredCookie, always: boolean): boolean {
    const stored = this.#knownCookie(view)
    // The cookie expired while the request was running. The request is an access to the session, so keep the stored cookie.
    if (isOver(cookie)) return false
    const apart = Math.abs(expiryOf(cookie.data) - expiryOf(stored?.data))
    const near = apart <= this.#slackMs(ageOf(cookie))
    if (!always && stored !== undefined && near && sameButExpiry(stored.data, cookie.data)) return false
    setIdleTimeout(view, cookie.lifetimeMs, this.#timeouts, this.sessions)
    view.setReserved(COOKIE, encodeValue(onSharedClock(cookie, this.#aheadMs())))
    return true
  }

  #knownCookie(view: Session): StoredCookie | undefined {
    const stored = storedCookieOf(view)
    return stored?.endsAtMs === undefined ? stored : onOwnClock(stored, this.#aheadMs())
  }

  /** How many milliseconds this host's clock is ahead of the clock that all members share. */
  #aheadMs(): number {
    return this.sessions.wallMs() - this.sessions.clusterMs()
  }

  /** By how many milliseconds the stored expiry may be too early, because smaller moves are not written. */
  #slackMs(lifetimeMs: number): number {
    return this.#touchAfterMs ?? Math.min(TOUCH_MAX_MS, lifetimeMs * TOUCH_SHARE)
  }

  cookieFrom(cookie: unknown, isChecked = false): StoredCookie {
    return cookieFrom(cookie, this.sessions.wallMs(), isChecked)
  }

  dataOf(view: Session): StoredData {
    const data = this.attributesOf(view)
    data.cookie = { ...(this.cookieOf(view) ?? NO_COOKIE) }
    return data
  }

  attributesOf(view: Session): StoredData {
    const data: StoredData = {}
    const isOwnName = this.#isOwnName
    view.pendingDelta.takeAll((name, value) => {
      if (isOwnName?.(name) !== true) define(data, name, value)
    })
    return data
  }

  /** The cookie to show to a session library. Undefined if none is stored. */
  cookieOf(view: Session): CookieData | undefined {
    const stored = this.#knownCookie(view)
    if (stored === undefined || !(stored.data.expires instanceof Date)) return stored?.data
    const use = {
      wallMs: this.sessions.wallMs(),
      idleMs: view.idleMs,
      slackMs: this.#slackMs(ageOf(stored)),
    }
    return { ...stored.data, expires: shownExpiry(stored.data, use) }
  }
}

function isStored(view: Session | undefined): boolean {
  return view?.key !== undefined && !view.isInvalidated
}

function notCluster(given: unknown): InvalidOptionError {
  return new InvalidOptionError('cluster', 'a cluster (or give sessions)', given)
}

/** express-session's default cookie. */
const NO_COOKIE = { originalMaxAge: null, expires: null, httpOnly: true, path: '/' }

/** Whether there is anything to store besides the cookie. */
export function hasAttributes(data: object): boolean {
  return Object.entries(data).some(([name, value]) => name !== 'cookie' && typeof value !== 'function')
}

/** An attribute may be called `__proto__`; it must become a property, not a prototype. */
function define(data: Record<string, unknown>, name: string, value: unknown): void {
  if (name !== '__proto__') data[name] = value
  else Object.defineProperty(data, name, { value, writable: true, enumerable: true, configurable: true })
}
