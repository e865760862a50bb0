import test from 'ava'
import type { Cluster, ReplicatedMap } from '../../../lib/index.js'
import { KeyvTribeline } from '../../../lib/integrations/keyv/keyv.js'
import { RateLimiterTribeline } from '../../../lib/integrations/limiters/rate-limiter-flexible.js'
import { HEADERS } from '../../../lib/storage/disk/scope-header.js'
import { SimRandom } from '../../../lib/testing/sim-random.js'
import { seeds } from '../../helpers/seed.js'
import { PersistHosts } from '../../simulation/disk/persist-hosts.js'

const YEAR = { windowMs: 366 * 86_400_000 }
const CODES = 'tribeline-tables/map=codes'
const codesOf = (cluster: Cluster): ReplicatedMap<unknown> => cluster.map('codes')
const openAll = (cluster: Cluster): Promise<unknown> =>
  Promise.all([codesOf(cluster).ready, cluster.counters('hits').ready])

function filesOf(hosts: PersistHosts, folder: string, ending: string): string[] {
  return hosts
    .folder(folder)
    .volume.files(CODES)
    .filter(file => file.endsWith(ending))
}

test('counters and maps survive a crash of all processes unless they opt out, and lifetimes keep running', async t => {
  const parts = (cluster: Cluster) =>
    [
      codesOf(cluster),
      cluster.map('cache', { persist: false }),
      cluster.counters('hits'),
      cluster.counters('Volatile', { persist: false }),
    ] as const
  const hosts = new PersistHosts(1, cluster => Promise.all(parts(cluster).map(({ ready }) => ready)))
  const [a1, a2] = await hosts.started('a1', 'a2')
  const [codes, cache, hits, volatile] = parts(a2!)
  for (const counters of [hits, volatile, a1!.counters('hits')]) counters.add('ann', 2, YEAR)
  await hosts.done(hits.set('eve', 100, { windowMs: 600_000, window: 'first-hit', exact: true }))
  cache.set('page', 1)
  await hosts.sim.run(100)
  await hosts.done(
    Promise.all([codes.setAcked('short', 1, { ttlMs: 30_000 }), codes.setAcked('long', 2, { ttlMs: 90_000 })]),
  )
  hosts.killAll()
  await hosts.sim.run(60_000)
  const after = parts((await hosts.started('a3'))[0]!)
  t.deepEqual([[...after[0]], [...after[1]]], [[['long', 2]], []])
  t.deepEqual([after[2].get('ann', YEAR).count, after[3].get('ann', YEAR).count], [4, 0])
  t.is(after[2].get('eve', { windowMs: 1, window: 'first-hit' }).count, 100)
  await hosts.sim.run(30_000)
  t.deepEqual([after[0].size, hosts.warnings], [0, []])
})

test('a deployment of the only process keeps the blocks of a limiter and the keys of Keyv, unless they opt out', async t => {
  const hosts = new PersistHosts(1)
  const serve = async (name: string, guesses: number): Promise<unknown[]> => {
    const [cluster] = (await hosts.started(name)) as [Cluster]
    const rule = { cluster, points: 3, duration: 3_600, blockDuration: 86_400 }
    const limiters = [
      new RateLimiterTribeline(rule),
      new RateLimiterTribeline({ ...rule, prefix: 'other', persist: false }),
    ]
    const caches = [{}, { name: 'tokens', persist: true }, { name: 'other', persist: false }].map(
      options => new KeyvTribeline({ cluster, ...options }),
    )
    const attempt = (limiter: RateLimiterTribeline): Promise<string> =>
      limiter.consume('ann').then(
        () => 'allowed',
        () => 'blocked',
      )
    let attempts: string[] = []
    for (let n = 0; n < guesses; n++) attempts = await hosts.done(Promise.all(limiters.map(attempt)))
    const cached = await hosts.done(Promise.all(caches.map(cache => cache.get('page'))))
    await hosts.done(Promise.all(caches.map(cache => cache.set('page', name))))
    await hosts.done(cluster.drain({ graceMs: 0 }))
    return [...attempts, ...cached]
  }
  t.deepEqual(await serve('a1', 5), ['blocked', 'blocked', undefined, undefined, undefined])
  t.deepEqual(await serve('a2', 1), ['blocked', 'allowed', 'a1', 'a1', undefined])
})

