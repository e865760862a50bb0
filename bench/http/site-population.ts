import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { createClient } from 'redis'
import { RedisProcess } from '../harness/redis-process.js'
import { Worker } from '../harness/worker.js'
import type { HttpServerConfig, HttpServerOrders } from './http-server.js'
import type { Population } from './site-logins.js'

/** How long it may take to make, load or copy all sessions. */
export const POPULATION_MS = 3_600_000

/** The sessions of a site on disk, and the cookies of their users. */
export interface StoredPopulation {
  readonly folder: string
  readonly cookies: readonly string[]
}

/** Lets the users log in on one server, which leaves a `persist` folder or a snapshot of Redis. Undefined if Redis is missing. */
export async function storePopulation(
  config: Omit<HttpServerConfig, 'redisPort'>,
  population: Population,
): Promise<StoredPopulation | undefined> {
  const folder = mkdtempSync(join(tmpdir(), 'tribeline-bench-'))
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }))
  const redis = config.stack === 'redis' ? await RedisProcess.start(undefined, ['--dir', folder]) : undefined
  if (config.stack === 'redis' && redis === undefined) return undefined
  const server = new Worker<HttpServerOrders>('http/http-server.js')
  await server.ask('start', { ...config, redisPort: redis?.port ?? 0, persist: folder, isEarlier: true })
  const cookies = await server.ask('populate', population, POPULATION_MS)
  await server.ask('drain', undefined)
  await server.stop()
  if (redis !== undefined) {
    const client = await createClient({ socket: { host: '127.0.0.1', port: redis.port } }).connect()
    await client.sendCommand(['SAVE'])
    client.destroy()
    await redis.stop()
  }
  return { folder, cookies }
}

/** Starts Redis from its snapshot, and copies it to a temporary replica. Returns the seconds that both took. */
export async function restoreRedis(folder: string): Promise<{ redis: RedisProcess; start: number; join: number }> {
  const flags = ['--dir', folder, '--repl-diskless-sync-delay', '0']
  const [redis, start] = await timedStart(flags, 'persistence', /^loading:0/m)
  const replicating = [...flags, '--dbfilename', 'replica.rdb', '--replicaof', '127.0.0.1', String(redis.port)]
  const [replica, join] = await timedStart(replicating, 'replication', /master_link_status:up/)
  await replica.stop()
  return { redis, start, join }
}

async function timedStart(flags: string[], section: string, ready: RegExp): Promise<[RedisProcess, seconds: number]> {
  const startMs = performance.now()
  const redis = (await RedisProcess.start(undefined, flags)) as RedisProcess
  while (!ready.test(await redis.info(section))) await delay(20)
  return [redis, (performance.now() - startMs) / 1_000]
}
