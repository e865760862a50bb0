import test from 'ava'
import { type Cluster, type ClusterOptions, createCluster } from '../../../lib/index.js'
import { Announcements } from '../../../lib/storage/placement/announcements.js'
import { SimCluster } from '../../../lib/testing/index.js'
import { Site } from '../../simulation/http/site.js'

function groupOf(options: (name: string) => ClusterOptions): SimCluster<Cluster> {
  return new SimCluster({ seed: 1, launch: ({ name, runtime }) => createCluster({ name, runtime, ...options(name) }) })
}

for (const manager of ['delta', 'backup'] as const) {
  for (const powerLoss of [false, true]) {
    test(`${manager}: expired sessions take no room from logins after ${powerLoss ? 'a host went dark' : 'a kill'}`, async t => {
      const layout = manager === 'backup' && { manager, partitions: 2, backupCopies: 2 }
      const group = groupOf(() => ({ sessions: { ...layout, maxMemoryBytes: 400_000, maxInactiveInterval: 3 } }))
      const [a] = await group.started('a', 'b', 'c')
      group.crash('c', { powerLoss })
      await group.run(10_000)
      for (let login = 0; login < 40; login++) {
        a!.sessions.create({ attributes: [['profile', 'x'.repeat(20_000)]] })
        await group.run(1_000)
      }
      await group.run(10_000)
      const { expiredKept, expiriesOverflowed } = a!.stats().replication
      t.deepEqual([expiredKept > 0, expiriesOverflowed > 0], [powerLoss, powerLoss], 'only a dark host may be back')
    })
  }
}

// This is why members remember the names of ended processes.
test('a member that was cut off learns that a process has ended meanwhile, and keeps no session for it', async t => {
  const group = groupOf(() => ({}))
  const [a, b, cutOff] = await group.started('a', 'b', 'c', 'killed')
  group.partition(['c'], ['a', 'b', 'killed'])
  await group.run(10_000)
  group.crash('killed')
  await group.run(180_000)
  group.heal()
  await group.run(30_000)
  a!.sessions.create({ maxInactiveInterval: 1 })
  await group.run(30_000)
  for (const one of [a!, b!, cutOff!]) t.like(one.stats().replication, { records: 0, expiredKept: 0 }, one.name)
})

// This is why members do not close the origin of an ended process at once.
test('a restart in one group loses no session of another group that it meets later', async t => {
  const group = groupOf(() => ({}))
  group.partition(['a', 'b', 'restarted'], ['far'])
  const [far] = await group.started('far')
  const { id } = far!.sessions.create()
  const [a, , restarted] = await group.started('a', 'b', 'restarted')
  void restarted!.sessions.create().invalidate()
  await group.run(1_000)
  group.crash('restarted')
  await group.run(300_000)
  group.heal()
  await group.run(60_000)
  t.deepEqual([far!.sessions.find(id)?.id, a!.sessions.find(id)?.id], [id, id])
})

test('expired sessions wait for a killed server that has a disk', async t => {
  // This seed has `delta` with disks.
  const { group, names } = new Site(3)
  await group.started(...names)
  const { cluster } = group.node('a')
  group.crash('c')
  await group.run(1_000)
  const session = cluster.sessions.create()
  session.maxInactiveInterval = 1
  void cluster.sessions.commit(session)
  await group.run(15_000)
  t.is(cluster.stats().replication.expiredKept, 1)
})

test('the announcement of a running member outlasts those of 1,100 past ones', t => {
  const announcements = new Announcements('self')
  const learn = (id: string, nowMs: number): boolean =>
    announcements.learn({ id, version: 1, awayMs: 0 } as never, nowMs)
  announcements.meet('owner')
  learn('owner', 0)
  for (let n = 0; n < 1_100; n++) {
    learn(`web${n}`, n)
    if (n % 2 === 0) announcements.end(`web${n}`, n)
    announcements.forget(n)
  }
  t.truthy(announcements.get('owner'))
  announcements.forget(200_000)
  t.deepEqual(announcements.versions(200_000), [['owner', 1]])
  t.deepEqual([announcements.get('web1'), announcements.get('web1098')], [undefined, undefined])
  t.false(learn('web1099', 200_000), 'it may only be cut off, and others repeat its announcement')
})

test('web servers can write although the origins of many later ones were closed', async t => {
  const group = groupOf(name => ({
    sessions: { manager: 'backup', partitions: 1, weight: name.startsWith('web') ? 0 : 1 },
    replication: { originsMax: 4 },
  }))
  const [owner, , writer, reader] = await group.started('a', 'b', 'web-writer', 'web-reader')
  const { id } = writer!.sessions.create()
  await group.run(100)
  void reader!.sessions.load?.(id)
  for (let n = 0; n < 8; n++) {
    const [web] = await group.started(`web${n}`)
    void web!.sessions.create().invalidate()
    await group.run(20_000)
    group.crash(`web${n}`)
  }
  await group.run(60_000)
  t.true(owner!.stats().replication.originsOverflowed > 0)
  for (const { sessions } of [writer!, reader!]) {
    const receipt = sessions.commit(sessions.create({ deferred: true }).set('user', 'ann'))
    await group.run(5_000)
    t.is((await receipt)?.outcome, 'met')
  }
})

test('the simulator lets go of members that died long ago', t => {
  const group = new SimCluster({ seed: 1, launch: ({ name }) => name })
  for (let n = 0; n < 33; n++) {
    group.start(`m${n}`)
    group.crash(`m${n}`)
  }
  t.throws(() => group.node('m0'), { message: 'Member m0 is dead' })
  t.deepEqual([group.node('m1'), group.lives.length], ['m1', 33])
})
