import type { Session } from '../../sessions/session/session.js'
import { type Callback, respond, respondToGet } from './callbacks.js'
import { clearBoth, setInOldStore, settleBoth, touchInOldStore } from './migrate/store-calls.js'
import type { Saving, StoredData, StoredSessions } from './stored-sessions.js'
import { remember, viewOf } from './stored-view.js'

/** What a store knows of the request that calls it. */
export interface Caller {
  /** Whether the request has begun the session, so that no other member can have it. */
  readonly isNew: boolean
  /** Asked when the session is here. */
  terms(): Omit<Saving, 'base'>
}

/** A call that belongs to no request. */
const NOBODY: Caller = { isNew: false, terms: () => ({ isReadOnly: false, isSuccessor: false }) }

/** The methods of an express-session store, for `TribelineStore` and for `req.sessionStore` of the drop-in. */
export class StoreMethods<Data extends object> {
  readonly #stored: StoredSessions<never>
  readonly #dataOf: (view: Session) => Data

  /** `dataOf` makes the object that the application gets for a session. */
  constructor(stored: StoredSessions<never>, dataOf: (view: Session) => Data) {
    this.#stored = stored
    this.#dataOf = dataOf
  }

  get(sid: string, callback: Callback<[data?: Data | null]> | undefined): void {
    respondToGet(this.#stored, sid, callback, () => this.#stored.read(sid, view => this.#load(view)))
  }

  set(sid: string, data: Data, callback: Callback<[]> | undefined, caller: Caller = NOBODY): void {
    const [stored, fields] = [this.#stored, data as StoredData]
    const saving = (): Saving => ({ base: stored.baseOf(viewOf(data), sid), ...caller.terms() })
    settleBoth(
      stored,
      caller.isNew ? undefined : { sid, view: stored.baseOf(viewOf(data), sid) },
      callback,
      migration => setInOldStore(stored, migration, sid, fields, saving()),
      () => {
        const { view, receipt } = stored.save(sid, fields, stored.expiry.cookieFrom(fields?.cookie, true), saving())
        if (view !== undefined) remember(data, view)
        return receipt
      },
    )
  }

  destroy(sid: string, callback: Callback<[]> | undefined): void {
    const stored = this.#stored
    settleBoth(
      stored,
      { sid },
      callback,
      migration => migration.delete(stored.idOf(sid)),
      () => stored.end(sid),
    )
  }

  touch(sid: string, data: Data | undefined, callback: Callback<[]> | undefined, caller: Caller = NOBODY): void {
    const stored = this.#stored
    const base = stored.baseOf(viewOf(data), sid)
    respond(stored, { sid, view: base }, callback, () => {
      const view = base?.isValid === true && !base.isRenamed ? base : stored.find(sid)
      const { isPassive, isReadOnly } = caller.terms()
      if (view === undefined || (base !== undefined && base.key !== view.key) || isPassive === true) return undefined
      const { cookie } = (data ?? {}) as StoredData
      if (cookie === undefined) view.touch()
      else stored.touch(view, stored.expiry.cookieFrom(cookie, true), isReadOnly)
      return touchInOldStore(stored, sid)
    })
  }

  all(callback: Callback<[sessions?: Record<string, Data>]> | undefined): void {
    respond(this.#stored, undefined, callback, async () => {
      const all: Record<string, Data> = Object.create(null)
      await this.#stored.visitAll((sid, view) => void (all[sid] = this.#load(view)))
      return all
    })
  }

  ids(callback: Callback<[ids?: string[]]> | undefined): void {
    respond(this.#stored, undefined, callback, () => this.#stored.ids())
  }

  length(callback: Callback<[length?: number]> | undefined): void {
    this.ids((error, ids) => callback?.(error, ids?.length))
  }

  clear(callback: Callback<[]> | undefined): void {
    clearBoth(this.#stored, callback)
  }

  #load(view: Session): Data {
    const data = this.#dataOf(view)
    remember(data, view)
    return data
  }
}
