import type { SendReceipt } from '../../../channel/topic.js'
import { type Session, sessionBehind } from '../../../sessions/session/session.js'
import type { SessionDelta } from '../../../sessions/session/session-delta.js'
import { ignorable } from '../../../sessions/session/temporary.js'
import type { LoginOptions } from '../../../sessions/users/users.js'
import type { OwnCookie } from './own-cookie.js'
import { continueAs, presentOf } from './present-view.js'
import { callBack, type SessionCallback } from './session-callbacks.js'

/** What `regenerate` keeps. */
export interface RegenerateOptions {
  /**
   * `true`: the session stays the same and only its id changes. A list, or one name: the new session gets these attributes of the
   * old one. Default `false`: the new session is empty.
   */
  readonly keep?: boolean | string | readonly string[]
}

/** Options of {@link RequestSessionMethods.login}. */
export interface RequestLoginOptions extends LoginOptions {
  /**
   * A list, or one name: the user gets a new session with only these attributes, and the default lifetime. The object on which you
   * have called `login` is then that session. `false` is an empty list. `true`: the session stays.
   * Default: the session of a guest or of the same user stays, and that of another user is replaced by an empty one.
   */
  readonly keep?: RegenerateOptions['keep']
}

/**
 * What `req.session` can do beyond {@link Session}. Methods that take a callback do so as in express-session, for
 * Passport and similar libraries: errors go to the callback, and the method returns the session.
 */
export interface RequestSessionMethods {
  /**
   * Gives the client a new session id. The old id stops working at once. Call it at login, against session fixation.
   *
   * By default the old session ends and an empty one begins. With `keep: true` it stays the same session, also for
   * other running requests. `regenerate(['cart'])` is short for `regenerate({ keep: ['cart'] })`.
   */
  regenerate(options?: RegenerateOptions | readonly string[]): RequestSession
  /** As above, with a callback, which can still read the old session object and copy attributes from it. */
  regenerate(callback: SessionCallback): RequestSession
  /** As above, with options and a callback. */
  regenerate(options: RegenerateOptions | readonly string[] | undefined, callback: SessionCallback): RequestSession
  /**
   * Writes the changes now. Resolves with undefined if there was nothing to write. Rejects if a value cannot be stored,
   * and with `onShortfall: 'throw'` even if too few members acknowledged. You need not await it.
   */
  save(): Promise<SendReceipt | undefined>
  /** As above, with a callback in place of the promise. */
  save(callback: SessionCallback): void
  /** Marks the session as accessed, as {@link Session.touch}, then calls the callback. */
  touch(callback?: SessionCallback): void
  /**
   * Logs a user in: the session gets a new id, belongs to `principal`, and is stored. See {@link Users.login}. Call it
   * before the headers go out. Rejects with a {@link LoginRefusedError} if the principal already has as many sessions
   * as allowed and the cluster refuses more, and with the other errors of `Users.login`.
   */
  login(principal: string, options?: RequestLoginOptions): Promise<SendReceipt | undefined>
  /**
   * Logs the user out: ends the session on every member, and with a sign-on also those of the other applications.
   * The rest of the request sees an empty session, and a change begins a new one.
   */
  logout(): Promise<SendReceipt | undefined>
  /**
   * True if this member lacks a write or a sign-on that the client made at another member, because that member has ended,
   * or because `catchUpMs` has passed. The session may then be older than the client has seen, or missing, and writes may overwrite
   * changes. The application decides whether to go on, to warn, or to ask the client to try again.
   */
  readonly stale: boolean
}

/**
 * Further members of `req.session`, as in express-session. In TypeScript write `(req.session as
 * ExpressMembers).cookie`. They are not part of {@link RequestSession}, because an attribute with such a name replaces
 * them.
 */
