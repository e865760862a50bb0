import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import KeyvRedis from '@keyv/redis'
import express from 'express'
import { rateLimit, type Store } from 'express-rate-limit'
import { Redis } from 'ioredis'
import { Keyv } from 'keyv'
import { RedisStore } from 'rate-limit-redis'
import { createCluster } from '../../lib/index.js'
import { KeyvTribeline } from '../../lib/integrations/keyv/keyv.js'
import { RateLimitStore } from '../../lib/integrations/limiters/rate-limit.js'
import { type LoopbackGroup, loopbackOptions } from '../harness/loopback.js'
import { serve } from '../harness/worker.js'

/** `set`: writes of a cache. `mix`: nine reads for each write. `sum`: a rate limiter with `exact: false`. `exact`: the default one. */
export type Call = 'set' | 'mix' | 'sum' | 'exact'

/** The orders of a process with a cache and two rate limiters, in tribeline or in Redis. */
export interface KeysOrders {
  /** Resolves with the port on which the limiters serve `/sum` and `/exact`. */
  open(config: { at: number; group: LoopbackGroup; redisPort: number | undefined }): Promise<number>
  /** Makes `together` calls in each round. `isNew`: each has a key that was never used. */
  run(config: { call: Call; isNew: boolean; together: number; rounds: number; roundMs: number }): Promise<void>
  /** The memory in use: that of Redis, or else the heap and the buffers of this process. */
  bytes(nothing: null): Promise<number>
}

const HOT_KEYS = 1_000
const LIFETIME_MS = 20 * 86_400_000
const VALUE = 'x'.repeat(100)

let calls: Record<Call, (number: number) => Promise<unknown>>
let redis: Redis | undefined
let place = 0
let made = 0

serve<KeysOrders>({
  async open({ at, group, redisPort }) {
    const client = redisPort === undefined ? undefined : new Redis(redisPort, '127.0.0.1')
    const options = { ...loopbackOptions(`node${at}`, group), secret: group.group.repeat(2) }
    const cluster = client === undefined ? await createCluster(options) : undefined
    const store = cluster ? new KeyvTribeline({ cluster }) : new KeyvRedis(`redis://127.0.0.1:${redisPort}`)
    const cache = new Keyv({ store, throwOnErrors: true })
    const app = express()
    const limiter = (prefix: 'sum' | 'exact'): ((number: number) => Promise<unknown>) => {
      const sendCommand = (name: string, ...rest: string[]) => client?.call(name, ...rest) as Promise<number>
      const exact = prefix === 'exact' ? {} : ({ exact: false, window: 'aligned' } as const)
      const hits: Store = cluster
        ? new RateLimitStore({ cluster, prefix, ...exact })
        : new RedisStore({ prefix, sendCommand })
      const keyGenerator = ({ query }: express.Request): string => String(query['client'])
      app.get(`/${prefix}`, rateLimit({ store: hits, windowMs: LIFETIME_MS, limit: 1e9, keyGenerator }), (_, res) =>
        res.json({}),
      )
      return async number => await hits.increment(addressOf(number))
    }
    const set = (number: number): Promise<unknown> => cache.set(addressOf(number), VALUE, LIFETIME_MS)
    const mix = (number: number): Promise<unknown> => (made % 10 === 0 ? set(number) : cache.get(addressOf(number)))
    calls = { set, mix, sum: limiter('sum'), exact: limiter('exact') }
    redis = client
    place = at
    const server = app.listen(0, '127.0.0.1')
    server.keepAliveTimeout = 0
    await once(server, 'listening')
    return (server.address() as AddressInfo).port
  },
  async run({ call, isNew, together, rounds, roundMs }) {
    const next = (): Promise<unknown> => calls[call](isNew ? HOT_KEYS + 3 * ++made + place : ++made % HOT_KEYS)
    const startMs = performance.now()
    for (let round = 1; round <= rounds; round++) {
      await Promise.all(Array.from({ length: together }, next))
      // Without a pause, our stores would send thousands of calls in one message.
      await delay(Math.max(1, startMs + round * roundMs - performance.now()))
    }
  },
  async bytes() {
    if (redis !== undefined) return Number(/used_memory:(\d+)/.exec(await redis.info('memory'))?.[1])
    setFlagsFromString('--expose-gc')
    for (const collect of Array(3).fill(runInNewContext('gc'))) await delay(100, collect())
    const { heapUsed, arrayBuffers } = process.memoryUsage()
    return heapUsed + arrayBuffers
  },
})

function addressOf(number: number): string {
  return `10.${number >> 16}.${(number >> 8) & 255}.${number & 255}`
}
