import { InvalidOptionError } from '../../../base/errors.js'
import { checkNames } from '../../../base/options.js'
import { type GivenTimeouts, refuseLongerTimeout } from './timeouts.js'

/** A store for express-session, such as that of connect-redis or connect-pg-simple. */
export interface ExpressSessionStore {
  get(sid: string, callback: (error: unknown, data?: unknown) => void): unknown
  set(sid: string, data: never, callback: (error?: unknown) => void): unknown
  destroy(sid: string, callback: (error?: unknown) => void): unknown
}

/** A dual-write migration from another store. Writes, touches and logouts go to that store and to the cluster. */
export interface MigrateOptions {
  /** The store that express-session has used so far, with the same options. */
  readonly store: ExpressSessionStore
  /** Where requests read their session. Deploy `store` first (step 1), then `cluster` (step 2). */
  readonly read: 'store' | 'cluster'
  /**
   * Lists the session ids of the old store for each background pass, so that idle sessions are copied. `false`: they are not.
   * Default: the store's own `ids`, `list` or `all`.
   */
  readonly ids?:
    | (() => AsyncIterable<string> | Iterable<string> | Promise<AsyncIterable<string> | Iterable<string>>)
    | false
    | undefined
}

/** Throws an InvalidOptionError. No message shows the store, which may hold a password. */
export function checkMigrate(migrate: MigrateOptions | undefined, own: GivenTimeouts): void {
  if (migrate === undefined) return
  const store = migrate?.store
  if (![store?.get, store?.set, store?.destroy].every(method => typeof method === 'function'))
    throw new InvalidOptionError('migrate.store', 'a store for express-session, as in { store, read }', typeof store)
  if ('sendCommand' in store) throw new InvalidOptionError('migrate.store', 'new RedisStore({ client })', 'the client')
  if (migrate.read !== 'store' && migrate.read !== 'cluster')
    throw new InvalidOptionError('migrate.read', "'store' (step 1) or 'cluster' (step 2)", String(migrate.read))
  if (migrate.ids && typeof migrate.ids !== 'function')
    throw new InvalidOptionError(
      'migrate.ids',
      'a function that returns an async iterable, or false',
      typeof migrate.ids,
    )
  checkNames(migrate, ['store', 'read', 'ids'], 'migrate.')
  refuseLongerTimeout(store, own)
}

/** The default lifetime of the cluster is shorter than that of other stores, so it would log users out early. */
export function missingLifetime(): InvalidOptionError {
  const expected = "set with migrate if a cookie has no maxAge: the old store's ttl in seconds, often 86400"
  return new InvalidOptionError('ttl', expected, undefined)
}
