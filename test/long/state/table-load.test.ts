import test from 'ava'
import sinon from 'sinon'
import type { Cluster } from '../../../lib/index.js'
import { KeyvTribeline } from '../../../lib/integrations/keyv/keyv.js'
import { Rows } from '../../../lib/state/table/rows.js'
import { Intake } from '../../../lib/state/table/transfer.js'
import type { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { StateGroup } from '../../helpers/state-group.js'
import { PersistHosts } from '../../simulation/disk/persist-hosts.js'

const PAGE = 'x'.repeat(10_000)
/** A round trip takes 10 ms. */
const network = { quality: { minDelayMs: 5, maxDelayMs: 5 }, limits: { windowBytes: 2_000_000, splitting: 0 } }
const narrow = { ...network, limits: { windowBytes: 100_000, splitting: 0 } }
const cacheOf = (cluster: Cluster, persist?: boolean): KeyvTribeline => new KeyvTribeline({ cluster, persist })

function fill(cluster: Cluster, pages: number, name = 'keyv'): void {
  for (let page = 0; page < pages; page++) cluster.map(name).set(`page-${page}`, PAGE)
}

/** Pauses `b` until the tombstone of the key `gone` is forgotten. */
async function missDelete(sim: SimCluster<Cluster>, cache: KeyvTribeline, paused = 'b'): Promise<void> {
  void Promise.all([cache.set('gone', 1), cache.set('kept', 2)])
  await sim.run(2_000)
  sim.pause(paused)
  await sim.run(15_000)
  void cache.delete('gone')
  await sim.run(15_000)
}

test.serial('a hit reads as many rows after a thousand resets of its key as after one', async t => {
  const [a] = await new StateGroup().inOrder('a')
  const hits = a.counters('hits')
  const hitAndReset = (): unknown => [hits.add('eve', 1, { windowMs: 60_000 }), hits.reset('eve')]
  const readsAfter = (resets: number): number => {
    for (let done = 0; done < resets; done++) hitAndReset()
    const memory = sinon.spy(Rows.prototype, 'memory')
    hitAndReset()
    memory.restore()
    return memory.callCount
  }
  t.is(readsAfter(1), readsAfter(1_000))
})

for (const cause of ['a missed delete', 'different checksums']) {
  test.serial(`the repair of ${cause} sends no value that the member has`, async t => {
    const group = new StateGroup({ network, open: cacheOf })
    const [a, b] = await group.inOrder('a', 'b')
    fill(a, 300)
    await group.run(1_000)
    const take = sinon.spy(Intake.prototype, 'take')
    t.teardown(() => take.restore())
    const entries = a.map('keyv').stored
    if (cause === 'a missed delete') await missDelete(group, cacheOf(a))
    else entries.table.drop(entries.rowOf('page-7'), 'local')
    group.resume('b')
    await group.run(10_000)
    t.deepEqual(new Map(b.map('keyv')), new Map(a.map('keyv')))
    t.is(b.map('keyv').size, cause === 'a missed delete' ? 301 : 299)
    const bytes = take.args.reduce((sum, [{ rows }]) => sum + rows.length, 0)
    t.true(bytes > 0 && bytes < 50_000, `${bytes} bytes`)
  })
}

for (const persist of [false, true]) {
  test.serial(
    `Keyv ${persist ? 'with persist rejects' : 'misses'} while a missed delete takes too long to repair`,
    async t => {
      const hosts = new PersistHosts(1, async cluster => cacheOf(cluster, persist))
      const [a, b] = (await hosts.started('a1', 'b1')).map(cluster => cacheOf(cluster, persist))
      await missDelete(hosts.sim, a!, 'b1')
      const { finish } = Intake.prototype
      const endMs = hosts.sim.sim.now + 15_000
      const slow = sinon.stub(Intake.prototype, 'finish').callsFake(function* (this: Intake, ...all) {
        while (hosts.sim.sim.now < endMs) yield
        yield* finish.apply(this, all)
      })
      t.teardown(() => slow.restore())
      hosts.sim.resume('b1')
      const read = (key: string): Promise<unknown> => hosts.done(b!.get(key).catch(({ code }) => code))
      t.is(await read('gone'), persist ? 'INVALID_STATE' : undefined)
      await hosts.sim.run(15_000)
      t.deepEqual([await read('gone'), await read('kept')], [undefined, 2])
    },
  )
}

test('after a network partition, a Keyv read waits for the repair of a missed delete', async t => {
  const group = new StateGroup({ network, open: cacheOf })
  const [a, b] = await group.inOrder('a', 'b')
  for (let key = 0; key < 5_000; key++) a.map('keyv').set(String(key), key)
  await group.within(2_000, Promise.all([cacheOf(a).set('gone', 1), cacheOf(a).set('kept', 2)]))
  group.partition(['a'], ['b'])
  await group.run(10_000)
  void cacheOf(a).delete('gone')
  await group.run(15_000)
  group.heal()
  await group.runUntil(() => b.map('keyv').stored.hasMissedRemoval, { within: 30_000 })
  t.deepEqual(await group.within(200, Promise.all([cacheOf(b).get('gone'), cacheOf(b).get('kept')])), [undefined, 2])
})

for (const [title, maps, pages, withinMs, options] of [
  ['30 MB', 1, 3_000, 400, {}],
  ['ten maps of 5 MB', 10, 500, 600, {}],
  ['a map through a small queue', 1, 1_000, 15_000, { sender: { queueBytes: 65_536 }, network: narrow }],
] as const) {
  test(`a new member copies ${title} within ${withinMs} ms`, async t => {
    const group = new StateGroup({ network, ...options })
    const names = Array.from({ length: maps }, (_, at) => `map${at}`)
    const [a] = await group.inOrder('a')
    for (const name of names) fill(a, pages, name)
    const [b] = await group.inOrder('b')
    await group.within(withinMs, Promise.all(names.map(name => b.map(name).ready)))
    for (const name of names) t.is(b.map(name).size, pages)
  })
}

test('a drain lets a running copy finish, although another member has the map', async t => {
  const group = new StateGroup({ network: narrow })
  const [writer, a, b, c] = await group.inOrder('writer', 'a', 'b', 'c')
  fill(writer, 1_000)
  await group.within(30_000, Promise.all([a, b].map(one => one.map('keyv').ready)))
  await group.within(10_000, writer.leave())
  const copy = c.map('keyv')
  await group.runUntil(() => copy.size > 0, { within: 1_000 })
  const { repair, peers } = a.map('keyv').stored.shared
  const donor = peers.all().some(peer => repair.isDonatingTo(peer)) ? a : b
  await group.within(5_000, donor.drain({ graceMs: 0 }))
  t.deepEqual([copy.size, copy.stored.shared.repair.counts.pulls], [1_000, 1])
})

test('a Keyv delete beats an earlier set that is on its way, and no later one', async t => {
  const group = new StateGroup({ network })
  const caches = (await group.inOrder('a', 'b')).map(cluster => cacheOf(cluster))
  const [a, b] = caches as [KeyvTribeline, KeyvTribeline]
  const read = (key: string): Promise<unknown[]> => group.within(100, Promise.all(caches.map(cache => cache.get(key))))
  await group.within(1_000, a.set('known', 0))
  await group.run(2_000)
  for (const key of ['new', 'known']) {
    void a.set(key, 1)
    await group.run(3)
    t.is(await group.within(100, b.delete(key)), key === 'known')
    t.deepEqual(await read(key), [undefined, undefined])
    await group.within(100, a.set(key, 2))
    t.deepEqual(await read(key), [2, 2])
  }
})

test('the tombstones of absent keys stay within the memory limit, and evict no value', async t => {
  const group = new StateGroup({ heapMiB: 128 })
  const [a] = await group.inOrder('a')
  const cache = cacheOf(a)
  await group.within(1_000, cache.set('kept', 1))
  await group.within(1_000, Promise.all(Array.from({ length: 3_000 }, (_, at) => cache.delete(PAGE + at))))
  t.true(a.map('keyv').stored.bytes <= 8 * 2 ** 20)
  t.is(await cache.get('kept'), 1)
})

test.serial('Keyv warns once of entries that are too large, and they harm no other write', async t => {
  const group = new StateGroup({ open: cacheOf })
  const [a, b] = await group.inOrder('a', 'b')
  await group.within(1_000, b.map('keyv').ready)
  const emitWarning = sinon.stub(process, 'emitWarning')
  t.teardown(() => emitWarning.restore())
  const [cache, large] = [cacheOf(a), PAGE.repeat(200)]
  const results = await group.within(
    1_000,
    Promise.allSettled([cache.set('a', large), cache.set(large, 1), cache.set('b', 1)]),
  )
  t.deepEqual(
    results.map(({ status }) => status),
    ['rejected', 'rejected', 'fulfilled'],
  )
  t.is(emitWarning.args.filter(([text]) => String(text).includes('has not cached')).length, 1)
  t.deepEqual([b.map('keyv').size, b.map('keyv').stored.shared.drops.unreadable], [1, 0])
})

test('a write without a receipt causes no warning at exit once another member has it', async t => {
  const group = new StateGroup({ open: cluster => cluster.map('flags') })
  const [a] = await group.inOrder('a', 'b', 'c')
  await group.run(10_250)
  a.map('flags').set('sale', true)
  t.true(a.hasUnconfirmedWrites)
  await group.runUntil(() => !a.hasUnconfirmedWrites, { within: 1_100 })
})

test('a map that is opened again pulls under new ids, so it takes no chunk for the closed copy', async t => {
  const group = new StateGroup({ network })
  const [a, b] = await group.inOrder('a', 'b')
  fill(a, 3)
  await group.run(1_000)
  const pullId = async (): Promise<number> => {
    const map = b.map('keyv')
    const take = sinon.spy(map.stored.shared.repair, 'take')
    await group.within(1_000, map.ready)
    map.close()
    return take.firstCall.args[1]
  }
  t.not(await pullId(), await pullId())
})
