import type { IncomingMessage } from 'node:http'
import { inspect } from 'node:util'
import { InvalidOptionError } from '../../base/errors.js'
import type { Session } from '../../sessions/session/session.js'
import { warnOfFunction } from '../../sessions/session/session-delta.js'
import { presentOf } from '../requests/use/present-view.js'
import { callBack, type SessionCallback } from '../requests/use/session-callbacks.js'
import type { Cookie } from '../stores/express-cookie.js'

/** The operations of `req.session` that need the request. */
export interface SessionOwner {
  readonly request: IncomingMessage
  idOf(session: Session): string
  /** The session's cookie, or one with these attributes. */
  makeCookie(session: Session, attributes?: object): Cookie
  /** The handle of `req.session`, if that shows this session. */
  handleOf(session: Session): SessionHandle | undefined
  perform(method: 'save' | 'reload' | 'destroy' | 'regenerate', handle: SessionHandle): unknown
}

const HANDLE = Symbol('tribeline.handle')

/** The methods of `req.session`. An instance holds the properties that are not stored, such as functions and symbols. */
class ExpressSession {
  declare readonly [HANDLE]: SessionHandle

  save(callback?: SessionCallback): this {
    return perform(this, 'save', callback)
  }

  reload(callback?: SessionCallback): this {
    return perform(this, 'reload', callback)
  }

  destroy(callback?: SessionCallback): this {
    return perform(this, 'destroy', callback)
  }

  regenerate(callback?: SessionCallback): this {
    const { keep } = (callback ?? {}) as { keep?: unknown }
    if (keep) throw new InvalidOptionError('keep', 'passed to sessionOf(req).regenerate', 'req.session.regenerate')
    return perform(this, 'regenerate', callback)
  }

  touch(): this {
    this[HANDLE].session.touch()
    return this.resetMaxAge()
  }

  resetMaxAge(): this {
    const { cookie } = this[HANDLE]
    cookie.maxAge = cookie.originalMaxAge
    return this
  }

  [inspect.custom](): object {
    return { ...this }
  }
}

function perform<T extends ExpressSession>(
  object: T,
  method: Parameters<SessionOwner['perform']>[0],
  callback?: SessionCallback,
): T {
  const handle = object[HANDLE]
  callBack(callback, () => handle.owner.perform(method, handle))
  return object
}

function isData(target: object, name: string | symbol): name is string {
  return typeof name === 'string' && name !== 'cookie' && name !== 'id' && name !== 'req' && !(name in target)
}

/**
 * Shows a session as the object that express-session has. It is a proxy, so that only the attributes that a request reads are
 * decoded. As there, it can still be used after the session has ended.
 */
export class SessionHandle implements ProxyHandler<object> {
  readonly owner: SessionOwner
  readonly session: Session
  /** `req.session`. */
  readonly object: object
  readonly #target = new ExpressSession()
  /** Undefined until somebody asks for the cookie. */
  usedCookie: Cookie | undefined
  /** The names that were assigned after a login. Applications delete other ones to clean up, which must not reach the new session. */
  #assigned: Set<string | symbol> | undefined

  constructor(owner: SessionOwner, session: Session) {
    this.owner = owner
    this.session = session
    this.object = new Proxy(this.#target, this)
  }

  /** Whether the application has replaced `touch`. The proxy would be slow to tell. */
  get hasOwnTouch(): boolean {
    return Object.hasOwn(this.#target, 'touch')
  }

  get cookie(): Cookie {
    this.usedCookie ??= this.owner.makeCookie(this.session)
    return this.usedCookie
  }

  get(target: object, name: string | symbol, receiver?: unknown): unknown {
    if (name === 'cookie') return this.#cookieToChange
    if (name === 'id') return this.owner.idOf(this.session)
    if (name === 'req') return this.owner.request
    if (name === HANDLE) return this.#afterLogin ?? this
    return isData(target, name) ? this.session.pendingDelta.get(name) : Reflect.get(target, name, receiver)
  }

  set(target: object, name: string | symbol, value: unknown): boolean {
    if (name === 'id' || name === 'req') return false
    if (name === '__proto__') return true
    const next = this.#afterLogin
    if (next !== undefined && Reflect.set(next.object, name, value)) (this.#assigned ??= new Set()).add(name)
    if (name === 'cookie') {
      this.usedCookie = this.owner.makeCookie(this.session, Object(value))
      return true
    }
    const own = Reflect.getOwnPropertyDescriptor(target, name)
    if (own?.enumerable && own.writable) Reflect.deleteProperty(target, name)
    // JSON leaves these values out.
    const isStored = value !== undefined && typeof value !== 'function' && typeof value !== 'symbol'
    if (!isData(target, name)) return Reflect.set(target, name, value)
    if (typeof value === 'function') warnOfFunction(name)
    if (isStored) this.#attributes.set(name, value)
    else this.#attributes.delete(name)
    return isStored || Reflect.set(target, name, value)
  }

  has(target: object, name: string | symbol): boolean {
    if (typeof name === 'symbol') return name in target
    return !isData(target, name) || this.session.pendingDelta.has(name)
  }

  deleteProperty(target: object, name: string | symbol): boolean {
    const next = this.#afterLogin
    if (next !== undefined && this.#assigned?.has(name) === true) Reflect.deleteProperty(next.object, name)
    if (isData(target, name)) this.#attributes.delete(name)
    return Reflect.deleteProperty(target, name)
  }

  ownKeys(target: object): (string | symbol)[] {
    const names = this.session.pendingDelta.names().filter(name => isData(target, name))
    return ['cookie', ...names, ...Reflect.ownKeys(target)]
  }

  defineProperty(target: object, name: string | symbol, descriptor: PropertyDescriptor): boolean {
    const { enumerable } = { ...this.getOwnPropertyDescriptor(target, name), ...descriptor }
    if (enumerable) return 'value' in descriptor && this.set(target, name, descriptor.value)
    return name !== 'cookie' && name !== 'id' && name !== 'req' && Reflect.defineProperty(target, name, descriptor)
  }

  getOwnPropertyDescriptor(target: object, name: string | symbol): PropertyDescriptor | undefined {
    if (name in target || !this.has(target, name)) return Reflect.getOwnPropertyDescriptor(target, name)
    const isOpen = name !== 'id' && name !== 'req'
    return { value: this.get(target, name), writable: isOpen, enumerable: isOpen, configurable: true }
  }

  /** The session that a login of this request has put in place of this one. It gets assignments and calls, but no reads. */
  get #afterLogin(): SessionHandle | undefined {
    const present = presentOf(this.session)
    return present === this.session ? undefined : this.owner.handleOf(present)
  }

  get #cookieToChange(): Cookie {
    const next = this.#afterLogin
    if (next === undefined) return this.cookie
    return new Proxy(this.cookie, {
      get: (cookie, name) => Reflect.get(cookie, name),
      set: (cookie, name, value) => Reflect.set(cookie, name, value) && Reflect.set(next.cookie, name, value),
    })
  }

  get #attributes(): Session | Session['pendingDelta'] {
    return this.session.isInvalidated ? this.session.pendingDelta : this.session
  }
}