export interface ExpressMembers {
  /**
   * Ends the session on every member and removes it from the request: `req.session` is undefined afterwards. Resolves
   * when the other members have acknowledged it as the option `ack` asks.
   */
  destroy(): Promise<void>
  /** As above, with a callback in place of the promise. */
  destroy(callback: SessionCallback): RequestSession
  /**
   * Reads the session again and drops the changes of this request that are not saved. `req.session` is then a new
   * object. Rejects with a {@link SessionInvalidError} if the session has ended, has another id, or was never stored.
   */
  reload(): Promise<void>
  /** As above, with a callback in place of the promise. */
  reload(callback: SessionCallback): RequestSession
  /** The session's cookie: how long it lives, and its attributes. */
  readonly cookie: OwnCookie
}

/**
 * The type of `req.session`. Attributes are also properties: `req.session.cart = []` does the same as
 * `req.session.set('cart', [])`. Names of its members, such as `id`, `save` and `get`, always mean the member, and
 * assigning to them throws a TypeError; use `set` for an attribute with such a name.
 */
export type RequestSession = Session &
  RequestSessionMethods & {
    // biome-ignore lint/suspicious/noExplicitAny: an application's attributes have the application's types.
    [name: string]: any
  }

/** Carries out the methods of `req.session` that need the request and not only the {@link Session}. */
export interface FacadeOwner {
  readonly stale: boolean
  regenerate(session: Session, options: RegenerateOptions): RequestSession
  /** The session of the request, after an earlier one has ended. `begins`: whether to begin one if there is none. */
  successor(begins: boolean): RequestSession | undefined
  /** The application has set or deleted an attribute. */
  changed(): void
  save(session: Session): Promise<SendReceipt | undefined>
  destroy(session: Session): Promise<unknown> | undefined
  reload(session: Session): Promise<void>
  cookieOf(session: Session): OwnCookie
  login(session: Session, principal: string, options: RequestLoginOptions): Promise<SendReceipt | undefined>
  logout(session: Session): Promise<SendReceipt | undefined>
  /** As {@link Session.invalidate}. If the session belongs to a principal, it is a logout. */
  endSession(session: Session): Promise<SendReceipt> | undefined
  changeId(session: Session): Promise<SendReceipt> | undefined
  /** Passes a promise through the request queue, because the acknowledgements of many requests arrive together. */
  inTurn<T>(result: T): T
}

/** Sessions that can still be read after their end, because express-session allows that after the same call. */
const readable = new WeakSet<Session>()
/** Views whose session goes on, although the request has another view now. */
const forwarded = new WeakSet<Session>()

/** From now on, the object of this view shows the request's present session. */
export function forwardFrom(view: Session): void {
  forwarded.add(view)
}

type Method = (owner: FacadeOwner, session: Session, facade: RequestSession) => unknown

const METHODS: Readonly<Record<string, Method>> = Object.assign(Object.create(null), {
  regenerate: (owner, session, facade) => (first?: unknown, second?: unknown) => {
    const [given, callback] = isCallback(first) ? [undefined, first] : [first, second]
    const options = Array.isArray(given) ? { keep: given } : ((given ?? {}) as RegenerateOptions)
    if (!isCallback(callback)) return owner.regenerate(session, options)
    readable.add(session)
    return calledBack(facade, callback, () => owner.regenerate(session, options))
  },
  save: (owner, session, facade) => (callback?: unknown) => {
    const save = (): unknown => owner.inTurn(owner.save(session))
    return isCallback(callback) ? calledBack(facade, callback, save) : save()
  },
  destroy: (owner, session, facade) => (callback?: unknown) => {
    readable.add(session)
    const destroy = async (): Promise<void> => void (await owner.inTurn(owner.destroy(session)))
    return isCallback(callback) ? calledBack(facade, callback, destroy) : ignorable(destroy())
  },
  reload: (owner, session, facade) => (callback?: unknown) => {
    const reload = (): Promise<void> => owner.reload(session).then(() => forwardFrom(session))
    return isCallback(callback) ? calledBack(facade, callback, reload) : reload()
  },
  touch: (_owner, session, facade) => (callback?: unknown) => {
    session.touch()
    return isCallback(callback) ? calledBack(facade, callback, () => undefined) : facade
  },
  set: (owner, session) => (name: string, value: unknown) => {
    owner.changed()
    return session.set(name, value)
  },
  delete: (owner, session) => (name: string) => {
    owner.changed()
    return session.delete(name)
  },
  cookie: (owner, session) => owner.cookieOf(session),
  stale: owner => owner.stale,
  login:
    (owner, session) =>
    (principal: string, options: RequestLoginOptions = {}) =>
      owner.inTurn(owner.login(session, principal, options)),
  logout: (owner, session) => () => owner.inTurn(owner.logout(session)),
  invalidate: (owner, session) => () => owner.inTurn(owner.endSession(session)),
  changeId: (owner, session) => () => owner.inTurn(owner.changeId(session)),
} satisfies Record<string, Method>)