test('a name is persisted although the holder has not opened it, and one that nobody opens stays and causes a warning', async t => {
  const hosts = new PersistHosts(1, (cluster, name) => name === 'a1' || openAll(cluster))
  await hosts.started('a1')
  const [a2] = await hosts.started('a2')
  await hosts.done(codesOf(a2!).setAcked('code', 1))
  await hosts.sim.run(200_000)
  t.deepEqual([hosts.folder('a').holder, hosts.warnings], ['a1', []])
  hosts.killAll()
  await hosts.started('a1')
  await hosts.sim.run(200_000)
  t.regex(hosts.warnings.join('|'), /^a1: It has map:codes, which no process .* such as tribeline-tables.map=codes$/)
  t.deepEqual([...codesOf((await hosts.started('a2'))[0]!)], [['code', 1]])
})

test('a process that opens a stored map with persist: false warns, and the keys that it deletes do not return', async t => {
  const hosts = new PersistHosts(1)
  const run = async (name: string, persist: false | undefined): Promise<string[]> => {
    const [cluster] = (await hosts.started(name)) as [Cluster]
    const codes = cluster.map('codes', { persist })
    await hosts.done(codes.ready)
    const found = [...codes.keys()]
    await hosts.done(Promise.all([codes.deleteAcked('a1'), codes.setAcked(name, 1)]))
    await hosts.done(cluster.drain({ graceMs: 0 }))
    return found
  }
  await run('a1', undefined)
  await run('a2', false)
  t.deepEqual([await run('a3', undefined), await run('a4', undefined)], [[], ['a3']])
  t.is(hosts.warnings.length, 2)
  t.regex(hosts.warnings[0]!, /^a2: It has map:codes, but a process opens that with persist: false/)
  t.regex(hosts.warnings[1]!, /^a3: The stored keys of map:codes are set aside in tribeline-old-tables/)
})

test('files are set aside if a release that kept the map in memory has written the folder last', async t => {
  const hosts = new PersistHosts(1)
  const run = async (name: string, use: (cluster: Cluster) => Promise<unknown>): Promise<void> => {
    const [cluster] = (await hosts.started(name)) as [Cluster]
    await hosts.done(use(cluster))
    await hosts.sim.run(2_000)
    await hosts.done(cluster.drain({ graceMs: 0 }))
  }
  await run('a1', cluster => codesOf(cluster).setAcked('code', 1))
  await run('a2', async () => {})
  const { database } = hosts.folder()
  const key = `${HEADERS}all`
  // The field `stores_maps` again, with the value false.
  database.set(key, Buffer.concat([database.get(key)!, Buffer.of(0xa8, 0x4, 0)]))
  await run('a3', cluster => codesOf(cluster).ready)
  t.regex(hosts.warnings.join(), /^a3: The stored keys of map:codes are set aside/)
})

test('a delete that only its journal has reaches the other processes of the host when its writer dies', async t => {
  const hosts = new PersistHosts(1, openAll)
  const [a1, a2] = await hosts.started('a1', 'a2')
  await hosts.done(codesOf(a1!).setAcked('code', 1))
  hosts.sim.cut(['a1'], ['a2'])
  t.like(await hosts.done(codesOf(a1!).deleteAcked('code', { timeoutMs: 50 })), { outcome: 'unknown' })
  hosts.sim.crash('a1')
  await hosts.sim.runUntil(() => !codesOf(a2!).has('code'), { within: 10_000 })
  t.pass()
})

