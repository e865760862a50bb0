import test from 'ava'
import express from 'express'
import { rateLimit } from 'express-rate-limit'
import { rateLimit as rateLimit7 } from 'express-rate-limit7'
import { Keyv } from 'keyv'
import { Keyv as Keyv6 } from 'keyv6'
import request from 'supertest'
import type { Cluster } from '../../../lib/index.js'
import { KeyvTribeline } from '../../../lib/state/keyv.js'
import { RateLimitStore } from '../../../lib/state/rate-limit.js'
import { loopbackGroup, until } from '../../helpers/loopback-cluster.js'
import { StateGroup } from '../../helpers/state-group.js'

/** No window may end during a test. */
const windowMs = [20, 21].map(days => days * 86_400_000 + 7).find(ms => ms - (Date.now() % ms) > 600_000) as number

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
    const stores = (await Promise.all([join('a'), join('b')])).map(
      cluster => new RateLimitStore({ cluster, exact: true }),
    )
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
