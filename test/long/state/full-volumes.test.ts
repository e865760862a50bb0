import test from 'ava'
import type { Cluster } from '../../../lib/index.js'
import { KeyvTribeline } from '../../../lib/integrations/keyv/keyv.js'
import { SimRandom } from '../../../lib/testing/sim-random.js'
import { costly } from '../../helpers/costly.js'
import { seeds } from '../../helpers/seed.js'
import { PersistHosts } from '../../simulation/disk/persist-hosts.js'

const MIB = 2 ** 20
const VALUE_BYTES = 50_000

/** Hosts with small volumes, whose processes have a cache, a store for tokens and a plain map. */
class SmallHosts extends PersistHosts {
  constructor(seed = 1, sizeBytes = 20 * MIB) {
    super(seed, cluster => {
      new KeyvTribeline({ cluster, name: 'cache' })
      new KeyvTribeline({ cluster, name: 'tokens', persist: true })
      return Promise.all(['cache', 'tokens', 'plain'].map(name => cluster.map(name).ready))
    })
    for (const id of 'ab') this.folder(id).volume.sizeBytes = sizeBytes
  }

  store(name: string, store: 'cache' | 'tokens'): KeyvTribeline {
    return new KeyvTribeline({ cluster: this.sim.node(name), name: store, persist: store === 'tokens' || undefined })
  }

  /** Returns `set`, or the code of the error. */
  set(name: string, store: 'cache' | 'tokens', key: string, value: unknown = 'x'.repeat(VALUE_BYTES)): Promise<string> {
    return this.done(this.store(name, store).set(key, value)).then(
      () => 'set',
      ({ code }) => code,
    )
  }

  get(name: string, store: 'cache' | 'tokens', key: string): Promise<unknown> {
    return this.done(this.store(name, store).get(key))
  }

  /** Sets values of 50 KB at 4 MB a second, under so many keys in turn. */
  async write(name: string, store: 'cache' | 'tokens', count: number, keys = count): Promise<Set<string>> {
    const outcomes = new Set<string>()
    for (let n = 0; n < count; n++) {
      outcomes.add(await this.set(name, store, `key ${n % keys}`))
      await this.sim.run(12)
    }
    return outcomes
  }

  /** Another program takes all of a volume but this. */
  leave(id: string, bytes: number): void {
    const { volume } = this.folder(id)
    volume.foreignBytes += volume.leftBytes - bytes
  }

  storedBytes(map: string): number {
    const { volume } = this.folder()
    const files = volume.files(`tribeline-tables/map=${map}`).filter(file => !file.endsWith('used'))
    return files.reduce((sum, file) => sum + volume.read(file).length, 0)
  }

  async restart(how: 'drain' | 'crash', ...names: string[]): Promise<void> {
    await this.stop(how)
    await this.started(...names)
  }

  async stop(how: 'drain' | 'crash'): Promise<void> {
    const running = this.sim.members.flatMap(({ node, state }) => (node && state === 'running' ? node : []))
    if (how === 'drain') await this.done(Promise.all(running.map(node => node.drain({ graceMs: 0 }))))
    this.killAll()
  }
}

for (const part of ['cache', 'tokens', 'plain'] as const) {
  test(`the keys of ${part} leave the sessions their room, and an operator sees that they are not stored`, async t => {
    const hosts = new SmallHosts()
    const [a1] = (await hosts.started('a1')) as [Cluster]
    let leastBytes = Infinity
    for (let n = 0; n < 600; n++) {
      if (part === 'plain') a1.map(part).set(`key ${n}`, 'x'.repeat(VALUE_BYTES))
      else await hosts.set('a1', part, `key ${n}`)
      await hosts.sim.run(n % 50 === 0 ? 1_000 : 1)
      leastBytes = Math.min(leastBytes, hosts.folder().volume.leftBytes)
    }
    t.true(leastBytes > 3.5 * MIB, `${leastBytes} bytes`)
    t.regex(a1.stats().disk?.problem ?? '', /nearly full/)
    const id = await hosts.logIn('a1')
    await hosts.restart('drain', 'a2')
    t.is(hosts.states('a2', [id]), 'current')
  })
}