function isCallback(value: unknown): value is SessionCallback {
  return typeof value === 'function'
}

function calledBack(facade: RequestSession, callback: SessionCallback, work: () => unknown): RequestSession {
  callBack(callback, work)
  return facade
}

/**
 * Members that an attribute of the same name does not replace. Assigning to them throws. All other members of `Session` are
 * hidden, or `if (req.session.key)` would admit anybody.
 */
export const FIXED: ReadonlySet<string> = new Set([
  'constructor',
  'id',
  'isNew',
  'isValid',
  'isInvalidated',
  'isReadOnly',
  'isRenamed',
  'createdAt',
  'idleMs',
  'endsInMs',
  'writeToken',
  'maxInactiveInterval',
  'get',
  'set',
  'delete',
  'has',
  'names',
  'entries',
  'touch',
  'principal',
  'signal',
  'invalidate',
  'changeId',
  'regenerate',
  'save',
  'login',
  'logout',
  'stale',
] satisfies ('constructor' | keyof Session | keyof RequestSessionMethods)[])

/** Members that an attribute of the same name replaces. */
export const YIELDING: ReadonlySet<string> = new Set<keyof ExpressMembers>(['cookie', 'destroy', 'reload'])

/** Properties of the session itself that an application may assign. */
const ASSIGNABLE: ReadonlySet<string> = new Set(['maxInactiveInterval', 'principal'])

/** What a request sees after it has ended its session. */
const EMPTY: Readonly<Record<string, unknown>> = Object.freeze(
  Object.assign(Object.create(null), {
    get: () => undefined,
    has: () => false,
    delete: () => false,
    names: () => [],
    entries: () => [].values(),
    principal: undefined,
    logout: async () => undefined,
  }),
)

/** Whether the attributes of this object are those of its successor now. */
function isReplaced(session: Session): boolean {
  return session.isInvalidated ? !readable.has(session) : forwarded.has(session)
}

/** Whether an application may use this name for an attribute by assignment. */
function isFree(name: string | symbol): name is string {
  return typeof name === 'string' && !FIXED.has(name)
}

/** Makes the object that the application gets as `req.session`: the session, with its attributes as properties. */
export function facadeOf(session: Session, owner: FacadeOwner): RequestSession {
  return new Proxy(session, new FacadeTraps(owner)) as RequestSession
}

/** By the prototype of a view, the one that its facade shows. */
const prototypes = new WeakMap<object, object>()

function save(this: RequestSession, callback: SessionCallback): unknown {
  return this.save(callback)
}

/** One small object for each session object. The traps are methods, so all objects share them. */
class FacadeTraps implements ProxyHandler<Session> {
  readonly #owner: FacadeOwner

  constructor(owner: FacadeOwner) {
    this.#owner = owner
  }

