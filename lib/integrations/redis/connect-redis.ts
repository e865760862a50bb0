import type { Buffer } from 'node:buffer'
import { type RulesOf, resolve, text } from '../../base/options.js'
import type { AttributeWrites } from '../../replication/model/record-store.js'
import { readExpressSession, type TakeOver } from '../database/former-session.js'

/** How another library keeps sessions in Redis, as strings. */
export interface FormerLayout {
  key(id: string): string
  /** The session as ours. Undefined if the string is none. @internal */
  read(id: string, text: Buffer, how: TakeOver): AttributeWrites | undefined
}

/** Options of {@link connectRedisLayout}. Use those of the `RedisStore`. */
export interface ConnectRedisOptions {
  /** Default: `sess:`. */
  readonly prefix?: string
}

const RULES: RulesOf<Required<ConnectRedisOptions>> = { prefix: text('sess:', /^.{0,256}$/s, 'a text') }

/**
 * Reads the sessions that `connect-redis` has written, so that a change to this library logs nobody out. A session is taken over
 * when a request needs it.
 *
 * ```ts
 * redisHome({ client, reads: connectRedisLayout() })
 * ```
 *
 * @throws {InvalidOptionError} for an unknown name or a value that is not allowed
 */
export function connectRedisLayout(options?: ConnectRedisOptions): FormerLayout {
  const { prefix } = resolve(RULES, options)
  return { key: id => prefix + id, read: readExpressSession }
}