test('an old folder brings no deleted key back, and a start waits for the newer one', async t => {
  const hosts = new PersistHosts(1, async (cluster, name) => {
    // This host opens the map later than the other, although both have joined.
    if (name === 'b2') await new Promise<void>(go => hosts.sim.sim.schedule(700, 'load', 'b2', go))
    await openAll(cluster)
    atReady.set(name, [...codesOf(cluster).keys()])
  })
  const atReady = new Map<string, string[]>()
  const [a1, b1] = await hosts.started('a1', 'b1')
  for (const key of ['used', 'kept']) await hosts.done(codesOf(a1!).setAcked(key, 1))
  await hosts.sim.run(3_000)
  hosts.sim.crash('a1')
  await hosts.done(codesOf(b1!).deleteAcked('used'))
  await hosts.sim.run(30_000)
  hosts.killAll()
  await hosts.started('a2', 'b2')
  t.deepEqual([atReady.get('a2'), atReady.get('b2')], [['kept'], ['kept']])
})

test('rows that a host has only copied are in its folder when it has stopped', async t => {
  const hosts = new PersistHosts(1, openAll)
  const [a1] = await hosts.started('a1')
  await hosts.done(codesOf(a1!).setAcked('code', 1))
  const [b1] = await hosts.started('b1')
  await hosts.done(Promise.all([a1!.drain({ graceMs: 0 }), b1!.leave()]))
  hosts.killAll()
  t.true(codesOf((await hosts.started('b2'))[0]!).has('code'))
})

test('snapshots keep the files small, and replace a folder that was deleted', async t => {
  const hosts = new PersistHosts(1, openAll)
  const members = await hosts.started('a1', 'a2', 'a3')
  for (let n = 0; n < 6_000; n++) {
    codesOf(members[n % 3]!).set(`key ${n % 100}`, `${n}`.padEnd(1_000))
    if (n % 10 === 0) await hosts.sim.run(20)
  }
  await hosts.sim.run(2_000)
  const bytes = filesOf(hosts, 'a', '').reduce((sum, file) => sum + hosts.folder().volume.read(file).length, 0)
  t.true(bytes < 1_300_000, `${bytes} bytes after 6 MB of writes`)
  t.is(filesOf(hosts, 'a', '.snapshot').length, 1)
  hosts.folder().volume.remove('tribeline-tables')
  await hosts.sim.run(2_000)
  hosts.killAll()
  const codes = codesOf((await hosts.started('a4'))[0]!)
  t.deepEqual([codes.size, String(codes.get('key 99')).trim(), hosts.warnings], [100, '5999', []])
})

test('processes that crash right after their start leave a bounded number of files', async t => {
  const hosts = new PersistHosts(1, openAll)
  for (let life = 0; life < 150; life++) {
    const [a1] = await hosts.started('a1')
    await hosts.done(codesOf(a1!).setAcked(`key ${life}`, life))
    hosts.killAll()
  }
  t.true(filesOf(hosts, 'a', '').length < 70)
  t.is(codesOf((await hosts.started('a1'))[0]!).size, 150)
})

for (const damage of ['changed', 'cut off']) {
  test(`a snapshot that is ${damage} supplies its other rows, and removes none on other hosts`, async t => {
    const hosts = new PersistHosts(1, openAll)
    const [a1] = await hosts.started('a1', 'b1')
    for (let n = 0; n < 1_500; n++) {
      codesOf(a1!).set(`key ${n}`, 'x'.repeat(1_000))
      if (n % 100 === 0) await hosts.sim.run(10)
    }
    await hosts.sim.run(3_000)
    hosts.killAll()
    const [snapshot] = filesOf(hosts, 'a', '.snapshot')
    const bytes = hosts.folder().volume.read(snapshot!)
    const middle = bytes.length >> 1
    hosts
      .folder()
      .volume.write(snapshot!, damage === 'changed' ? bytes.fill(0, middle, middle + 10) : bytes.subarray(0, middle))
    const [a2] = await hosts.started('a2')
    t.true(codesOf(a2!).size > 600 && codesOf(a2!).size < 1_500, `${codesOf(a2!).size} keys`)
    t.regex(
      hosts.warnings.join(),
      /A file of map:codes is damaged.*map:codes starts without the folder of another host/,
    )
    const [b2] = await hosts.started('b2')
    await hosts.sim.run(5_000)
    t.deepEqual([codesOf(a2!).size, codesOf(b2!).size], [1_500, 1_500])
  })
}

