import type { ExecutionContext } from 'ava'
import { Redis } from 'ioredis'
import { createClient } from 'redis'
import { RedisProcess } from '../../bench/harness/redis-process.js'
import type { Cluster, ClusterOptions, Session, SessionsOptions } from '../../lib/index.js'
import type { AnyRedisClient } from '../../lib/integrations/redis/clients/redis-client.js'
import { type RedisHomeOptions, redisHome } from '../../lib/integrations/redis/index.js'
import { Gate } from '../helpers/gate.js'
import { loopbackGroup } from '../helpers/loopback-cluster.js'

/** The packages that the sessions can use. */
export const PACKAGES = ['redis', 'ioredis'] as const

/** A client of the application, which need not be connected. */
export function clientOf(name: (typeof PACKAGES)[number], port: number): AnyRedisClient {
  return name === 'redis'
    ? createClient({ url: `redis://127.0.0.1:${port}` })
    : new Redis({ host: '127.0.0.1', port, lazyConnect: true })
}

/** Members whose sessions lie in a Redis of their own. */
export interface RedisGroup {
  readonly redis: RedisProcess
  /** Between the members and Redis. */
  readonly gate: Gate
  /** For questions to Redis itself. */
  readonly admin: Redis
  member(name: string, more?: MemberOptions): Promise<Cluster>
}

/** Options of one member. */
export interface MemberOptions extends Omit<ClusterOptions, 'sessions'> {
  readonly client?: (typeof PACKAGES)[number]
  readonly sessions?: SessionsOptions
  readonly home?: Partial<RedisHomeOptions>
}

/** Starts a Redis. Everything ends with the test. */
export async function redisGroup(t: ExecutionContext, more: readonly string[] = []): Promise<RedisGroup> {
  const redis = await RedisProcess.start(undefined, more)
  if (redis === undefined) throw new Error('redis-server is not installed')
  t.teardown(() => redis.stop())
  const gate = await Gate.to(redis.port)
  t.teardown(() => gate.close())
  const admin = new Redis({ host: '127.0.0.1', port: redis.port })
  t.teardown(() => admin.disconnect())
  const start = loopbackGroup(t)
  return {
    redis,
    gate,
    admin,
    member: (name, { client = 'redis', sessions, home, ...rest } = {}) =>
      start(name, {
        ...rest,
        sessions: { ...sessions, home: redisHome({ client: clientOf(client, gate.port), ...home }) },
      }),
  }
}

/** How often scripts have run, which is how sessions are read and written. */
export async function scriptCalls(admin: Redis): Promise<number> {
  const stats = await admin.info('commandstats')
  const calls = [...stats.matchAll(/cmdstat_eval(?:sha)?:calls=(\d+)/g)]
  return calls.reduce((sum, [, count]) => sum + Number(count), 0)
}

/** Finds a session as a request does. */
export async function open(cluster: Cluster, id: string): Promise<Session | undefined> {
  await cluster.sessions.load?.(id)
  return cluster.sessions.find(id)
}
