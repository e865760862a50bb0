import KeyvRedis from '@keyv/redis'
import test from 'ava'
import express from 'express'
import { rateLimit, type Store } from 'express-rate-limit'
import * as fc from 'fast-check'
import { Keyv } from 'keyv'
import { RedisStore } from 'rate-limit-redis'
import request from 'supertest'
import { KeyvTribeline } from '../../lib/integrations/keyv/keyv.js'
import { RateLimitStore } from '../../lib/integrations/limiters/rate-limit.js'
import { loopbackGroup, until } from '../helpers/loopback-cluster.js'
import { redisGroup } from './redis-group.js'

/** Our stores beside their counterparts for Redis. Each call may go to another member. */

test.serial('Keyv gives the same results as with Redis', async t => {
  const { redis } = await redisGroup(t)
  const join = loopbackGroup(t)
  const members = await Promise.all([join('a'), join('b')])
  const pairs = ['one', 'one-more'].flatMap(namespace =>
    members.map(cluster =>
      [new KeyvTribeline({ cluster, timeoutMs: 30_000 }), new KeyvRedis(`redis://127.0.0.1:${redis.port}`)].map(
        store => {
          t.teardown(() => store.disconnect())
          return new Keyv({ store, namespace, throwOnErrors: true })
        },
      ),
    ),
  ) as [Keyv, Keyv][]
  await Promise.all(pairs.flat().map(keyv => keyv.get('ready')))
  const calls: Record<string, (keyv: Keyv, key: string, value: unknown) => Promise<unknown>> = {
    set: (keyv, key, value) => keyv.set(key, value),
    setWithTtl: (keyv, key, value) => keyv.set(key, value, 600_000),
    get: (keyv, key) => keyv.get(key),
    getMany: (keyv, key) => keyv.getMany([key, 'a']),
    has: (keyv, key) => keyv.has(key),
    delete: (keyv, key) => keyv.delete(key),
    deleteMany: (keyv, key) => keyv.deleteMany([key, 'none']),
    clear: keyv => keyv.clear(),
    async iterator(keyv) {
      const found: Record<string, unknown> = {}
      for await (const [key, value] of keyv.iterator!(undefined)) found[key] = value
      return found
    },
  }
  const step = fc.tuple(
    fc.constantFrom(...pairs),
    fc.constantFrom('set', ...Object.keys(calls)),
    fc.constantFrom('a', 'b:c', 'ü'),
    fc.constantFrom<unknown>(0, '', null, { list: [1] }, Buffer.of(1)),
  )
  for (const [[ours, theirs], name, key, value] of await fc.sample(step, { numRuns: 1_000 })) {
    t.deepEqual(await calls[name]!(ours, key, value), await calls[name]!(theirs, key, value), name)
  }
  for (const keyv of pairs[0]!) await keyv.set('short', 1, 100)
  for (const keyv of pairs[1]!) await until(async () => !(await keyv.has('short')))
})

for (const exact of [false, true]) {
  test.serial(`a rate limit answers as with Redis${exact ? ', also to a burst' : ''}`, async t => {
    const { admin } = await redisGroup(t)
    const join = loopbackGroup(t)
    const members = await Promise.all([join('a'), join('b')])
    const trial = async (stores: Store[]): Promise<string[]> => {
      // No window may end during the test.
      const windowMs = [20, 21]
        .map(days => days * 86_400_000 + 7)
        .find(ms => ms - (Date.now() % ms) > 600_000) as number
      const apps = stores.map(store =>
        express().use(
          rateLimit({ windowMs, limit: 3, store, keyGenerator: ({ path }) => path }),
          (_req, res) => void res.end(),
        ),
      )
      const agreed = (): Promise<void> =>
        until(
          async () =>
            new Set(await Promise.all(stores.map(async store => (await store.get!('/ann'))?.totalHits))).size === 1,
        )
      const hit = async (at: number, path = '/ann'): Promise<string> => {
        await agreed()
        const { status, headers } = await request(apps[at % 2]!).get(path)
        await agreed()
        return `${status} ${headers['x-ratelimit-remaining']}`
      }
      const results = [await hit(0), await hit(1), await hit(0, `/${'long'.repeat(500)}`)]
      await stores[0]!.decrement('/ann')
      for (let at = 1; at < 5; at++) results.push(await hit(at))
      await stores[0]!.resetKey('/ann')
      const burst = await Promise.all(Array.from({ length: exact ? 20 : 1 }, (_, at) => hit(at + 1)))
      return [...results, ...burst.sort()]
    }
    const sendCommand = (name: string, ...rest: string[]) => admin.call(name, ...rest) as Promise<number>
    const expected = await trial(members.map(() => new RedisStore({ sendCommand })))
    t.deepEqual(expected.slice(0, 6), ['200 2', '200 1', '200 2', '200 1', '200 0', '429 0'])
    t.deepEqual(await trial(members.map(cluster => new RateLimitStore({ cluster, exact }))), expected)
  })
}
