import { ThrottlerStorageRedisService } from '@nest-lab/throttler-storage-redis'
import test, { type ExecutionContext } from 'ava'
import * as fc from 'fast-check'
import { RateLimiterRedis, RateLimiterRes, type RateLimiterStoreAbstract } from 'rate-limiter-flexible'
import { ThrottlerStorageTribeline } from '../../lib/integrations/limiters/nestjs-throttler.js'
import { RateLimiterTribeline } from '../../lib/integrations/limiters/rate-limiter-flexible.js'
import { loopbackGroup, until } from '../helpers/loopback-cluster.js'
import { nestServer } from '../helpers/nest-server.js'
import { SEED } from '../helpers/seed.js'
import { redisGroup } from './redis-group.js'

/** In seconds. Times are compared in whole hours, so the speed of the host does not matter. */
const HOUR = 3_600

/** Three members that agree on who counts a key: a cluster, a promise, and a function as `sharedCluster` returns. */
async function members(t: ExecutionContext, name: string) {
  const join = loopbackGroup(t)
  const all = await Promise.all([join('a'), join('b'), join('c')])
  const entries = all.map(member => member.counters(name).stored)
  await until(() =>
    entries.every((one, at) => all.every(({ channel }, n) => n === at || one.isCopiedBy(channel.local.id))),
  )
  return [all[0], Promise.resolve(all[1]), async () => all[2]]
}

async function outcome(call: Promise<unknown>): Promise<string> {
  const [verdict, result] = await call.then(
    value => ['allowed', value],
    error => ['refused', error],
  )
  if (!(result instanceof RateLimiterRes)) return `${verdict} ${result}`
  const { consumedPoints, remainingPoints, isFirstInDuration, msBeforeNext: ms } = result
  return [
    verdict,
    consumedPoints,
    remainingPoints,
    isFirstInDuration,
    ms < 0 ? ms : Math.round(ms / 1_000 / HOUR),
  ].join()
}

test.serial('rate-limiter-flexible gives the same results as with Redis, also to a burst', async t => {
  const { admin } = await redisGroup(t)
  const clusters = await members(t, 'rlflx')
  const calls: Record<string, (limiter: RateLimiterStoreAbstract, key: string, n: number) => Promise<unknown>> = {
    consume: (limiter, key, n) => limiter.consume(key, n),
    penalty: (limiter, key, n) => limiter.penalty(key, n),
    reward: (limiter, key, n) => limiter.reward(key, n),
    get: (limiter, key) => limiter.get(key),
    delete: (limiter, key) => limiter.delete(key),
    // Not for ever: Redis gives such a key an end at its next hit, and we do not.
    set: (limiter, key, n) => limiter.set(key, n, (n + 1) * limiter.duration),
    block: (limiter, key, n) => limiter.block(key, (n + 1) * HOUR),
  }
  const step = fc.tuple(
    fc.nat(2),
    fc.constantFrom('consume', ...Object.keys(calls)),
    fc.constantFrom('a', 'b ü', 'long'.repeat(500)),
    fc.nat(3),
  )
  const settings = [{}, { blockDuration: HOUR }, { blockDuration: 200_000 * HOUR, blockOnConsumed: 5 }, { duration: 0 }]
  for (const [index, setting] of settings.entries()) {
    const options = { points: 3, duration: 2 * HOUR, keyPrefix: `limit ${index}`, ...setting }
    const theirs = new RateLimiterRedis({ ...options, storeClient: admin })
    const ours = clusters.map(cluster => new RateLimiterTribeline({ ...options, cluster }))
    for (const [at, name, key, n] of await fc.sample(step, { numRuns: 150, seed: SEED + index }))
      t.is(await outcome(calls[name]!(ours[at]!, key, n)), await outcome(calls[name]!(theirs, key, n)), name)
    for (const limiters of [ours, [theirs, theirs, theirs]]) {
      const burst = await Promise.allSettled(Array.from({ length: 30 }, (_, at) => limiters[at % 3]!.consume('burst')))
      t.is(burst.filter(({ status }) => status === 'fulfilled').length, 3)
    }
  }
})

test.serial('the throttler of NestJS responds and blocks as with Redis', async t => {
  const { redis } = await redisGroup(t)
  const clusters = await members(t, 'throttler')
  for (const stores of [
    clusters.map(() => new ThrottlerStorageRedisService(`redis://127.0.0.1:${redis.port}`)),
    clusters.map(cluster => new ThrottlerStorageTribeline({ cluster })),
  ]) {
    const urls = await Promise.all(stores.map(store => nestServer(t, store)))
    const burst = Array.from({ length: 20 }, async (_, at) => {
      const { status, headers } = await fetch(urls[at % 3]!)
      const seconds = Number(headers.get('retry-after') ?? headers.get('x-ratelimit-reset'))
      return `${status} ${headers.get('x-ratelimit-remaining')} ${Math.round(seconds / HOUR)}`
    })
    t.deepEqual((await Promise.all(burst)).sort(), [
      ...[0, 1, 2, 3, 4].map(left => `200 ${left} 1`),
      ...Array(15).fill('429 null 3'),
    ])
    const hit = (at: number, limit: number, name = 'short') =>
      stores[at]!.increment('ann', 50, limit, HOUR * 1_000, name)
    t.deepEqual(await hit(0, 0), { totalHits: 1, timeToExpire: 1, isBlocked: true, timeToBlockExpire: HOUR })
    await until(async () => (await hit(1, 999)).totalHits === 1)
    t.true((await hit(2, 999)).isBlocked, 'a block outlasts its window')
    t.false((await hit(2, 999, 'other')).isBlocked)
  }
})