const SHORTAGES: Record<string, (hosts: SmallHosts) => unknown> = {
  'is nearly full': hosts => hosts.leave('a', MIB),
  'is full': hosts => hosts.leave('a', 0),
  'has reached its quota': hosts => (hosts.folder().volume.room = { bytes: 0, error: 'EDQUOT' }),
}
function makeRoom(hosts: SmallHosts): void {
  Object.assign(hosts.folder().volume, { foreignBytes: 0, room: undefined })
}

for (const [shortage, begin] of Object.entries(SHORTAGES)) {
  for (const [writer, names] of [
    ['a1', ['a1']],
    ['a2', ['a1', 'a2']],
    ['x1', ['a1', 'x1']],
    ['m1', ['a1', 'm1']],
  ] as const) {
    test(`if the volume ${shortage}, no value returns that ${writer} of ${names} has replaced in a cache`, async t => {
      for (const how of ['drain', 'crash'] as const) {
        const hosts = new SmallHosts()
        for (const name of names) await hosts.started(name)
        await hosts.set(writer, 'cache', 'page', 'old')
        await hosts.sim.run(3_000)
        begin(hosts)
        t.is(await hosts.set(writer, 'cache', 'page', 'new'), 'set')
        t.is(await hosts.get('a1', 'cache', 'page'), 'new')
        await hosts.stop(how)
        makeRoom(hosts)
        await hosts.started('a3')
        t.not(await hosts.get('a3', 'cache', 'page'), 'old', how)
      }
    })

    test(`if the volume ${shortage}, a store with persist: true rejects sets of ${writer} of ${names}, but not its deletes`, async t => {
      const hosts = new SmallHosts()
      hosts.folder().reserveBytes = 200_000
      for (const name of names) await hosts.started(name)
      for (const key of ['used', 'kept']) await hosts.set(writer, 'tokens', key, 'old')
      await hosts.sim.run(3_000)
      begin(hosts)
      await hosts.sim.run(2_000)
      // Only a write shows a quota.
      const first = await hosts.set(writer, 'tokens', 'first')
      if (writer.startsWith('a') || !shortage.includes('quota')) t.is(first, 'STORE_FULL')
      await hosts.sim.run(10_000)
      t.is(await hosts.set(writer, 'tokens', 'kept', 'new'), 'STORE_FULL')
      t.true(await hosts.done(hosts.store(writer, 'tokens').delete('used')))
      t.is(await hosts.get('a1', 'tokens', 'kept'), 'old')
      if (writer !== 'm1')
        t.not(
          (await hosts.done(hosts.sim.node(writer).map('plain').setAcked('key', 'x'.repeat(VALUE_BYTES)))).outcome,
          'met',
        )
      hosts.killAll()
      makeRoom(hosts)
      await hosts.started('a3')
      t.deepEqual(
        [await hosts.get('a3', 'tokens', 'used'), await hosts.get('a3', 'tokens', 'kept')],
        [undefined, 'old'],
      )
    })
  }

  test(`after the volume ${shortage}, all keys are stored again once there is room`, async t => {
    const hosts = new SmallHosts()
    const [a1] = (await hosts.started('a1', 'a2', 'a3')) as [Cluster]
    await hosts.write('a1', 'cache', 40)
    begin(hosts)
    await hosts.sim.run(2_000)
    for (const name of ['a1', 'a2', 'a3']) await hosts.set(name, 'cache', name, 1)
    t.is(await hosts.set('a2', 'tokens', 'token', 1), 'STORE_FULL')
    t.is((await hosts.done(a1.map('plain').setAcked('key', 1))).outcome === 'unknown', hosts.storedBytes('plain') === 0)
    await hosts.sim.run(3_000)
    t.is(hosts.storedBytes('cache'), 0)
    makeRoom(hosts)
    await hosts.sim.run(15_000)
    t.is(await hosts.set('a2', 'tokens', 'token', 2), 'set')
    await hosts.restart('crash', 'a4')
    t.deepEqual(
      ['cache', 'tokens', 'plain'].map(name => hosts.sim.node('a4').map(name).size),
      [43, 1, 1],
    )
  })
}

