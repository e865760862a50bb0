import { promisify } from 'node:util'
import { gunzip, gzip } from 'node:zlib'
import test from 'ava'
import Keyv5 from 'keyv'
import Keyv from 'keyv6'
import { KeyvTribeline } from '../../../lib/integrations/keyv/keyv.js'
import { blocksOf } from '../../examples/manual-blocks.js'
import { StateGroup } from '../../helpers/state-group.js'

const ROUND_TRIP_MS = 20
const network = { quality: { minDelayMs: 10, maxDelayMs: 10 }, limits: { windowBytes: 2_000_000, splitting: 0 } }
const ENTRIES = Array.from({ length: 200 }, (_, at) => ({ key: `page ${at}`, value: at }))

async function twoMembers() {
  const group = new StateGroup({ network, open: cluster => cluster.map('keyv') })
  const [a, b] = await group.inOrder('a', 'b')
  await group.run(1_000)
  const store = new KeyvTribeline({ cluster: a })
  // Otherwise each turn of the event loop for which the store waits would take until the next heartbeat.
  const tick = (): unknown => group.sim.schedule(1, 'tick', 'test', tick)
  tick()
  const inRoundTrips = <T>(count: number, call: Promise<T>): Promise<T> => group.within(count * ROUND_TRIP_MS, call)
  return { cluster: a, store, other: b.map('keyv'), inRoundTrips }
}

test('batches and the clear of a namespace take a few round trips, and have reached all members', async t => {
  const { store, other, inRoundTrips } = await twoMembers()
  const [pages, users] = ['pages', 'users'].map(namespace => new Keyv({ store, namespace })) as [Keyv, Keyv]
  t.deepEqual(await inRoundTrips(2, pages.setMany(ENTRIES)), Array(200).fill(true))
  await inRoundTrips(2, users.set('ann', 1))
  t.is(other.size, 201)
  t.deepEqual(await inRoundTrips(2, pages.deleteMany(['page 0', 'absent', 'page 1'])), [true, false, true])
  t.deepEqual(await pages.hasMany(['page 0', 'page 2']), [false, true])
  await inRoundTrips(2, pages.clear())
  t.deepEqual([...other.keys()], ['""users::ann'], 'two namespaces share the store, and their keys are those of 0.5.0')
})

test('without a namespace, clear and the iterator leave the other namespaces alone', async t => {
  for (const isShared of [true, false]) {
    const { cluster, store, other, inRoundTrips } = await twoMembers()
    const pages = new Keyv({ store })
    const tokens = new Keyv({ store: isShared ? store : new KeyvTribeline({ cluster }), namespace: 'tokens' })
    await inRoundTrips(2, Promise.all([pages.setMany(ENTRIES), tokens.set('reset:ann', 1)]))
    t.is((await Array.fromAsync(pages.iterator())).length, ENTRIES.length)
    await inRoundTrips(6, pages.clear())
    t.deepEqual([...other.keys()], ['""tokens::reset:ann'])
    t.deepEqual(await Array.fromAsync(tokens.iterator()), [['reset:ann', 1]])
    await inRoundTrips(2, tokens.clear())
    t.is(other.size, 0)
  }
})

test('Keyv 5 and a bare store list and clear their keys with two colons', async t => {
  const { cluster, store, other, inRoundTrips } = await twoMembers()
  const keyv5 = (options: object): Keyv5 => new Keyv5({ store: new KeyvTribeline({ cluster }), ...options })
  for (const cache of [store, keyv5({}), keyv5({ namespace: undefined, useKeyPrefix: false })]) {
    await inRoundTrips<unknown>(2, cache.set('fe80::1', 1))
    t.deepEqual(await Array.fromAsync(cache.iterator!(undefined)), [['fe80::1', 1]])
    await inRoundTrips(2, cache.clear())
    t.is(other.size, 0)
  }
})

test('a delete after an iteration still waits for the other members', async t => {
  const { store, other, inRoundTrips } = await twoMembers()
  const pages = new Keyv({ store, namespace: 'pages' })
  await inRoundTrips(2, pages.setMany(ENTRIES.slice(0, 3)))
  const keys: string[] = []
  for await (const [key] of pages.iterator()) keys.push(key)
  await inRoundTrips(2, pages.delete(keys[0]!))
  t.deepEqual([keys.length, other.size], [3, 2])
})