  get(view: Session, name: string | symbol, facade: unknown): unknown {
    const target = presentOf(view)
    if (isReplaced(target) && typeof name === 'string') {
      if (name === 'set' || name === 'login') {
        return (...args: unknown[]) => {
          const next = this.#next()
          if (name === 'login') continueAs(target, sessionBehind(next))
          return Reflect.apply(next[name], undefined, args)
        }
      }
      const next = this.#owner.successor(false)
      if (name in EMPTY || (isFree(name) && !YIELDING.has(name))) return (next ?? EMPTY)[name]
      if (name === 'save' && next !== undefined) return next.save
    }
    const isAttribute = isFree(name) && (!YIELDING.has(name) || target.pendingDelta.has(name))
    if (isAttribute) return this.#attributes(target).get(name)
    const method = METHODS[name as string]
    const value: unknown = method
      ? method(this.#owner, target, facade as RequestSession)
      : Reflect.get(target, name, target)
    if (typeof value !== 'function' || name === 'constructor') return value
    // The application may take a method before a login, and call it afterwards.
    return (...args: unknown[]) =>
      Reflect.apply(
        presentOf(target) === target ? value : (this.get(target, name, facade) as typeof value),
        target,
        args,
      )
  }

  set(view: Session, name: string | symbol, value: unknown): boolean {
    const target = presentOf(view)
    if (!isFree(name)) {
      if (typeof name === 'string' && !ASSIGNABLE.has(name)) throw ownName(name)
      return Reflect.set(target, name, value, target)
    }
    if (isReplaced(target)) this.#next().set(name, value)
    // In the callback of `regenerate` or `destroy`, an error would end the process.
    else if (target.isInvalidated) (this.#owner.successor(false) ?? target.pendingDelta).set(name, value)
    else target.set(name, value)
    this.#owner.changed()
    return true
  }

  has(target: Session, name: string | symbol): boolean {
    if (typeof name === 'symbol') return name in target
    return !isFree(name) || YIELDING.has(name) || this.#attributes(target).has(name)
  }

  deleteProperty(target: Session, name: string | symbol): boolean {
    if (!isFree(name)) return false
    this.#attributes(target).delete(name)
    this.#owner.changed()
    return true
  }

  /** The OAuth library grant looks for `save` on the prototype, and calls it with a callback if it has a parameter. */
  getPrototypeOf(target: Session): object {
    const own: object = Object.getPrototypeOf(target)
    if (!prototypes.has(own)) prototypes.set(own, Object.create(own, { save: { value: save } }))
    return prototypes.get(own)!
  }

  ownKeys(target: Session): string[] {
    return this.#attributes(target).names().filter(isFree)
  }

  defineProperty(target: Session, name: string | symbol, descriptor: PropertyDescriptor): boolean {
    if (!isFree(name) && typeof name === 'string') throw ownName(name)
    return isFree(name) && 'value' in descriptor && this.set(target, name, descriptor.value)
  }

  getOwnPropertyDescriptor(target: Session, name: string | symbol): PropertyDescriptor | undefined {
    if (!isFree(name) || !this.#attributes(target).has(name)) return undefined
    return { value: this.#attributes(target).get(name), writable: true, enumerable: true, configurable: true }
  }

  /** After `regenerate` with a callback, Passport copies attributes from the old session. */
  #attributes(view: Session): Attributes {
    const session = presentOf(view)
    if (isReplaced(session)) return this.#owner.successor(false) ?? (EMPTY as Attributes)
    return session.isInvalidated ? session.pendingDelta : session
  }

  #next(): RequestSession {
    return this.#owner.successor(true) as RequestSession
  }
}

type Attributes = Pick<SessionDelta, 'get' | 'has' | 'names' | 'delete'>

/** Without this error, code that is not strict would lose the value of `session.id = 7` silently. */
function ownName(name: string): TypeError {
  return new TypeError(
    `A session has ${name} of its own; an attribute of that name needs session.set(${JSON.stringify(name)}, value)`,
  )
}
