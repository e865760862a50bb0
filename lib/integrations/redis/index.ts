/** Everything that applications import from `tribeline/redis`. */

export { withSentinelOptions } from './clients/node-redis.js'
export type { AnyRedisClient } from './clients/redis-client.js'
export { type ConnectRedisOptions, connectRedisLayout, type FormerLayout } from './connect-redis.js'
export { type RedisHomeOptions, redisHome } from './redis-home.js'
