import type { IncomingMessage } from 'node:http'
import type { Lazy } from '../../base/collections/lazy.js'
import { optionError } from '../../base/option-errors.js'
import { checkNames, custom, flag, isBlock, pick } from '../../base/options.js'
import { refuseUnexpanded } from '../../channel/security/secrets.js'
import type { AttributeScopeOptions } from '../../sessions/session/attribute-scope.js'
import type { CommitOptions } from '../../sessions/session/delta-manager-options.js'
import { isCookieName } from '../cookies/cookie-header.js'
import type { SessionCookieOptions } from '../cookies/cookie-options.js'
import type { CookieRouting } from '../cookies/cookie-value.js'
import { PRINCIPAL_OF, type PrincipalOf } from './commit/derived-logins.js'
import { REQUEST_TEST, type RequestTest } from './request-test.js'
import type { SessionHost } from './session-host.js'
import { SessionHttpStats } from './session-http-stats.js'
import type { SignOnOptions } from './use/sign-on-options.js'

const CATCH_UP_MS_MAX = 60_000

/** A client that came to this member, although another member served it before. */
export interface SessionMove {
  /** The session's id. It is a secret: do not log it. */
  readonly id: string
  /** Name of the member that served the client before. The client says so and nothing signs it: treat it as a hint. */
  readonly from: string
  /** Name of this member. */
  readonly to: string
}

/**
 * Options that all adapters take. `R` is the framework's type of a request. Those that also exist in `sessions` of
 * `createCluster` replace its values for this middleware.
 */
export interface SessionOptions<R> extends Omit<CommitOptions, 'storeEmpty'>, AttributeScopeOptions {
  /** The cluster, the promise that `createCluster` returns, or the result of `sharedCluster`. Requests wait for its start. */
  readonly cluster: Lazy<SessionHost>
  /**
   * Signs the session cookie. Of a list, the first secret signs and all verify, so you can change the secret. Default: a
   * key that follows from the `secret` of the cluster. Required if that has none. `undefined` is refused.
   */
  readonly secret?: string | readonly string[]
  /** Name of the session cookie. Default `tribeline.sid`, or that of the Tomcats with `routing: 'tomcat'`. */
  readonly name?: string
  /** Attributes of the session cookie. */
  readonly cookie?: SessionCookieOptions
  /**
   * How a load balancer finds out which member served a client last. A change among the first three logs nobody out.
   *
   * - `cookie` (default): from a cookie of its own, {@link routeCookie}.
   * - `suffix`: the session cookie ends with `~node1`. For Apache with `stickysession=tribeline.sid
   *   stickysessionsep=~`.
   * - `jvmRoute`: the session cookie ends with `.node1`. For Apache by default, mod_jk, JEUS.
   * - `tomcat`: the unsigned `JSESSIONID`. `tomcatHome` requires it, and gives the cookie's name, path and domain.
   */
  readonly routing?: CookieRouting | 'tomcat'
  /** Name of the route cookie; false: no such cookie. Only with `routing: 'cookie'`. Default `tribeline_route`. */
  readonly routeCookie?: string | false
  /**
   * Called if a client with a session comes from another member (Tomcat: JvmRouteBinderValve). If the client sent
   * several requests at once, it is called for each. An error that it throws goes to `onError`.
   */
  readonly onMoved?: (move: SessionMove, req: R) => void
  /**
   * Name of the signed cookie that names the client's last write; false: no such cookie. A member that does not have
   * this write yet waits for it before the handler runs, so a client may use any member and still reads its own writes.
   * Further members add `.1` to `.3` to the name. Default `tribeline_seen`.
   *
   * If the request has such a cookie of another application, a suffix is added to the name.
   *
   * Only browsers rely on it. After the write of another client, or one that follows the response's headers, the response
   * waits up to 200 ms for the other members. `false` turns that off too. If two responses with the same cookie reach a
   * browser in the wrong order, the write of the first one is not waited for.
   */
  readonly seenCookie?: string | false
  /**
   * How many milliseconds a request waits for the client's last write or sign-on, if this member does not have it yet:
   * 0 to 60,000, exact to a tenth of a second. After that, the handler runs and `req.session.stale` is true.
   *
   * By default, a request waits up to 5 s and then gets status 503. If the member that wrote is out of reach, it gets 503
   * after 250 ms, for up to ten minutes. If that member has ended, the write may be lost. Then one request waits 250 ms, and is stale.
   */
  readonly catchUpMs?: number
  /** Counts requests, writes and waits. Default: nothing is counted for you to read. */
  readonly stats?: SessionHttpStats
  /**
   * Whether one login, and one logout, counts for all applications of the cluster that have this option. Each keeps its
   * own cookie and its own session (Tomcat: ClusterSingleSignOn). Default false.
   */
  readonly signOn?: boolean | SignOnOptions
  /**
   * Finds the user in the attributes of a session, so that `endAll` and `maxSessions` work without a call of `login`. A call of
   * `login` wins. Default: Passport's serialized user if it is a string or a number, or else its `id`.
   */
  readonly principalOf?: PrincipalOf
  /** Whether every use of the session renews its cookie, so that `maxAge` starts anew. Default false. */
  readonly rolling?: boolean
  /** Whether a new session without any attribute is stored too. Default false. */
  readonly saveUninitialized?: boolean
  /**
   * Seconds after which a session that begins here ends, even if it is in use; 0: never. Default:
   * `sessions.maxLifetime` of the cluster. `regenerate` starts the time anew, except with `keep: true`.
   */
  readonly maxLifetime?: number
  /**
   * Requests that may read the session but not change it: all (`true`), those whose path matches a pattern, or those
   * for which a function returns true. Every call that would change the session, also a logout, throws a {@link
   * SessionReadOnlyError}; values that were changed in place are not stored. The request still counts as an access to the
   * session, but it does not join a sign-on. Default: none.
   */
  readonly readOnly?: RequestTest<R>
  /**
   * Requests that do not extend the session unless they change it, such as background polls. It takes the same values as
   * {@link readOnly}. Default: none.
   */
  readonly passive?: RequestTest<R>
  /**
   * Requests that get no session, for example for static files: a pattern for the path, or a function that returns true
   * for them. (The `filter` of Tomcat's ReplicationValve is {@link readOnly} here.)
   */
  readonly filter?: RegExp | ((req: R) => boolean)
  /**
   * Called if a change could not be stored: because a value cannot be encoded, because the session began after the
   * headers were sent, or with a {@link SessionOvertakenError}. The client then gets an error status or a broken response.
   * Default: a process warning.
   */
  readonly onError?: (error: unknown, req: R) => void
}

