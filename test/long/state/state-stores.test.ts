import test from 'ava'
import express from 'express'
import { rateLimit } from 'express-rate-limit'
import { rateLimit as rateLimit7 } from 'express-rate-limit7'
import { Keyv } from 'keyv'
import { Keyv as Keyv6 } from 'keyv6'
import request from 'supertest'
import type { Cluster } from '../../../lib/index.js'
import { KeyvTribeline } from '../../../lib/integrations/keyv/keyv.js'
import { RateLimitStore } from '../../../lib/integrations/limiters/rate-limit.js'
import { loopbackGroup, until } from '../../helpers/loopback-cluster.js'
import { StateGroup } from '../../helpers/state-group.js'

const windowMs = 900_000

for (const [version, Class] of [
  [5, Keyv],
  [6, Keyv6 as unknown as typeof Keyv],
] as const) {
  test(`Keyv ${version}: namespaces stay apart, and a write that fails leaves no old value`, async t => {
    const join = loopbackGroup(t)
    const members = await Promise.all([join('a'), join('b')])
    const open = (cluster: Cluster, namespace: string): Keyv =>
      new Class({ store: new KeyvTribeline({ cluster, timeoutMs: 30_000 }), namespace })
    const [here, there, pages] = [open(members[0], 'users'), open(members[1], 'users'), open(members[1], 'pages')]
    const errors: string[] = []
    here.on('error', error => errors.push(error.code))
    await Promise.all([there.get('ann'), pages.set('ann', 'page')])
    await Promise.all([here.set('ann', { cart: Buffer.of(1) }, 600_000), here.set('bob', 1), here.set('short', 1, 1)])
    await until(async () => (await there.has('bob')) && !(await there.has('short')))
    t.deepEqual(await there.getMany(['ann', 'none']), [{ cart: Buffer.of(1) }, undefined])

    t.false(await here.set('ann', 'x'.repeat(2 ** 21)))
    t.deepEqual([await there.get('ann'), errors], [undefined, ['MESSAGE_TOO_LARGE']])
    const all: unknown[] = []
    for await (const entry of there.iterator!(undefined)) all.push(entry)
    t.deepEqual(all, [['bob', 1]])
    await here.clear()
    t.deepEqual([await there.get('bob'), await pages.get('ann')], [undefined, 'page'])
  })
}

test('one store refuses a second namespace of Keyv 5, and serves several of Keyv 6', async t => {
  const cluster = await loopbackGroup(t)('a')
  const store = new KeyvTribeline({ cluster })
  new Keyv({ store }).namespace = 'users'
  t.notThrows(() => new Keyv({ store, namespace: 'users' }))
  t.throws(() => new Keyv({ store, namespace: 'pages' }), { message: /of its own for each namespace/ })

  const shared = new KeyvTribeline({ cluster })
  const [users, pages] = ['users', 'pages'].map(namespace => new Keyv6({ store: shared as never, namespace }))
  await Promise.all([users!.set('key', 'ann'), pages!.set('key', 'page')])
  await users!.clear()
  t.deepEqual([await users!.get('key'), await pages!.get('key')], [undefined, 'page'])
})

for (const [version, limit] of [
  [7, rateLimit7 as unknown as typeof rateLimit],
  [8, rateLimit],
] as const) {
  test(`express-rate-limit ${version}: two servers share a limit, and a success is taken back`, async t => {
    const join = loopbackGroup(t)
    const stores = (await Promise.all([join('a'), join('b')])).map(cluster => new RateLimitStore({ cluster }))
    const apps = stores.map(store =>
      express().use(
        limit({ windowMs, limit: 2, store, keyGenerator: () => 'ann', skipSuccessfulRequests: true }),
        (req, res) => res.sendStatus(req.path === '/right' ? 200 : 401),
      ),
    )
    const statusOf = async (at: number, path: string): Promise<number> => (await request(apps[at]!).get(path)).status
    await Promise.all(stores.map(store => store.get('ann')))
    t.is(await statusOf(0, '/right'), 200)
    await until(async () => (await stores[1]!.get('ann')) === undefined)
    t.deepEqual(
      [await statusOf(1, '/wrong'), await statusOf(0, '/wrong'), await statusOf(1, '/right')],
      [401, 401, 429],
    )
  })

  test(`express-rate-limit ${version}: limiters without a prefix count apart if their numbers differ`, async t => {
    const cluster = await loopbackGroup(t)('a')
    const limiters = [{ limit: 100 }, { max: 2 }, { limit: 2, windowMs: 60_000 }, { limit: () => 2 }]
    const stores = limiters.map(() => new RateLimitStore({ cluster }))
    const errors: unknown[] = []
    const options = {
      windowMs,
      keyGenerator: () => 'ann',
      ...(version === 8 && { logger: { warn() {}, error: (error: unknown) => errors.push(error) } }),
    }
    const chain = limiters.map((more, at) => limit({ ...options, ...more, store: stores[at]! }))
    const app = express().use(...chain, (_, res) => res.sendStatus(200))
    const statuses = []
    for (let n = 0; n < 3; n++) statuses.push((await request(app).get('/')).status)
    t.deepEqual([statuses, errors], [[200, 200, 429], []])
    await stores[1]!.resetAll()
    t.deepEqual([...cluster.counters('rl:').entries()].map(([key, { count }]) => `${key} ${count}`).sort(), [
      '60000/2:ann 2',
      '900000/100:ann 3',
      '900000/varying:ann 2',
    ])
    const script = new RateLimitStore({ cluster })
    script.init({ windowMs })
    await script.resetKey('ann')
    t.deepEqual(
      Array.from(cluster.counters('rl:').entries(), ([key]) => key),
      ['60000/2:ann'],
    )
    await new RateLimitStore({ cluster }).resetKey('ann')
    t.deepEqual([...cluster.counters('rl:').entries()], [])
  })
}

