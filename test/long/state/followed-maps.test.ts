import test from 'ava'
import type { Cluster, MapOptions, ReplicatedMap } from '../../../lib/index.js'
import { KeyvTribeline } from '../../../lib/integrations/keyv/keyv.js'
import { SimRandom } from '../../../lib/testing/sim-random.js'
import { seeds } from '../../helpers/seed.js'
import { PersistHosts } from '../../simulation/disk/persist-hosts.js'

/** Hosts whose applications open a map only while they use it. */
class Rooms extends PersistHosts {
  async open(name: string, options?: MapOptions): Promise<ReplicatedMap<unknown>> {
    const room = this.sim.node(name).map('room', options)
    await this.done(room.ready)
    return room
  }

  /** Gives the folders of these processes the keys `used` and `kept`, and closes the map. */
  async fill(...names: string[]): Promise<void> {
    const rooms = await Promise.all(names.map(name => this.sim.node(name).map('room')))
    await this.done(Promise.all(rooms.map(({ ready }) => ready)))
    for (const key of ['used', 'kept']) await this.done(rooms[0]!.setAcked(key, 1, { copies: 'all' }))
    await this.sim.run(3_000)
    for (const room of rooms) room.close()
    await this.sim.run(3_000)
  }

  /** Opens the map, deletes the key `used`, and closes it again. */
  async use(name: string): Promise<void> {
    const room = await this.open(name)
    await this.done(room.deleteAcked('used', { copies: 'all' }))
    room.close()
    // Longer than a tombstone lasts.
    await this.sim.run(15_000)
  }

  async keys(name: string): Promise<string[]> {
    return [...(await this.open(name)).keys()].sort()
  }

  /** The processes besides this one that have a copy in memory. */
  copiesBeside(name: string): string[] {
    const { hosts } = this.sim.node(name).map('room').stored.shared.peers
    return this.sim.members.flatMap(({ name, node }) => (node && hosts.has(node.channel.local.id) ? name : []))
  }
}

for (const [deleter, who] of Object.entries({ b1: 'another host', x1: 'a client', m1: 'a member without a folder' })) {
  test(`a key that ${who} has deleted does not return when a map is opened again`, async t => {
    const hosts = new Rooms(1)
    await hosts.started('a1', 'b1', 'x1', 'm1')
    await hosts.fill('a1', 'b1')
    await hosts.use(deleter)
    hosts.sim.crash(deleter)
    t.deepEqual(await hosts.keys('a1'), ['kept'])
  })
}

test('a host that was down during a delete gets it from the files of a host that has closed the map', async t => {
  const hosts = new Rooms(1)
  await hosts.started('a1', 'b1')
  await hosts.fill('a1', 'b1')
  hosts.sim.crash('a1')
  await hosts.use('b1')
  await hosts.started('a2')
  t.deepEqual(await hosts.keys('a2'), ['kept'])
})

const INCIDENTS: Record<string, (hosts: Rooms) => Promise<unknown>> = {
  'has closed it': async hosts => (await hosts.open('a2')).close(),
  'has restarted': hosts => hosts.started('a3').then(() => ['a1', 'a2'].map(name => hosts.sim.crash(name))),
  'has started anew': async hosts => {
    for (const name of ['a1', 'a2']) hosts.sim.crash(name)
    await hosts.started('a3')
  },
  'has lost the process that followed it': async hosts => hosts.sim.crash('a1'),
  'has lost the process that used it': hosts =>
    hosts
      .open('a2')
      .then(() => hosts.sim.run(3_000))
      .then(() => hosts.sim.crash('a2')),
}
for (const [incident, happen] of Object.entries(INCIDENTS)) {
  test(`a host that ${incident} follows a map that is open elsewhere`, async t => {
    for (const seed of seeds(3)) {
      const hosts = new Rooms(seed)
      await hosts.started('a1')
      await hosts.started('a2', 'b1')
      await hosts.fill('a1', 'b1')
      const room = await hosts.open('b1')
      await happen(hosts)
      await hosts.sim.run(5_000)
      await hosts.done(room.deleteAcked('used', { copies: 'all' }))
      hosts.killAll()
      await hosts.started('a4')
      t.deepEqual(await hosts.keys('a4'), ['kept'], `seed ${seed}`)
    }
  })
}

