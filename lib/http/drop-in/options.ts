import { type CipherKey, KeyObject } from 'node:crypto'
import type { Request } from 'express'
import type { CookieOptions as TheirCookieOptions } from 'express-session'
import { InvalidOptionError } from '../../base/errors.js'
import { checkNames, custom, oneOf, pick, refuseUnknown } from '../../base/options.js'
import { secretsOf } from '../cookies/session-cookie.js'
import type { Started } from '../requests/admit/after-start.js'
import { SESSION_OPTION_NAMES, type SessionOptions } from '../requests/session-options.js'
import { checkMigrate, type MigrateOptions, missingLifetime } from '../stores/migrate/options.js'

/** The attributes of a new session's cookie, as in express-session. */
export interface CookieOptions extends Omit<TheirCookieOptions, 'sameSite'> {
  /** `auto`: `none` over TLS, and otherwise `lax`. Behind a proxy, that needs the option `proxy` or Express's `trust proxy`. */
  sameSite?: TheirCookieOptions['sameSite'] | 'auto'
}

/** The options of express-session with their defaults, and those that only `clusterSession` has. */
export interface ExpressSessionOptions
  extends Omit<SessionOptions<Request>, 'secret' | 'name' | 'cookie' | 'rolling' | 'saveUninitialized'> {
  /** Signs the cookie. Of a list, the first signs and all verify. Default: a key that follows from the cluster's `secret`. */
  readonly secret?: CipherKey | readonly CipherKey[] | undefined
  /** Name of the session cookie. Default `connect.sid`. */
  readonly name?: string | undefined
  /** An older word for `name`. */
  readonly key?: string | undefined
  /** Default: `{ path: '/', httpOnly: true }`. Without `secure`, a cookie that is sent over TLS is `Secure`. */
  readonly cookie?: CookieOptions | ((req: Request) => CookieOptions) | undefined
  /** Makes the id of a new session. No other session may have it. Default: 24 random bytes. */
  readonly genid?: ((req: Request) => string) | undefined
  /** `false` ignores `X-Forwarded-Proto`. By default, that header counts, whatever `trust proxy` says. */
  readonly proxy?: boolean | undefined
  /** Has no effect: each request keeps its session alive, and only changes are written. */
  readonly resave?: boolean | undefined
  /** Whether each response renews the cookie. Default false. */
  readonly rolling?: boolean | undefined
  /** Whether a new session without attributes is stored. Default true. */
  readonly saveUninitialized?: boolean | undefined
  /** What happens if `req.session` is deleted or set to null. Default `keep`: the request neither changes nor extends the session. */
  readonly unset?: 'destroy' | 'keep' | undefined
  /** Put before each session id in the cluster, as by a `TribelineStore`. Not with `signOn`. Default: none. */
  readonly prefix?: string | undefined
  /** Seconds without access after which a session whose cookie has no `maxAge` ends. Default: `maxInactiveInterval`. */
  readonly ttl?: number | undefined
  /** Seconds without access after which a session ends, even if its cookie lasts longer. Default: no such limit. */
  readonly maxInactiveInterval?: number | undefined
  /** Migrates from another store without logging anybody out. Needs `cookie.maxAge` or `ttl`. Not with `signOn`. */
  readonly migrate?: MigrateOptions | undefined
  /** Refused, because the cluster stores the sessions. */
  readonly store?: undefined
}

const RULES = {
  genid: custom<unknown>(undefined, 'a function', value => typeof value === 'function'),
  cookie: custom<unknown>(undefined, 'an object or a function', value => !value || Object(value) === value),
  unset: oneOf('keep', 'keep', 'destroy'),
}

const OWN_NAMES = ['genid', 'key', 'maxInactiveInterval', 'migrate', 'prefix', 'proxy', 'resave', 'ttl', 'unset']
const NAMES = [...SESSION_OPTION_NAMES, ...OWN_NAMES]

/** The names that express-session, its types or the package `cookie` know. `_expires` is a field of its class `Cookie`. */
const COOKIE_NAMES = [
  ...['domain', 'expires', 'httpOnly', 'maxAge', 'originalMaxAge', 'partitioned', 'path', 'priority', 'sameSite'],
  ...['secure', '_expires', 'decode', 'encode', 'signed'],
]

/** Throws an InvalidOptionError if the option `cookie`, or the result of its function, has an unknown name. */
export function checkCookieNames(cookie: CookieOptions | undefined): void {
  refuseUnknown(cookie, COOKIE_NAMES, 'cookie.')
}

/** Throws an InvalidOptionError for wrong values that `clusterSession` and the stores do not know. */
export function checkExpressOptions(options: ExpressSessionOptions): void {
  // The message must not show the store, which may hold a password.
  if (options?.store !== undefined)
    throw new InvalidOptionError(
      'store',
      'left out: the cluster stores the sessions. To keep its users, pass it as migrate.store',
      'a store',
    )
  if (options?.cluster === undefined) throw new InvalidOptionError('cluster', 'a cluster', undefined)
  pick(RULES, options)
  const { store, ...others } = options
  checkNames(others, NAMES)
  if (options.prefix && options.signOn) throw new InvalidOptionError('prefix', 'left out with signOn', options.prefix)
  const { cookie, migrate, secret, signOn, ttl } = options
  if (typeof cookie !== 'function') checkCookieNames(cookie)
  if (migrate === undefined) return
  checkMigrate(migrate, options)
  if (signOn) throw new InvalidOptionError('signOn', 'left out until migrate is removed', true)
  if (ttl === undefined && typeof cookie !== 'function' && !cookie?.maxAge) throw missingLifetime()
  if (secret === undefined)
    throw new InvalidOptionError('secret', 'set with migrate, to the one that signed the existing cookies', secret)
}

/** The secrets as a list. express-session also takes bytes. */
export function keysOf({ secret, cluster }: Started<ExpressSessionOptions>): readonly CipherKey[] {
  const given: readonly CipherKey[] = Array.isArray(secret) ? secret : [secret]
  if (!given.some(isBinary)) return secretsOf(secret as string | undefined, cluster.cookieSecrets)
  return given.flatMap<CipherKey>(key => (isBinary(key) ? [key] : secretsOf(key as string)))
}

function isBinary(key: unknown): boolean {
  return key instanceof KeyObject || (ArrayBuffer.isView(key) && key.byteLength > 0)
}
