import type { Context } from 'koa'
import type { Session } from '../../../sessions/session/session.js'
import { pausedTooOften, untilFresh } from '../requests/after-wait.js'
import { keepAliveDuring } from '../requests/running-accesses.js'
import { settle } from './callbacks.js'
import { guarded } from './response-guard.js'
import { type StoreVisit, visitOf } from './store-visit.js'
import { type StoredCookie, storedCookieOf } from './stored-cookie.js'
import { type LazyStoreOptions, type Needed, type StoredData, StoredSessions } from './stored-sessions.js'
import type { Succession } from './succession.js'

/** The last argument that koa-session passes to every method of a store. */
export interface KoaStoreContext {
  /** The request's context. */
  readonly ctx?: object
}

interface KoaVisit extends StoreVisit {
  /** The attributes that `get` has given to koa-session. */
  loaded?: StoredData
  succession?: Succession
}

/** Names that koa-session uses on its session objects, besides names that begin with `_`. */
const OWN_NAMES = new Set(['isNew', 'length', 'populated', 'maxAge', 'externalKey', 'toJSON'])

function isOwnName(name: string): boolean {
  return name.startsWith('_') || OWN_NAMES.has(name)
}

/**
 * An external store for koa-session that keeps the sessions in the cluster.
 *
 * ```ts
 * app.use(session({ store: new KoaSessionStore({ cluster }) }, app))
 * ```
 *
 * Parallel requests, destroyed sessions and pauses of the process are handled as by `TribelineStore`. A forced or
 * rolling save of an unchanged session writes nothing, except a new expiry that has moved by 5 % of the lifetime
 * (`touchAfterMs`). Attributes of other applications whose names begin with `_`, which koa-session uses itself, are
 * kept.
 */
export class KoaSessionStore {
  readonly #stored: StoredSessions<Context>

  /** @throws {InvalidOptionError} without a cluster, or when an option is out of range. */
  constructor(options: LazyStoreOptions<Context>) {
    this.#stored = new StoredSessions(options, isOwnName)
  }

