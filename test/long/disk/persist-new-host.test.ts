import test from 'ava'
import { SEED } from '../../helpers/seed.js'
import { PersistHosts } from '../../simulation/disk/persist-hosts.js'

const SESSIONS = 1_000

/** `a1` has the sessions. The folder `b` is empty, and takes this long for each hundred of them. */
async function oldHost(writeMs: number): Promise<PersistHosts> {
  const hosts = new PersistHosts(SEED)
  const [old] = await hosts.started('a1')
  for (let count = 0; count < SESSIONS; count++) old!.sessions.create()
  await hosts.sim.run(1_000)
  hosts.folder('b').writeMs = writeMs
  return hosts
}

/** For how long `createCluster` of a new process waits after `a1` has learned that it is ready. */
async function waitMsOf({ sim }: PersistHosts, name: string): Promise<number> {
  const old = sim.node('a1')
  const known = new Set(old.members.map(({ id }) => id))
  const started = sim.start(name)
  const isReady = (): boolean =>
    old.members.some(({ id }) => !known.has(id) && old.replication.replica.readiness.isReady(id))
  await sim.runUntil(() => isReady() || started.node !== undefined, { within: 60_000 })
  return await sim.runUntil(() => started.node !== undefined, { within: 60_000 })
}

test('persist: a new host that crashes as soon as it has started keeps the sessions of the old one', async t => {
  const hosts = await oldHost(300)
  t.true((await waitMsOf(hosts, 'b1')) > 2_000, 'the other members do not wait for its disk')
  hosts.killAll()
  const [restarted] = await hosts.started('b2')
  t.is(restarted!.sessions.size, SESSIONS)
})

test('persist: a new host waits for a slow disk for 10 s', async t => {
  t.is(Math.round((await waitMsOf(await oldHost(2_000), 'b1')) / 1_000), 10)
})

test('persist: a new host whose disk fails does not wait for it', async t => {
  const hosts = await oldHost(300)
  const folder = hosts.folder('b')
  folder.volume.fails = call => (call === 'write' && folder.written.length > 100 ? 'ENOSPC' : undefined)
  t.true((await waitMsOf(hosts, 'b1')) < 1_000)
  t.regex(hosts.warnings.join(), /^b1: .*ENOSPC/)
})

test('persist: a reload and a restart do not wait for the disk, although it lacks many sessions', async t => {
  const hosts = await oldHost(300)
  await hosts.started('b1')
  t.true((await waitMsOf(hosts, 'b2')) < 500)
  for (const name of ['b1', 'b2']) hosts.sim.crash(name)
  for (let count = 0; count < SESSIONS; count++) hosts.sim.node('a1').sessions.create()
  await hosts.sim.run(5_000)
  t.true((await waitMsOf(hosts, 'b3')) < 500)
})

test('persist: an old host that drains while a new one waits for its disk hands over its maps', async t => {
  const hosts = new PersistHosts(SEED, cluster => cluster.map('prices'))
  const { sim } = hosts
  const [old] = await hosts.started('a1')
  for (let count = 0; count < SESSIONS; count++) old!.sessions.create()
  old!.map('prices').set('tea', 3)
  hosts.folder('b').writeMs = 800
  sim.start('b1')
  await sim.runUntil(() => old!.members.some(({ id }) => old!.replication.replica.readiness.isReady(id)), {
    within: 60_000,
  })
  await hosts.done(old!.drain({ graceMs: 0 }))
  sim.crash('a1')
  await sim.run(12_000)
  t.is(sim.node('b1').map('prices').get('tea'), 3)
})

test('persist: a drain with a last copy does not wait longer for a member that hangs', async t => {
  const hosts = new PersistHosts(SEED)
  const [first] = await hosts.started('m1', 'm2', 'm3')
  first!.map('prices').set('tea', 3)
  await hosts.sim.run(2_000)
  hosts.sim.pause('m3')
  const beganMs = hosts.sim.sim.now
  await hosts.done(first!.drain({ graceMs: 0 }))
  // Its goodbye waits a second for that member.
  t.true(hosts.sim.sim.now - beganMs < 1_500, `${hosts.sim.sim.now - beganMs} ms`)
})