test('a store with persist: true accepts sets while one host has room, or none has a folder', async t => {
  const hosts = new SmallHosts()
  const names = ['a1', 'b1', 'm1', 'x1']
  await hosts.started(...names)
  const outcomes = async (): Promise<string[]> => {
    await hosts.sim.run(3_000)
    const all = new Set<string>()
    for (const name of names)
      if (hosts.sim.member(name).state === 'running') all.add(await hosts.set(name, 'tokens', name, 1))
    return [...all]
  }
  hosts.leave('a', MIB)
  t.deepEqual(await outcomes(), ['set'])
  hosts.leave('b', MIB)
  t.deepEqual(await outcomes(), ['STORE_FULL'])
  makeRoom(hosts)
  t.deepEqual(await outcomes(), ['set'])
  hosts.sim.crash('a1')
  t.deepEqual(await outcomes(), ['STORE_FULL'])
  hosts.sim.crash('b1')
  t.deepEqual(await outcomes(), ['set'])
})

test('each set that resolves while two volumes fill up quickly survives a restart', async t => {
  const hosts = new SmallHosts()
  await hosts.started('a1', 'b1')
  for (const id of 'ab') hosts.leave(id, 6 * MIB)
  await hosts.sim.run(2_000)
  let count = 0
  while ((await hosts.set(count % 2 ? 'a1' : 'b1', 'tokens', `key ${count}`, 'x'.repeat(200_000))) === 'set') count++
  await hosts.restart('crash', 'a2', 'b2')
  t.true(count > 0 && hosts.sim.node('a2').map('tokens').size >= count)
})

test('a cache that fills the volume does not make a store with persist: true reject', async t => {
  const hosts = new SmallHosts()
  await hosts.started('a1')
  const outcomes = new Set<string>()
  for (let n = 0; n < 600; n++) {
    outcomes.add(await hosts.set('a1', 'cache', `key ${n % 160}`))
    outcomes.add(await hosts.set('a1', 'tokens', `key ${n}`, 'x'.repeat(5_000)))
    await hosts.sim.run(20)
  }
  await hosts.restart('crash', 'a2')
  t.deepEqual([[...outcomes], hosts.sim.node('a2').map('tokens').size], [['set'], 600])
})

test('a store with persist: true that has filled the volume takes sets again when its keys have expired', async t => {
  const hosts = new SmallHosts()
  await hosts.started('a1')
  // Their snapshot must borrow some of the room of the sessions.
  await hosts.write('a1', 'tokens', 40)
  const set = (key: string) => hosts.done(hosts.store('a1', 'tokens').set(key, 'x'.repeat(VALUE_BYTES), 60_000))
  await t.throwsAsync(
    async () => {
      for (let n = 0; n < 500; n++) await set(`short ${n}`)
    },
    { code: 'STORE_FULL', message: /volume/ },
  )
  await hosts.sim.run(80_000)
  await t.notThrowsAsync(set('key'))
})

costly('replacing the values of a large cache writes less than three times their size', async t => {
  const hosts = new SmallHosts(1, 400 * MIB)
  await hosts.started('a1')
  const { volume } = hosts.folder()
  await hosts.write('a1', 'cache', 1_600)
  for (const count of [480, 3_200]) {
    volume.writtenBytes = 0
    await hosts.write('a1', 'cache', count, 1_600)
    t.true(volume.writtenBytes < 2.5 * count * VALUE_BYTES, `${volume.writtenBytes / (count * VALUE_BYTES)} times`)
  }
  await hosts.restart('crash', 'a2')
  t.deepEqual([hosts.sim.node('a2').map('cache').size, hosts.warnings], [1_600, []])
})

