import type { SessionHome } from '../backend/session-backend.js'
import { InvalidOptionError } from '../errors.js'
import { flag, type RulesOf, resolve, text, wholeNumber } from '../options.js'
import type { FormerLayout } from './connect-redis.js'
import { GridBackend } from './grid-backend.js'
import { GridLayout } from './layout.js'
import { type AnyRedisClient, gridClientOf } from './redis-client.js'

/** Options of {@link redisHome}. */
export interface RedisHomeOptions {
  /**
   * The application's client: of the package `redis` or `ioredis`, for one server, Sentinel or a Redis Cluster. The sessions use
   * connections of their own, made with its settings.
   */
  readonly client: AnyRedisClient
  /** Put before the name of each key, so that several applications can share a server. Default: `tl:`. */
  readonly prefix?: string
  /** How many sessions this member keeps in memory, 1 to 10,000,000. Default: 10,000. */
  readonly cachedSessions?: number
  /** The layout of another library whose sessions are taken over: {@link connectRedisLayout}. Default: none are. */
  readonly reads?: FormerLayout
  /**
   * Whether Redis tells the members which of their copies are old. If false, every request asks, which costs a round trip, but
   * also sees changes that servers in other languages made a moment before. Default: true. Always false with a Redis Cluster, or
   * if the package `redis` uses Sentinel.
   */
  readonly tracking?: boolean
  /** How many bytes of changes can wait while Redis does not answer. Above that, writes fail. Default: 16,777,216. */
  readonly queueBytes?: number
}

const RULES: RulesOf<Omit<Required<RedisHomeOptions>, 'client' | 'reads'>> = {
  prefix: text('tl:', /^[^{}]{1,64}$/, '1 to 64 characters without { and }'),
  cachedSessions: wholeNumber(10_000, 1, 10_000_000),
  tracking: flag(true),
  queueBytes: wholeNumber(16_777_216, 65_536, 1_073_741_824),
}

/**
 * Keeps the sessions in Redis or Valkey. The members have copies of those that they use.
 *
 * ```ts
 * const client = createClient({ url: 'redis://cache:6379' })
 * const cluster = await createCluster({ sessions: { home: redisHome({ client }) } })
 * ```
 *
 * @throws {InvalidOptionError} for an unknown name or a value that is not allowed
 */
export function redisHome(options: RedisHomeOptions): SessionHome {
  const { client: given, reads, ...rest } = options ?? {}
  const client = gridClientOf(given)
  if (reads !== undefined && typeof reads?.read !== 'function') {
    throw new InvalidOptionError('reads', 'the result of connectRedisLayout', reads)
  }
  const { prefix, ...settings } = resolve(RULES, rest)
  const layout = new GridLayout(prefix)
  return { open: context => new GridBackend(context, { ...settings, client, layout, reads }) }
}