  /** The session's data, or undefined. */
  async get(key: string, _maxAge?: unknown, { ctx }: KoaStoreContext = {}): Promise<StoredData | undefined> {
    if (this.#stored.start.now === undefined) await this.#stored.start.wait()
    if (!(await untilFresh(this.#stored.sessions))) throw pausedTooOften()
    await this.#stored.load(key)
    const view = this.#stored.findLoaded(key)
    const visit = visitIn(ctx)
    this.#stored.arrive(visit, key, view)
    if (view === undefined) return undefined
    remember(visit, key, view)
    visit.id = key
    const { res } = (ctx ?? {}) as Partial<Context>
    if (res !== undefined) keepAliveDuring(view, res)
    const { expires, originalMaxAge } = this.#stored.cookieOf(view) ?? {}
    const data = this.#stored.attributesOf(view)
    visit.loaded = data
    view.touch()
    if (typeof originalMaxAge !== 'number') return Object.assign(data, { _session: true })
    // A session that never expires has a maximum age (Infinity), but no date.
    if (expires instanceof Date) data._expire = expires.getTime()
    return Object.assign(data, { _maxAge: originalMaxAge })
  }

  /** Resolves when other members have acknowledged the write as `sessions.ack` of the cluster asks. */
  async set(key: string, session: object, maxAge?: unknown, { ctx }: KoaStoreContext = {}): Promise<void> {
    const visit = visitIn(ctx)
    const base = this.#stored.baseOf(visit.views?.get(key), key)
    const { res } = (ctx ?? {}) as Partial<Context>
    // A session that this request did not load is new, so no other member can have it.
    const needed = base !== undefined || ctx === undefined ? { sid: key, view: base } : undefined
    this.#stored.guardCookie(res, key, base)
    if (base === undefined) this.#stored.guardChange(res, visit, () => visit.views?.get(key))
    await this.#write(ctx, needed, () => {
      const data = Object.fromEntries(Object.entries(session).filter(([name]) => !name.startsWith('_')))
      const cookie = cookieOf(session, maxAge, base ?? this.#stored.find(key))
      const { isRegenerated: isSuccessor = false, succession } = visit
      const saving = { base, isReadOnly: this.#isReadOnly(ctx), isSuccessor, succession }
      const { view, receipt } = this.#stored.save(key, data, cookie, saving)
      if (view !== undefined) remember(visit, key, view)
      noteWrite(visit, key, view?.writeToken)
      return receipt
    })
  }

  /** Resolves when other members have acknowledged the end of the session. */
  async destroy(key: string, { ctx }: KoaStoreContext = {}): Promise<void> {
    const isReadOnly = this.#isReadOnly(ctx)
    const visit = visitIn(ctx)
    visit.hasAskedToEnd = true
    const { res, session } = (ctx ?? {}) as { res?: Context['res']; session?: StoredData | null }
    const loaded = visit.views?.get(key)
    this.#stored.guardChange(res, visit, () => null)
    // The session of a new visitor is stored nowhere. Loading it would fail while one of its owners hangs.
    if (visit.views === undefined && session?.externalKey === key && !isReadOnly) return
    await this.#write(ctx, { sid: key }, () => {
      visit.isRegenerated = loaded !== undefined
      // After a logout, the request has no session.
      const receipt =
        session && loaded ? this.#endForCopy(key, isReadOnly, visit, res) : this.#stored.end(key, isReadOnly)
      const sentId = session === null && visit.id === undefined ? visit.arrival?.sentId : undefined
      if (sentId !== undefined) this.#stored.endAfter(sentId)
      noteWrite(visit, key, this.#stored.endOf(key))
      return receipt
    })
    if (session && loaded && visit.succession?.begin(loaded, visit.arrival) === false) dropLoaded(session, visit)
  }

  #endForCopy(
    key: string,
    isReadOnly: boolean,
    visit: KoaVisit,
    res: Context['res'] | undefined,
  ): Promise<unknown> | undefined {
    const [succession, receipt] = this.#stored.endForCopy(key, isReadOnly)
    visit.succession = succession
    // The application can also call `destroy` itself. Then no copy follows.
    res?.once('close', () => succession.end())
    return receipt
  }

  #write(
    ctx: Partial<Context> | undefined,
    needed: Needed | undefined,
    work: () => Promise<unknown> | undefined,
  ): Promise<void> {
    return new Promise((resolve, reject) => {
      settle(
        this.#stored,
        needed,
        guarded([ctx?.res], error => (error ? reject(error) : resolve())),
        work,
      )
    })
  }

  #isReadOnly(ctx: object | undefined): boolean {
    return ctx !== undefined && this.#stored.isReadOnly((ctx as Context).originalUrl, ctx as Context)
  }
}

/** A call without a context belongs to no request. */
function visitIn(ctx: Partial<Context> | undefined): KoaVisit {
  return ctx === undefined ? {} : visitOf(ctx.req ?? ctx)
}

/** Takes the attributes of an ended session from its object. Values that the request has assigned stay, because they may be a login. */
function dropLoaded(session: StoredData, { loaded = {} }: KoaVisit): void {
  for (const [name, value] of Object.entries(loaded))
    if (!isOwnName(name) && Object.is(session[name], value)) delete session[name]
  // If the application sets the same user again, koa-session sees no change.
  session._requireSave = true
}

function remember(visit: StoreVisit, key: string, view: Session): void {
  visit.views = (visit.views ?? new Map()).set(key, view)
}

/** For `routeCookie`, which names the write in the response. */
function noteWrite(visit: StoreVisit, key: string, token: string | undefined): void {
  if (token !== undefined) visit.written = (visit.written ?? new Map()).set(key, token)
}

/** Koa-session's lifetime as all our stores keep it. Keeps what another library stored in the cookie. */
function cookieOf(session: object, maxAge: unknown, view: Session | undefined): StoredCookie {
  const { _expire, _maxAge } = session as { _expire?: unknown; _maxAge?: unknown }
  const known = view === undefined ? undefined : storedCookieOf(view)?.data
  const expires = isDateable(_expire) ? new Date(_expire) : null
  return {
    data: { httpOnly: true, path: '/', ...known, originalMaxAge: _maxAge ?? null, expires },
    lifetimeMs: typeof maxAge === 'number' ? maxAge : null,
  }
}

/** Whether a Date can represent this moment. For an infinite age it cannot. */
function isDateable(ms: unknown): ms is number {
  return typeof ms === 'number' && !Number.isNaN(new Date(ms).getTime())
}
