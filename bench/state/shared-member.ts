import { once } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import { rateLimit, type Store } from 'express-rate-limit'
import { Redis } from 'ioredis'
import { RedisStore } from 'rate-limit-redis'
import { type Cluster, createCluster } from '../../lib/index.js'
import { type Deployer, startDeployer } from '../../lib/state/deploy/index.js'
import { RateLimitStore } from '../../lib/state/rate-limit.js'
import { type LoopbackGroup, loopbackOptions } from '../harness/loopback.js'
import { serve } from '../harness/worker.js'

/** The orders of a process of the bench `shared`. */
export interface SharedOrders {
  join(config: { name: string; group: LoopbackGroup }): Promise<void>
  /** With `redisPort`, the store is rate-limit-redis. */
  limit(config: { redisPort?: number; exact?: boolean }): Promise<void>
  hit(config: { hits: number; together: number; keys: number }): Promise<void>
  deploy(config: { deployDir: string; watchDir: string; publicKeys: string[] }): Promise<void>
  deployed(nothing: null): Promise<void>
  /** How far the resident memory has risen since `deploy`, in MiB. */
  peak(nothing: null): number
}

let cluster: Cluster
let store: Store
let deployer: Deployer
let startBytes = 0
let peakBytes = 0

serve<SharedOrders>({
  async join({ name, group }) {
    cluster = await createCluster({ ...loopbackOptions(name, group), secret: group.group.repeat(2) })
  },
  async limit({ redisPort, exact = false }) {
    const client = redisPort === undefined ? undefined : new Redis(redisPort, '127.0.0.1')
    const sendCommand = (name: string, ...rest: string[]) => client?.call(name, ...rest) as Promise<number>
    store = client === undefined ? new RateLimitStore({ cluster, exact }) : new RedisStore({ sendCommand })
    rateLimit({ store, windowMs: 60_000 })
    await store.increment('first')
  },
  async hit({ hits, together, keys }) {
    for (let done = 0; done < hits; done += together) {
      await Promise.all(Array.from({ length: together }, (_, at) => store.increment(`client-${(done + at) % keys}`)))
      // Without a pause, our store would send thousands of hits in one message.
      await delay(1)
    }
  },
  async deploy(config) {
    deployer = await startDeployer({ cluster, ...config })
    startBytes = process.memoryUsage.rss()
    setInterval(() => (peakBytes = Math.max(peakBytes, process.memoryUsage.rss())), 5)
  },
  async deployed() {
    if (deployer.files.length === 0) await once(deployer, 'deployed')
  },
  peak: () => (peakBytes - startBytes) / 2 ** 20,
})