test('large journals stop no write while a new process reads them, or after the map was cleared', async t => {
  const hosts = new SmallHosts()
  hosts.folder().journalBytesMax = 200_000
  await hosts.started('a1', 'b1')
  await hosts.write('a1', 'tokens', 1).then(() => hosts.sim.run(2_000))
  await hosts.write('a1', 'tokens', 80)
  hosts.sim.crash('a1')
  hosts.sim.start('a2')
  for (let n = 0; hosts.sim.member('a2').node === undefined; n++)
    await hosts.set('b1', 'tokens', `new ${n}`, 1).then(() => hosts.sim.run(1))
  hosts.sim.node('a2').map('tokens').clear()
  await hosts.write('a2', 'tokens', 2)
  t.deepEqual(hosts.warnings, [])
})

test('a burst of overwrites never leaves a store without room for its snapshot, even if that is interrupted', async t => {
  const hosts = new SmallHosts(1, 40 * MIB)
  const { volume } = hosts.folder()
  await hosts.started('a1')
  for (let n = 0; n < 700; n++) await hosts.set('a1', 'tokens', `key ${n % 200}`)
  const isUnfinished = (file: string): boolean => file.endsWith('.unfinished') && volume.read(file).length > 8 * MIB
  volume.syncMs = 1_000
  await hosts.sim.runUntil(() => volume.files('tribeline-tables/map=tokens').some(isUnfinished), { within: 10_000 })
  await hosts.restart('crash', 'a2')
  await hosts.sim.run(10_000)
  t.deepEqual([await hosts.set('a2', 'tokens', 'key 0'), hosts.storedBytes('tokens') < 11 * MIB], ['set', true])
})

costly('with little room and a slow disk, snapshots follow each other closely, so that no set is rejected', async t => {
  const hosts = new SmallHosts(1, 100 * MIB)
  hosts.folder().volume.syncMs = 500
  await hosts.started('a1')
  t.deepEqual([...(await hosts.write('a1', 'tokens', 1_800, 600))], ['set'])
})

costly('with little room, snapshots come earlier, so that the keys stay stored', async t => {
  const hosts = new SmallHosts(1, 100 * MIB)
  await hosts.started('a1')
  t.deepEqual([...(await hosts.write('a1', 'tokens', 2_400, 600))], ['set'])
  t.deepEqual(hosts.warnings, [])
})

test('while the room on the volumes comes and goes, a restart brings no replaced value back', async t => {
  for (const seed of seeds(8)) {
    const [hosts, random] = [new SmallHosts(seed, 8 * MIB), new SimRandom(`room ${seed}`)]
    const names = random.pick([['a1'], ['a1', 'a2', 'a3'], ['a1', 'a2', 'b1']])
    const latest = new Map<string, number>()
    await hosts.started(...names)
    for (let step = 0; step < 400; step++) {
      const [store, key] = [random.pick(['cache', 'tokens'] as const), `key ${random.between(0, 9)}`]
      if ((await hosts.set(random.pick(names), store, key, [step, 'x'.repeat(20_000)])) === 'set')
        latest.set(`${store}/${key}`, step)
      await hosts.sim.run(random.pick([0, 0, 10, 100, 700]))
      if (random.chance(0.05))
        hosts.folder(random.pick(names)[0]).volume.foreignBytes = random.pick([0, 0, 3, 4, 5, 5.5]) * MIB
      if (!random.chance(0.02)) continue
      await hosts.restart(random.pick(['drain', 'crash'] as const), ...names)
      await hosts.sim.run(1_000)
      for (const [path, wanted] of latest) {
        const [store, key] = path.split('/') as ['cache' | 'tokens', string]
        const [found] = ((await hosts.get('a1', store, key)) ?? [store === 'cache' ? wanted : -1]) as [number]
        if (!t.true(found >= wanted, `seed ${seed}, step ${step}: ${path} is from step ${found}, not ${wanted}`)) return
      }
    }
    hosts.killAll()
  }
})
