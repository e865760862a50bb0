import type { Lazy } from '../../base/collections/lazy.js'
import { InvalidOptionError, SessionReadOnlyError } from '../../base/errors.js'
import { checkNames, pick } from '../../base/options.js'
import type { AttributeScopeOptions } from '../../sessions/session/attribute-scope.js'
import type { DeltaManager } from '../../sessions/session/delta-manager.js'
import { type CommitOptions, overridesOf } from '../../sessions/session/delta-manager-options.js'
import { PRINCIPAL_OF, type PrincipalOf } from '../requests/commit/derived-logins.js'
import { REQUEST_TEST, type RequestTest } from '../requests/request-test.js'
import type { SessionHost, StoreHost } from '../requests/session-host.js'
import type { IdleTimeouts } from './stored-cookie.js'

/**
 * Options of the stores. Pass `cluster`, or only its session manager as `sessions`. `detect`, `merge`, `application`
 * and `shared` replace the value in `sessions` of the cluster. `R` is the type of a request.
 */
// biome-ignore lint/suspicious/noExplicitAny: options that name no request are for every store.
export interface StoreOptions<R = any> extends Pick<CommitOptions, 'detect' | 'merge'>, AttributeScopeOptions {
  /** The cluster, the promise that `createCluster` returns, or the result of `sharedCluster`. Calls wait for its start. */
  readonly cluster?: Lazy<SessionHost>
  /** The session manager, in place of `cluster`. */
  readonly sessions?: DeltaManager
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

/** The options as a store uses them. */
interface CheckedOptions {
  readonly host: Lazy<StoreHost>
  readonly prefix: string
  readonly timeouts: Required<IdleTimeouts>
  readonly maxLifetime: number | undefined
  readonly send: CommitOptions
}

/** @throws {InvalidOptionError} without a cluster, or if an option is unknown or has a wrong value */
export function checkStoreOptions<R>(options: StoreOptions<R>): CheckedOptions {
  if (typeof options === 'function') throw notCluster(undefined)
  // `users` is there if the options are a cluster.
  const host = options?.sessions === undefined ? options?.cluster : (options as unknown as SessionHost)
  if (host === undefined) throw notCluster(host)
  // A cluster itself is accepted too, because it has a property `sessions`.
  if (Object.getPrototypeOf(options) === Object.prototype) checkNames(options, NAMES)
  const { prefix = '', ttl, maxInactiveInterval, touchAfterMs, detect, merge } = options
  if (typeof prefix !== 'string') throw new InvalidOptionError('prefix', 'a text', prefix)
  const timeouts = { ttl, maxInactiveInterval }
  for (const [name, seconds] of Object.entries(timeouts))
    if (seconds !== undefined && !(seconds > 0))
      throw new InvalidOptionError(name, 'a positive number of seconds', seconds)
  if (touchAfterMs !== undefined && !(touchAfterMs >= 0)) {
    throw new InvalidOptionError('touchAfterMs', 'milliseconds, 0 or more', touchAfterMs)
  }
  const { maxLifetime, ...send } = overridesOf({ detect, merge, maxLifetime: options.maxLifetime })
  pick({ readOnly: REQUEST_TEST, principalOf: PRINCIPAL_OF }, options)
  return { host, prefix, timeouts, maxLifetime, send }
}

/** The error for a value of the option `cluster` that is no cluster. */
export function notCluster(given: unknown): InvalidOptionError {
  return new InvalidOptionError('cluster', 'a cluster (or give sessions)', given)
}
