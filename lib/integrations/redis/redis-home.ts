import { InvalidOptionError } from '../../base/errors.js'
import { type RulesOf, resolve, text } from '../../base/options.js'
import { isProduction } from '../../base/runtime/node-development.js'
import { warn } from '../../base/warnings.js'
import type { SessionHome } from '../../sessions/contract/session-backend.js'
import { CACHE_RULES, DatabaseBackend } from '../database/database-backend.js'
import { fromIoRedis, type IoRedis } from './clients/ioredis.js'
import { fromNodeRedis, type NodeRedis } from './clients/node-redis.js'
import type { AnyRedisClient, RedisClient } from './clients/redis-client.js'
import type { FormerLayout } from './connect-redis.js'
import { RedisLayout } from './layout.js'
import { RedisDatabase } from './redis-database.js'

/** Options of {@link redisHome}. */
export interface RedisHomeOptions {
  /**
   * The application's client: of the package `redis` or `ioredis`, for one server, Sentinel or a Redis Cluster. The sessions use
   * connections of their own, made with its settings.
   */
  readonly client: AnyRedisClient
  /** Put before the name of each key, so that several applications can share a server. Default: `tl:`, for one group only. */
  readonly prefix?: string
  /** A second prefix under which sessions are looked up. They move to `prefix` when they are accessed. Default: none. */
  readonly fallbackPrefix?: string
  /** How many sessions this member keeps in memory, 1 to 10,000,000. Default: 10,000. */
  readonly cachedSessions?: number
  /** The layout of another library whose sessions are taken over: {@link connectRedisLayout}. Default: none are. */
  readonly reads?: FormerLayout
  /**
   * Whether Redis reports to the members which of their copies are old. If false, every request asks, which costs a round trip, but
   * also sees changes that servers in other languages made a moment before. Default: true. Always false with a Redis Cluster.
   */
  readonly tracking?: boolean
}

const PREFIX = text('tl:', /^[^{}]{1,64}$/, '1 to 64 characters without { and }')

const RULES: RulesOf<Omit<Required<RedisHomeOptions>, 'client' | 'reads'>> = {
  prefix: PREFIX,
  fallbackPrefix: { ...PREFIX, fallback: '' },
  ...CACHE_RULES,
}

/**
 * Stores the sessions in Redis or Valkey. The members have copies of those that they access.
 *
 * @throws {InvalidOptionError} for an unknown name or a value that is not allowed. With `NODE_ENV=production`, also if the client has a
 *   `keyPrefix` and `prefix` is not set
 *
 * @example
 * ```ts
 * import { createClient } from 'redis'
 * import { createCluster } from 'tribeline'
 * import { redisHome } from 'tribeline/redis'
 *
 * const client = createClient({ url: 'redis://cache:6379' })
 * const cluster = await createCluster({ secret, sessions: { home: redisHome({ client }) } })
 * ```
 */
export function redisHome(options: RedisHomeOptions): SessionHome {
  const { client: given, reads, ...rest } = options ?? {}
  const client = redisClientOf(given)
  if (reads !== undefined && typeof reads?.read !== 'function') {
    throw new InvalidOptionError('reads', 'the result of connectRedisLayout', reads)
  }
  const { prefix, fallbackPrefix, tracking, ...settings } = resolve(RULES, rest)
  const layout = new RedisLayout(prefix, fallbackPrefix || prefix)
  const isDefaultPlace = rest.prefix === undefined
  if (![prefix, fallbackPrefix].some(one => one.startsWith(client.keyPrefix.replace(/[{}]/g, ''))))
    reportKeyPrefix(client.keyPrefix, prefix, isDefaultPlace)
  return {
    open: context =>
      new DatabaseBackend(context, {
        ...settings,
        isDefaultPlace,
        readFormer: reads?.read.bind(reads),
        open: deps => new RedisDatabase(deps, { client, layout, tracking, reads }),
      }),
  }
}

/** Recognizes the application's client by its methods, so that neither package is needed here. */
function redisClientOf(client: unknown): RedisClient {
  const { duplicate, callBuffer, sendCommand, getSentinelNode } = (client ?? {}) as Record<string, unknown>
  if (typeof duplicate === 'function' && typeof callBuffer === 'function') return fromIoRedis(client as IoRedis)
  if (typeof duplicate === 'function' && typeof sendCommand === 'function') return fromNodeRedis(client as NodeRedis)
  if (typeof getSentinelNode === 'function') {
    throw new InvalidOptionError(
      'client',
      'withSentinelOptions(client, options) for Sentinel with redis 5',
      'a client without it',
    )
  }
  throw new InvalidOptionError(
    'client',
    "a client of the package 'redis' (5 or later) or 'ioredis' (4 or later)",
    client,
  )
}

/** If `keyPrefix` were obeyed, the stored sessions of applications with such a client would not be found any more. */
function reportKeyPrefix(keyPrefix: string, prefix: string, isDefault: boolean): void {
  const [theirs, ours, both] = [keyPrefix, prefix, keyPrefix.replace(/[{}]/g, '') + prefix].map(one =>
    JSON.stringify(one),
  )
  const advice =
    `keyPrefix ${theirs} of the Redis client does not apply to sessions. Applications with the same prefix (${ours}) share them. ` +
    `To separate them, give redisHome prefix: ${both}. To move the sessions that exist, see fallbackPrefix in the manual`
  if (isDefault && isProduction())
    throw new InvalidOptionError(
      'prefix',
      `set, because the ${advice}. To keep what you have, set prefix: ${ours}`,
      undefined,
    )
  warn('TRIBELINE_REDIS', `The ${advice}.`)
}
