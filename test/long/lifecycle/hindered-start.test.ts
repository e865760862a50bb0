import test from 'ava'
import { AdminService } from '../../../lib/admin/index.js'
import { type Cluster, createCluster, type SessionsOptions } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { sampleOf } from '../../helpers/seed.js'
import { HINDRANCES, runStart } from '../../simulation/start-run.js'

const BACKUP = { manager: 'backup', partitions: 8 } as const
const SET_UPS: Record<string, (name: string) => SessionsOptions> = {
  delta: () => ({}),
  backup: () => BACKUP,
  'delta beside backup': name => (name.length > 1 ? {} : BACKUP),
  'session servers': name => ({ ...BACKUP, weight: name.length > 1 ? 0 : 1 }),
}

const warnings: string[] = []
process.on('warning', ({ message }) => warnings.push(message))

for (const [title, sessionsOf] of sampleOf(Object.entries(SET_UPS))) {
  test(`each start ends, and the server takes no session for ended that it cannot reach: ${title}`, async t => {
    for (const hindrance of HINDRANCES) {
      for (const seed of [2, 4])
        t.like(await runStart(seed, sessionsOf, hindrance), { denied: 0 }, `${hindrance}, ${seed}`)
    }
  })
}

function groupOf(sessions: SessionsOptions): SimCluster<Cluster> {
  return new SimCluster({
    seed: 1,
    launch: ({ name, runtime }) => createCluster({ name: name.split(' ')[0]!, runtime, sessions }),
  })
}

test('with one broken link a server starts, names the link, and its drain loses nothing', async t => {
  const group = groupOf(BACKUP)
  const [north] = await group.started('north', 'south', 'east', 'west')
  const ids = Array.from({ length: 20 }, () => north!.sessions.create().id)
  await group.run(4_000)
  group.partition(['north'], ['south'])
  group.crash('south')
  await group.run(2_000)
  const [south] = await group.started('south')
  const report = AdminService.of(group.node('east')).report()
  const own = Array.from({ length: 20 }, () => south!.sessions.create().id)
  await group.run(5_000)
  t.true(
    warnings.some(text => /south starts although \d of 8 partitions lack copies.*between south and north/.test(text)),
  )
  t.regex((await report).problems.join(), /too few copies/)

  const drained = south!.drain({ graceMs: 0 })
  await group.runUntil(() => south!.state === 'left', { within: 60_000 })
  t.like(await drained, { undelivered: 0 })
  group.crash('south')
  await group.run(10_000)
  const { sessions } = group.node('east')
  const found = Promise.all(
    [...ids, ...own].map(async id => {
      await sessions.load?.(id)
      return sessions.find(id)?.id
    }),
  )
  await group.run(5_000)
  t.deepEqual(await found, [...ids, ...own])
})

test('two processes of one name start together without a wait for copies that neither would make', async t => {
  const group = groupOf(BACKUP)
  await group.started('web 1', 'web 2')
  t.true(group.sim.now < 10_000, `${group.sim.now} ms`)
})

test('a web server starts without a session server, and says so', async t => {
  await groupOf({ ...BACKUP, weight: 0 }).started('lonely')
  t.true(warnings.some(text => /lonely starts although.*in vain for a session server/.test(text)))
})
