import { EventEmitter } from 'node:events'
import type * as theirs from 'express-session'
import { type SessionHandler as OurSessionHandler, sessionOf } from './adapters/node.js'
import { expressSession, upgradeSession } from './drop-in/middleware.js'
import type { ExpressSessionOptions, CookieOptions as OurCookieOptions } from './drop-in/options.js'

/** The base class for `migrate.store`, also available as `session.Store`. */
export const Store: typeof EventEmitter = EventEmitter

/**
 * A drop-in replacement for express-session that keeps the sessions in the cluster. It has the guarantees of `clusterSession`.
 *
 * @throws {InvalidOptionError} if an option is unknown or has a wrong value
 *
 * @example
 * ```ts
 * import express from 'express'
 * import session from 'tribeline/express-session'
 *
 * express().use(session({ cluster, secret, saveUninitialized: false }))
 * ```
 */
const session: {
  (options: ExpressSessionOptions): OurSessionHandler
  readonly sessionOf: typeof sessionOf
  readonly upgradeSession: typeof upgradeSession
  /** The base class for `migrate.store`, so that lines such as `require('connect-pg-simple')(session)` keep working. */
  readonly Store: typeof EventEmitter
  /** The function itself, for `require('tribeline/express-session').default`. */
  readonly default: typeof session
} = Object.assign(expressSession, {
  sessionOf,
  upgradeSession,
  Store,
  default: expressSession as typeof session,
})

/** The types under the names that programs for express-session use, such as `session.SessionOptions`. */
declare namespace session {
  type SessionOptions = ExpressSessionOptions
  type CookieOptions = OurCookieOptions
  type SessionHandler = OurSessionHandler
  type Cookie = theirs.Cookie
  type Session = theirs.Session
  type SessionData = theirs.SessionData
}

export type { Cookie, Session, SessionData } from 'express-session'
export type { SessionHandler } from './adapters/node.js'
export type { CookieOptions, ExpressSessionOptions as SessionOptions } from './drop-in/options.js'
export type { ExpressSessionStore, MigrateOptions } from './stores/migrate/options.js'
// `require` returns the export with the name `module.exports`.
export { session as default, session as 'module.exports', sessionOf, upgradeSession }
