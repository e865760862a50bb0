import test from 'ava'
import Keyv5 from 'keyv'
import Keyv from 'keyv6'
import { KeyvTribeline } from '../../../lib/state/keyv.js'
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
  return { store, other: b.map('keyv'), inRoundTrips }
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

test('a delete after an iteration still waits for the other members', async t => {
  const { store, other, inRoundTrips } = await twoMembers()
  const pages = new Keyv({ store, namespace: 'pages' })
  await inRoundTrips(2, pages.setMany(ENTRIES.slice(0, 3)))
  const keys: string[] = []
  for await (const [key] of pages.iterator()) keys.push(key)
  await inRoundTrips(2, pages.delete(keys[0]!))
  t.deepEqual([keys.length, other.size], [3, 2])
})

test('one value that is too large fails its batch, but the others are stored', async t => {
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