const LAYOUTS = [['a1'], ['a1', 'a2', 'a3'], ['a1', 'a2', 'b1', 'x1']]
for (const names of LAYOUTS) {
  test(`persist with ${names}: kills and hangs undo no acknowledged write or delete, and lose only the last hits`, async t => {
    for (const seed of seeds(3)) {
      const [hosts, random] = [new PersistHosts(seed, openAll), new SimRandom(`tables ${seed}`)]
      const { sim } = hosts
      /** Each key is set once and deleted once. Undefined: the outcome of the last call is open. */
      const isSet = new Map<string, boolean | undefined>()
      const hits = { made: 0, safe: 0 }
      const request = (name: string): void => {
        const member = sim.member(name)
        const codes = codesOf(member.node!)
        const [known] = random.shuffle([...isSet].filter(([key, is]) => is === true && codes.has(key)))
        const key = known !== undefined && random.chance(0.45) ? known[0] : `key ${isSet.size}`
        const isNew = !isSet.has(key)
        isSet.set(key, undefined)
        const copies = random.pick([0, 1, 'all'] as const)
        void (isNew ? codes.setAcked(key, 'x'.repeat(2_000), { copies }) : codes.deleteAcked(key, { copies })).then(
          receipt => {
            // A client has no folder.
            const isStored = !name.startsWith('x') || receipt.applied > 0
            if (member.state !== 'dead' && isStored) isSet.set(key, isNew)
          },
        )
        member.node!.counters('hits').add('ann', 1, YEAR)
        hits.made++
        const { pauses } = incidents
        sim.sim.schedule(100, 'safe', 'test', () => {
          if (member.state === 'running' && pauses === incidents.pauses && !name.startsWith('x')) hits.safe++
        })
      }
      const incidents = { pauses: 0 }
      await hosts.started(...names)
      for (let incident = 0; incident < 8; incident++) {
        for (let waves = random.pick([1, 2, 3]); waves > 0; waves--) {
          for (let steps = random.pick([1, 5, 40]); steps > 0; steps--) {
            await sim.run(random.between(1, 200))
            for (const { name, node, state } of sim.members) if (node && state === 'running') request(name)
            await sim.run(random.between(0, 4))
          }
          incidents.pauses++
          const chance = random.pick([0.4, 0.7, 1])
          for (const name of names.filter(() => random.chance(chance))) {
            const { state } = sim.member(name)
            if (state === 'dead') sim.start(name)
            else if (random.chance(0.7)) sim.crash(name)
            else sim[state === 'paused' ? 'resume' : 'pause'](name)
          }
        }
        for (const name of names) if (sim.member(name).state === 'paused') sim.resume(name)
        await hosts.started(...names.filter(name => sim.member(name).state === 'dead'))
        await sim.runUntil(() => sim.members.every(({ node }) => node), { within: 120_000 })
        await sim.run(5_000)
        for (const name of names) {
          const wrong = [...isSet].filter(([key, is]) => is !== undefined && codesOf(sim.node(name)).has(key) !== is)
          const { count } = sim.node(name).counters('hits').get('ann', YEAR)
          const where = `seed ${seed}, incident ${incident}, ${name}`
          if (
            !t.deepEqual(wrong, [], where) ||
            !t.true(count >= hits.safe && count <= hits.made, `${where}: ${count} hits`)
          )
            return
        }
      }
      hosts.killAll()
    }
  })
}
