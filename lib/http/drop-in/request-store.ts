import { EventEmitter } from 'node:events'
import type { Session } from '../../sessions/session/session.js'
import { callBack, withCallback } from '../requests/use/session-callbacks.js'
import type { Callback } from '../stores/callbacks.js'
import { restoredCookie } from '../stores/express-cookie.js'
import { StoreMethods } from '../stores/store-methods.js'
import { storedCookieOf } from '../stores/stored-cookie.js'
import type { StoredData, StoredSessions } from '../stores/stored-sessions.js'
import type { SessionHandle } from './session-object.js'

/** The request that a store belongs to. Its own session is written through it, so that the response waits and names the write. */
export interface StoreOwner {
  /** The session of the request, if it has this id and the response is not over. */
  running(sid: string): SessionHandle | undefined
  save(session: Session): Promise<unknown>
  endCurrent(): unknown
}

/** `req.sessionStore`: the documented methods of a store, for the sessions of the whole cluster. */
export class RequestStore extends EventEmitter {
  readonly #methods: StoreMethods<StoredData>
  readonly #owner: StoreOwner

  constructor(stored: StoredSessions, owner: StoreOwner) {
    super()
    this.#methods = new StoreMethods(stored, view => dataOf(stored, view))
    this.#owner = owner
  }

  get(sid: string, callback?: Callback<[data?: StoredData | null]>): void {
    later(callback, done => this.#methods.get(sid, done))
  }

  set(sid: string, data: StoredData, callback?: Callback<[]>): void {
    const own = this.#owner.running(sid)
    if (own !== undefined && own.object === data) callBack(callback, () => this.#owner.save(own.session))
    else later(callback, done => this.#methods.set(sid, data, done))
  }

  destroy(sid: string, callback?: Callback<[]>): void {
    if (this.#owner.running(sid) !== undefined) callBack(callback, () => this.#owner.endCurrent())
    else later(callback, done => this.#methods.destroy(sid, done))
  }

  touch(sid: string, data: StoredData | undefined, callback?: Callback<[]>): void {
    later(callback, done => this.#methods.touch(sid, data, done))
  }

  all(callback?: Callback<[sessions?: Record<string, StoredData>]>): void {
    later(callback, done => this.#methods.all(done))
  }

  ids(callback?: Callback<[ids?: string[]]>): void {
    later(callback, done => this.#methods.ids(done))
  }

  length(callback?: Callback<[length?: number]>): void {
    later(callback, done => this.#methods.length(done))
  }

  clear(callback?: Callback<[]>): void {
    later(callback, done => this.#methods.clear(done))
  }
}

function dataOf(stored: StoredSessions, view: Session): StoredData {
  const cookie = restoredCookie(stored.sessions.manager, storedCookieOf(view)?.data ?? { expires: null }, view.idleMs)
  return Object.assign(stored.attributesOf(view), { cookie: cookie.data })
}

/** Applications expect that a store never calls back synchronously. */
function later<T extends unknown[]>(callback: Callback<T> | undefined, start: (done?: Callback<T>) => void): void {
  withCallback(callback, done => start(done && ((...args) => process.nextTick(done, ...args))))
}