test('decrement does not reject if the member that counts stalls, or this one has left', async t => {
  const group = new StateGroup()
  const [a, b] = await group.inOrder('a', 'b')
  const [store] = [a, b].map(cluster => new RateLimitStore({ cluster, exact: true }))
  const forAll = (method: 'increment' | 'decrement'): Promise<unknown> =>
    group.within(5_000, Promise.all(Array.from({ length: 20 }, (_, n) => store![method](`key${n}`))))
  await group.run(1_000)
  await forAll('increment')
  group.pause('b')
  const hits = Promise.all(Array.from({ length: 20 }, (_, n) => store!.increment(`key${n}`)))
  await t.notThrowsAsync(forAll('decrement'))
  t.deepEqual(new Set((await hits).map(({ totalHits }) => totalHits)), new Set([2]))
  await group.within(10_000, a.leave())
  await t.notThrowsAsync(forAll('decrement'))
})

test('the stores refuse a wrong option at once, although their cluster starts later', t => {
  const cluster = new Promise<Cluster>(() => {})
  for (const wrong of [{ name: 'a b' }, { maxSize: -1 }, { copies: 'some' }, { ttl: 1 }])
    t.throws(() => new KeyvTribeline({ cluster, ...wrong } as never), { code: 'INVALID_OPTION' })
  for (const wrong of [{ prefix: '' }, { maxSize: '5' }, { flushMs: -1 }, { exact: 1 }, { windowMs }])
    t.throws(() => new RateLimitStore({ cluster, ...wrong } as never), { code: 'INVALID_OPTION' })
  for (const windowMs of [0, Number.NaN, Infinity])
    t.throws(() => new RateLimitStore({ cluster }).init({ windowMs }), { message: /^Option windowMs/ })
})

test('by default, a limit of 5 admits 5 of 40 parallel attempts on four servers, in a window from the first hit', async t => {
  const group = new StateGroup()
  const members = await group.inOrder('a', 'b', 'c', 'd')
  const stores = members.map(
    (cluster, at) => new RateLimitStore({ cluster: at === 0 ? Promise.resolve(cluster) : cluster }),
  )
  for (const store of stores) store.init({ windowMs, limit: 5 })
  const passing = async (): Promise<number> => {
    const hits = Promise.all(Array.from({ length: 40 }, (_, n) => stores[n % 4]!.increment('ann')))
    return (await group.within(1_000, hits)).filter(({ totalHits }) => totalHits <= 5).length
  }
  const results = []
  for (const ms of [2_000, windowMs - 1_000, 1_000]) results.push(await group.run(ms).then(passing))
  t.deepEqual(results, [5, 0, 5])
})

test('a map and a Keyv store tell the remaining lifetime of a key, on every member', async t => {
  const group = new StateGroup()
  const [a, b] = await group.inOrder('a', 'b')
  const [here, there] = [a, b].map(cluster => Object.assign(new KeyvTribeline({ cluster }), { namespace: 'codes' }))
  const [map, copy] = [a.map('codes'), b.map('codes')]
  await group.run(1_000)
  for (const [key, ttlMs] of Object.entries({ long: 60_000, short: 5_000, endless: Infinity })) {
    map.set(key, 1, { ttlMs })
    void here!.set(key, 1, ttlMs)
  }
  await group.run(10_000)
  const seconds = (ms: number | undefined): number | undefined => ms && Math.round(ms / 1_000)
  const keys = ['long', 'short', 'endless', 'missing']
  for (const found of [
    keys.map(key => copy.remainingTtlMs(key)),
    await Promise.all(keys.map(key => there!.remainingTtlMs(key))),
  ])
    t.deepEqual(found.map(seconds), [50, undefined, Infinity, undefined])
})