/** Options of `clusterSession`, `fastifySession`, `koaSession` and `upgradeSession`. */
export interface ClusterSessionOptions extends SessionOptions<IncomingMessage> {}

const isFunction = (value: unknown): boolean => typeof value === 'function'
const isTest = (value: unknown): boolean => value instanceof RegExp || isFunction(value)
const isWait = (value: unknown): boolean => typeof value === 'number' && value >= 0 && value <= CATCH_UP_MS_MAX
const isNameOrOff = (value: unknown): boolean => value === false || isCookieName(value)

/** Rules for the options that only this layer reads. */
const RULES = {
  name: custom<unknown>(undefined, 'a name that a cookie may have', isCookieName),
  routeCookie: custom<unknown>(undefined, 'a name that a cookie may have, or false', isNameOrOff),
  seenCookie: custom<unknown>(undefined, 'a name that a cookie may have, or false', isNameOrOff),
  catchUpMs: custom<unknown>(undefined, `0 to ${CATCH_UP_MS_MAX} milliseconds`, isWait),
  stats: custom<unknown>(undefined, 'a SessionHttpStats', value => value instanceof SessionHttpStats),
  rolling: flag(false),
  saveUninitialized: flag(false),
  filter: custom<unknown>(undefined, 'a pattern or a function', isTest),
  readOnly: REQUEST_TEST,
  passive: REQUEST_TEST,
  principalOf: PRINCIPAL_OF,
  onMoved: custom<unknown>(undefined, 'a function', isFunction),
  onError: custom<unknown>(undefined, 'a function', isFunction),
}

/** Options that other parts of the library check. */
const OTHERS: Readonly<Record<Exclude<keyof SessionOptions<never>, keyof typeof RULES>, true>> = {
  cluster: true,
  secret: true,
  cookie: true,
  routing: true,
  signOn: true,
  ack: true,
  copies: true,
  ackTimeoutMs: true,
  detect: true,
  merge: true,
  maxLifetime: true,
  application: true,
  shared: true,
}

/** The names of all options. */
export const SESSION_OPTION_NAMES: readonly string[] = [...Object.keys(OTHERS), ...Object.keys(RULES)]

/** Throws an InvalidOptionError for unknown names, and for wrong values that no other part checks. */
export function checkSessionOptions(options: SessionOptions<never>): void {
  checkNames(options, SESSION_OPTION_NAMES)
  pick(RULES, options)
}

/** A variable that one server lacks would make it sign with another key, and log out each user that comes to it. */
export function checkSecrets(options: { readonly secret?: unknown; readonly signOn?: unknown }): void {
  for (const [name, block] of [
    ['secret', options],
    ['signOn.secret', options.signOn],
  ] as const) {
    if (!isBlock(block) || !('secret' in block)) continue
    refuseUnexpanded(block.secret, name)
    if (block.secret !== undefined) continue
    const remedy =
      'If no server has had a value for it, delete the option. ' +
      'Otherwise copy the value of the other servers, because a new one would log everybody out'
    throw optionError(name, `Option ${name} is undefined, probably because its variable is not set. ${remedy}`)
  }
}
