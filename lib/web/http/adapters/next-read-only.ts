import { SessionReadOnlyError } from '../../../base/errors.js'
import type { RequestSession } from '../requests/request-session.js'

const WRITES = new Set<unknown>([
  'set',
  'delete',
  'save',
  'login',
  'logout',
  'regenerate',
  'changeId',
  'invalidate',
  'destroy',
])

/** The session for a server component. A write throws an error that says where to write instead. */
export function forRendering(session: RequestSession): RequestSession {
  const refuse = (): never => {
    const error = new SessionReadOnlyError(session.id)
    error.message = 'The session is read-only here. Change it with withSession, in a server action or a route handler'
    throw error
  }
  return new Proxy(session, {
    get(target, name) {
      const value: unknown = Reflect.get(target, name)
      return WRITES.has(name) && typeof value === 'function' ? refuse : value
    },
    set: refuse,
    deleteProperty: refuse,
    defineProperty: refuse,
  })
}

/** Freezes arrays and plain objects, so that `session.cart.push(item)` throws and is not dropped in silence. */
export function freezeDeep(value: unknown): void {
  if (Object.isFrozen(value) || !(Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype)) return
  Object.freeze(value)
  for (const part of Object.values(value as object)) freezeDeep(part)
}