test('a host follows with one copy, and only while it has files, none of its processes uses the map, and a member does', async t => {
  const hosts = new Rooms(1)
  await hosts.started('a1')
  await hosts.started('a2', 'a3', 'b1', 'c1', 'x1')
  await hosts.fill('a2', 'b1')
  const copies = async (): Promise<string[]> => hosts.sim.run(3_000).then(() => hosts.copiesBeside('b1'))
  const room = await hosts.open('b1')
  t.deepEqual([hosts.copiesBeside('b1'), await copies()], [['a1'], ['a1']])
  const others = [await hosts.open('a2'), await hosts.open('a3')]
  t.deepEqual(await copies(), ['a2', 'a3'])
  for (const other of others) other.close()
  t.is((await copies()).length, 1)
  room.close()
  await hosts.sim.run(3_000)
  const inMemory = await hosts.open('x1', { persist: false })
  t.deepEqual([inMemory.size, hosts.copiesBeside('x1'), hosts.warnings], [0, [], []])
})

test('files supply no keys after a server of another host has used the map with persist: false', async t => {
  const hosts = new Rooms(1)
  await hosts.started('a1', 'b1')
  await hosts.fill('a1', 'b1')
  ;(await hosts.open('a1', { persist: false })).close()
  t.deepEqual(await hosts.keys('a1'), [])
  t.regex(hosts.warnings.join(), /b1: It has map:room, but a process opens that with persist: false/)
})

test('short uses of a map do not make its follower write snapshots', async t => {
  const hosts = new Rooms(1)
  await hosts.started('a1', 'b1')
  await hosts.fill('a1', 'b1')
  const snapshots = (): string[] =>
    hosts
      .folder('b')
      .volume.files('tribeline-tables/map=room')
      .filter(file => file.endsWith('.snapshot'))
  const before = snapshots()
  for (const openMs of [0, 2_000, 0, 2_000]) {
    const room = await hosts.open('a1')
    await hosts.sim.run(openMs)
    room.close()
    await hosts.sim.run(3_000)
  }
  t.deepEqual(snapshots(), before)
})

test('an opening map waits for a large copy on another host, which the application opens or closes meanwhile', async t => {
  for (const change of ['opens', 'closes'] as const) {
    const hosts = new Rooms(1)
    await hosts.started('a1', 'b1')
    await hosts.fill('a1', 'b1')
    hosts.sim.crash('a1')
    await hosts.use('b1')
    // Without a snapshot that names the other folder, nothing else makes the first host wait.
    const { volume } = hosts.folder('a')
    for (const file of volume.files('tribeline-tables/map=room')) if (file.endsWith('.snapshot')) volume.remove(file)
    volume.write('tribeline-tables/map=room/used', Buffer.from('1'))
    const [a2] = await hosts.started('a2')
    const other = change === 'closes' ? await hosts.open('b1') : undefined
    const room = a2!.map('room')
    let keys: string[] | undefined
    void room.ready.then(() => (keys = [...room.keys()]))
    await hosts.sim.runUntil(() => room.stored.shared.peers.hosts.size > 0, { within: 5_000 })
    if (other === undefined) hosts.sim.node('b1').map('room')
    else other.close()
    await hosts.done(room.ready)
    t.deepEqual(keys, ['kept'], change)
  }
})

test('followed maps do not count toward the limit of topics', async t => {
  const hosts = new Rooms(1)
  const [a1, b1] = (await hosts.started('a1', 'b1')) as [Cluster, Cluster]
  const names = Array.from({ length: 600 }, (_, n) => `room-${n}`)
  for (const name of names) {
    a1.map(name).set('key', 1)
    a1.map(name).close()
  }
  await hosts.sim.run(2_000)
  const maps = names.map(name => b1.map(name))
  await hosts.done(Promise.all(maps.map(({ ready }) => ready)))
  t.true(maps.every(map => map.has('key')))
  t.notThrows(() => names.map(name => a1.map(`own-${name}`)))
})

