import { EventEmitter } from 'node:events'
import type { Session } from '../../../sessions/session/session.js'
import { type Callback, respond } from '../stores/callbacks.js'
import { restoredCookie } from '../stores/express-cookie.js'
import { clearBoth, setInOldStore, settleBoth, touchInOldStore } from '../stores/migrate/store-calls.js'
import { storedCookieOf } from '../stores/stored-cookie.js'
import type { Saving, StoredData, StoredSessions } from '../stores/stored-sessions.js'
import { remember, viewOf } from '../stores/stored-view.js'
import { callBack, type SessionHandle } from './session-object.js'

/** The request that a store belongs to. Its own session is written through it, so that the response waits and names the write. */
export interface StoreOwner {
  /** The session of the request, if it has this id and the response is not over. */
  running(sid: string): SessionHandle | undefined
  save(session: Session): Promise<unknown>
  endCurrent(): unknown
}

/** `req.sessionStore`: the documented methods of a store, for the sessions of the whole cluster. */
export class RequestStore extends EventEmitter {
  readonly #stored: StoredSessions
  readonly #owner: StoreOwner

  constructor(stored: StoredSessions, owner: StoreOwner) {
    super()
    this.#stored = stored
    this.#owner = owner
  }

  get(sid: string, callback?: Callback<[data?: StoredData | null]>): void {
    respond(this.#stored, { sid }, later(callback), () => this.#stored.read(sid, view => this.#dataOf(view)))
  }

  set(sid: string, data: StoredData, callback?: Callback<[]>): void {
    const own = this.#owner.running(sid)
    if (own !== undefined && own.object === data) return callBack(callback, () => this.#owner.save(own.session))
    const stored = this.#stored
    const saving = (): Saving => ({ base: stored.baseOf(viewOf(data), sid), isReadOnly: false, isSuccessor: false })
    settleBoth(
      stored,
      { sid, view: saving().base },
      later(callback),
      migration => setInOldStore(stored, migration, sid, data, saving()),
      () => stored.save(sid, data, stored.cookieFrom(data.cookie, true), saving()).receipt,
    )
  }

  destroy(sid: string, callback?: Callback<[]>): void {
    if (this.#owner.running(sid) !== undefined) return callBack(callback, () => this.#owner.endCurrent())
    settleBoth(
      this.#stored,
      { sid },
      later(callback),
      migration => migration.delete(this.#stored.idOf(sid)),
      () => this.#stored.end(sid),
    )
  }

  touch(sid: string, data: StoredData | undefined, callback?: Callback<[]>): void {
    respond(this.#stored, { sid }, later(callback), () => {
      const view = this.#stored.findLoaded(sid)
      if (view === undefined || data?.cookie === undefined) view?.touch()
      else this.#stored.touch(view, this.#stored.cookieFrom(data.cookie, true))
      return touchInOldStore(this.#stored, sid)
    })
  }

  all(callback?: Callback<[sessions?: Record<string, StoredData>]>): void {
    respond(this.#stored, undefined, callback, async () => {
      const all: Record<string, StoredData> = Object.create(null)
      await this.#stored.visitAll((sid, view) => void (all[sid] = this.#dataOf(view)))
      return all
    })
  }

  ids(callback?: Callback<[ids?: string[]]>): void {
    respond(this.#stored, undefined, later(callback), () => this.#stored.ids())
  }

  length(callback?: Callback<[length?: number]>): void {
    this.ids((error, ids) => callback?.(error, ids?.length))
  }

  clear(callback?: Callback<[]>): void {
    clearBoth(this.#stored, callback)
  }

  #dataOf(view: Session): StoredData {
    const data = this.#stored.attributesOf(view)
    data.cookie = restoredCookie(
      this.#stored.sessions,
      storedCookieOf(view)?.data ?? { expires: null },
      view.idleMs,
    ).data
    remember(data, view)
    return data
  }
}

/** Applications expect that a store never calls back synchronously. */
function later<T extends unknown[]>(callback: Callback<T> | undefined): Callback<T> | undefined {
  return callback && ((...args) => process.nextTick(callback, ...args))
}