test('one value that is too large is reported, and the others of its batch are stored', async t => {
  const { store, other, inRoundTrips } = await twoMembers()
  const errors: { code: string }[] = []
  const cache = new Keyv({ store })
  cache.on('error', error => errors.push(error))
  await inRoundTrips(2, cache.setMany([{ key: 'large', value: 'x'.repeat(2_000_000) }, ...ENTRIES] as never))
  t.deepEqual([errors.map(({ code }) => code), other.size], [['MESSAGE_TOO_LARGE'], 200])
})

test('Keyv 5 gets one result from deleteMany, and runs its hooks in setMany', async t => {
  const { store, inRoundTrips } = await twoMembers()
  const cache = new Keyv5({ store })
  let hooks = 0
  cache.hooks.addHandler('preSet', () => void hooks++)
  await inRoundTrips(2, cache.setMany(ENTRIES.slice(0, 3)))
  t.deepEqual([hooks, await inRoundTrips(2, cache.deleteMany(['absent']))], [3, false])
})

const LARGE = 'x'.repeat(2_000_000)
const recipeWith = (page: string, text: string): string =>
  blocksOf('lib/docs/guides', page)
    .find(({ code }) => code.includes(text))!
    .code.replace(/^import .*/gm, '')

for (const [version, Cache] of [
  [5, Keyv5 as unknown as typeof Keyv],
  [6, Keyv],
] as const) {
  test(`Keyv ${version}: a value that is too large removes the old one, and only a direct call rejects`, async t => {
    const { store, other, inRoundTrips } = await twoMembers()
    const cache = new Cache({ store })
    await inRoundTrips(2, cache.set('page', 'old'))
    t.deepEqual([await inRoundTrips(2, cache.set('page', LARGE, 1_000)), other.size], [false, 0])
    t.deepEqual(
      await inRoundTrips(
        2,
        cache.setMany([
          { key: 'a', value: LARGE },
          { key: 'b', value: 'small' },
        ]),
      ),
      [false, true],
    )
    const codes: string[] = []
    cache.on('error', ({ code }) => codes.push(code))
    await inRoundTrips(2, cache.set('page', LARGE))
    t.deepEqual(codes, ['MESSAGE_TOO_LARGE'])
    await t.throwsAsync(inRoundTrips(2, store.set('page', LARGE, 1_000)), { code: 'MESSAGE_TOO_LARGE' })
    if (version === 5)
      await t.throwsAsync(inRoundTrips(2, Object.assign(cache, { throwOnErrors: true }).set('page', LARGE)))
  })

  test(`Keyv ${version}: the manual's compression stores a large object`, async t => {
    const group = new StateGroup({ open: cluster => cluster.map('reports') })
    const [cluster] = await group.inOrder('a')
    await group.run(1_000)
    const scope = { Keyv: Cache, KeyvTribeline, cluster, promisify, gzip, gunzip }
    const recipe = recipeWith('caches.md', 'compression').replace(/^await .*/ms, 'return reports')
    const reports: Keyv = new Function(...Object.keys(scope), recipe)(...Object.values(scope))
    let isStored: boolean | undefined
    void reports.set('year', { text: LARGE }).then(result => (isStored = result))
    while (isStored === undefined) await Promise.all([group.run(1), promisify(setImmediate)()])
    t.true(isStored && (await reports.get<{ text: string }>('year'))?.text === LARGE)
  })
}

test("the manual's cache for NestJS lists whole keys, including those that a bare store has stored", async t => {
  const group = new StateGroup()
  const [getCluster] = await group.inOrder('a')
  const scope = { Keyv: Keyv5, KeyvTribeline, getCluster, CacheModule: { register: (options: object) => options } }
  const recipe = `${recipeWith('replacing-redis.md', 'CacheModule')}\nreturn cache.stores[0]`
  const cache: Keyv5 = new Function(...Object.keys(scope), recipe)(...Object.values(scope))
  // NestJS wraps a bare store in this way.
  const earlier = new Keyv5({ store: new KeyvTribeline({ cluster: getCluster }), namespace: undefined as never })
  await group.within(2_000, Promise.all([earlier.set('user:7:orders', 1), cache.set('/products', 2)]))
  const entries = []
  for await (const entry of cache.iterator!(undefined)) entries.push(entry)
  t.deepEqual(Object.fromEntries(entries), { 'user:7:orders': 1, '/products': 2 })
})