for (const [persist, title] of [
  [undefined, 'keeps a cache that it follows within its limit'],
  [true, 'evicts no key of a store with persist: true that it follows'],
] as const) {
  test(`a host with little memory ${title}`, async t => {
    const hosts = new (class extends Rooms {
      protected override create(launch: Parameters<Rooms['create']>[0]): Promise<Cluster> {
        // That leaves 4 MiB for caches.
        if (launch.name === 'a1') Object.assign(launch.runtime, { memoryLimits: { processBytes: 176 * 2 ** 20 } })
        return super.create(launch)
      }
    })(1)
    const [, b1, x1] = (await hosts.started('a1', 'b1', 'x1')) as [Cluster, Cluster, Cluster]
    await hosts.fill('a1', 'b1')
    const store = new KeyvTribeline({ cluster: b1, name: 'room', persist })
    for (let n = 0; n < 100; n++) await hosts.done(store.set(`key ${n}`, 'x'.repeat(100_000)))
    await hosts.sim.run(5_000)
    const { size } = b1.map('room')
    t.deepEqual(hosts.copiesBeside('b1'), ['a1'])
    t.true(persist ? size === 102 : size > 30 && size <= 42, `${size} keys`)
    // A script that lacks the option reads the store, while its server is down.
    await hosts.done(new KeyvTribeline({ cluster: x1, name: 'room' }).get('key 0'))
    hosts.sim.crash('b1')
    await hosts.sim.run(5_000)
    t.is(x1.map('room').size, size)
  })
}

for (const names of [
  ['a1', 'b1'],
  ['a1', 'a2', 'b1', 'b2', 'c1', 'x1'],
]) {
  test(`${names} open and close a map, and restart one at a time: no deleted key returns, and none is lost`, async t => {
    for (const seed of seeds(6)) {
      const [hosts, random] = [new Rooms(seed), new SimRandom(`rooms ${seed}`)]
      const [rooms, live] = [new Map<string, ReplicatedMap<unknown>>(), new Set<string>()]
      await hosts.started(...names)
      await hosts.fill(...names.filter(name => name !== 'x1'))
      live.add('used').add('kept')
      const work = async (name: string, step: number): Promise<void> => {
        // No receipt waits for a client.
        if (name === 'x1') await hosts.sim.run(50)
        const room = await hosts.open(name)
        rooms.set(name, room)
        t.deepEqual([...room.keys()].sort(), [...live].sort(), `seed ${seed}, step ${step}, ${name}`)
        const key = live.size > 0 && random.chance(0.5) ? random.pick([...live]) : `key ${step}`
        if (live.delete(key)) await hosts.done(room.deleteAcked(key, { copies: 'all' }))
        else await hosts.done(room.setAcked(key, live.add(key).size, { copies: 'all' }))
      }
      for (let step = 0; step < 60; step++) {
        const name = random.pick(names)
        const action = random.pick(['work', 'work', 'close', 'close', 'close all', 'restart'] as const)
        if (action === 'work') await work(name, step)
        else if (action === 'close') rooms.get(name)?.close()
        else if (action === 'close all') for (const room of rooms.values()) room.close()
        else {
          if (random.chance(0.5)) await hosts.done(hosts.sim.node(name).drain({ graceMs: 0 }))
          hosts.sim.crash(name)
          rooms.delete(name)
          await hosts.sim.run(1_000)
          if (name !== 'x1') await work('x1' === names.at(-1) ? 'x1' : names.find(one => one !== name)!, step)
          await hosts.started(name)
          // A new member gives its application a second to open the map, before it follows.
          await (random.chance(0.5) ? hosts.sim.run(1_500) : work(name, step + 0.5))
        }
        await hosts.sim.run(random.pick([0, 0, 50, 1_500, 12_000]))
      }
      hosts.killAll()
    }
  })
}
