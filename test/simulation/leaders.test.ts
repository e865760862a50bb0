import { once } from 'node:events'
// Otherwise the metrics would load it from the disk while simulated time passes.
import 'prom-client'
import test from 'ava'
import { AdminService, metricsText } from '../../lib/admin/index.js'
import { type Cluster, type ClusterOptions, createCluster, type Leader } from '../../lib/index.js'
import { SimCluster } from '../../lib/testing/sim-cluster.js'
import type { SimHost } from '../../lib/testing/sim-process.js'
import { SEED } from '../helpers/seed.js'

const FORGET_MS = 60_000

/**
 * Processes that open the leader `jobs`, except those that are named `web…`. Those named `client…` are clients. The process `a-2` runs on
 * the host `a`. The process `a+` has the member name `a` and another address.
 */
class Site extends SimCluster<Cluster> {
  constructor(membership: ClusterOptions['membership'] = {}) {
    super({
      seed: SEED,
      async launch({ name, runtime }) {
        const mode = name.startsWith('client') ? 'client' : 'member'
        const cluster = await createCluster({ name: name.replace('+', ''), runtime, mode, membership })
        if (!name.startsWith('web')) cluster.leader('jobs')
        return cluster
      },
    })
  }

  override host(name: string): SimHost {
    return super.host(name.replace(/-.*/, ''))
  }

  /** Starts them one after the other, so the first is the oldest. */
  async add(...names: string[]): Promise<this> {
    for (const name of names) await this.started(name)
    await this.run(1_000)
    return this
  }

  /** Switches their hosts off, so that nobody knows whether they have stopped. */
  vanish(...names: string[]): void {
    for (const name of names) this.crash(name, { powerLoss: true })
  }

  async drain(name: string): Promise<void> {
    let isDone = false
    void this.node(name)
      .drain({ graceMs: 0 })
      .then(() => (isDone = true))
    await this.runUntil(() => isDone, { within: 30_000 })
    this.crash(name)
  }

  get leaders(): string {
    const open = this.members.filter(({ name, node }) => node?.state === 'ready' && !name.startsWith('web'))
    return open.flatMap(({ name, node }) => (node!.leader('jobs').isLeader ? name : [])).join()
  }

  /** The problems in the report on all members, and their number in the metrics of this one. */
  async problems(name: string): Promise<{ report: readonly string[]; metric: number }> {
    const admin = AdminService.of(this.node(name))
    const asked = Promise.all([admin.report(), metricsText(admin)])
    await this.run(5_000)
    const [{ problems }, { text }] = await asked
    return { report: problems, metric: Number(/^tribeline_cluster_problems (\d+)/m.exec(text)?.[1]) }
  }

  /** Who leads during this time, with an entry for each change. An empty one stands for nobody. */
  async watch(forMs: number): Promise<string[]> {
    const seen = [this.leaders]
    for (let ms = 0; ms < forMs; ms += 50) {
      await this.run(50)
      if (this.leaders !== seen.at(-1)) seen.push(this.leaders)
    }
    return seen
  }

  async leadersAfter(ms: number): Promise<string> {
    await this.run(ms)
    return this.leaders
  }
}

test('an isolated leader stops before the majority elects the next, and takes over again without an overlap', async t => {
  const site = await new Site().add('a', 'b', 'c')
  site.partition(['a'], ['b', 'c'])
  t.deepEqual(await site.watch(8_000), ['a', '', 'b'])
  t.deepEqual(await site.watch(20_000), ['b'])
  // It reaches half of the hosts again, but not the leader.
  site.heal()
  site.partition(['a'], ['b'])
  t.deepEqual(await site.watch(20_000), ['b', '', 'a'])
})

test('an isolated member does not lead when it has forgotten the others, or is much younger than they are', async t => {
  const site = await new Site({ forgetMemberAfterMs: FORGET_MS }).add('a', 'b')
  await site.run(30_000)
  await site.add('c')
  site.partition(['c'], ['a', 'b'])
  t.deepEqual(await site.watch(2 * FORGET_MS), ['a'])
})

test('an older member that reaches too few does not keep a younger one from leading', async t => {
  const site = await new Site().add('a', 'b', 'web1', 'web2', 'web3')
  site.partition(['a'], ['web1', 'web2', 'web3'])
  t.deepEqual(await site.watch(20_000), ['a', '', 'b'])
})

test('a member that opens the name while the leader is busy does not lead beside it', async t => {
  const site = await new Site().add('a', 'web')
  site.pause('a')
  const second = site.node('web').leader('jobs')
  for (let ms = 0; ms < 3_500; ms += 50) {
    await site.run(50)
    t.false(second.isLeader)
  }
  site.resume('a')
  t.deepEqual([await site.leadersAfter(10_000), second.isLeader], ['a', false])
})

test('a process that opens the name does not lead beside a busy leader on its own host', async t => {
  const site = await new Site().add('a-1', 'a-2')
  site.pause('a-1')
  site.node('a-2').leader('jobs').close()
  t.deepEqual(await site.watch(10_000), ['a-1', '', 'a-2'])
})

test('a quick failure detection does not shorten the wait for the lease of an isolated leader', async t => {
  const site = await new Site({ frequency: 200, dropTime: 500, suspicionMs: 200 }).add('a', 'b', 'c')
  await site.run(10_000)
  site.partition(['a'], ['b', 'c'])
  t.deepEqual(await site.watch(8_000), ['a', '', 'b'])
})

test('a member that returns from a stall does not lead beside a busy successor', async t => {
  const site = await new Site().add('a', 'b')
  site.pause('a')
  t.is(await site.leadersAfter(20_000), 'b')
  site.pause('b')
  site.resume('a')
  t.deepEqual(await site.watch(10_000), ['b', '', 'a'])
})

test('the leader stays while the other members take seconds for each turn', async t => {
  const site = await new Site().add('a', 'b', 'c')
  const { signal } = site.node('a').leader('jobs')
  for (let turn = 0; turn < 10; turn++) {
    for (const name of ['b', 'c']) site.pause(name)
    await site.run(3_200)
    for (const name of ['b', 'c']) site.resume(name)
    await site.run(5)
  }
  t.false(signal.aborted)
})

test('a member that opens the name during a network partition leads only with the majority', async t => {
  const site = await new Site().add('web1', 'web2', 'web3')
  site.partition(['web1'], ['web2', 'web3'])
  await site.run(20_000)
  const leaders = ['web1', 'web2'].map(name => site.node(name).leader('jobs'))
  await site.run(10_000)
  t.deepEqual(
    leaders.map(({ isLeader }) => isLeader),
    [false, true],
  )
})

for (const afterMs of [0, 20_000]) {
  test(`a reload on a host that has been isolated for ${afterMs} ms makes no leader there`, async t => {
    const site = await new Site().add('b', 'c', 'a-1')
    site.partition(['a'], ['b', 'c'])
    await site.run(afterMs)
    site.start('a-2')
    t.deepEqual(await site.watch(20_000), ['b'])
    await site.drain('a-1')
    t.deepEqual(await site.watch(20_000), ['b'])
  })
}

test('a new process on an isolated host counts the servers of which it has only heard', async t => {
  const site = await new Site({ dropTime: 12_000 }).add('b', 'c', 'a-1')
  site.partition(['a'], ['b', 'c'])
  site.start('a-2')
  t.deepEqual(await site.watch(30_000), ['b'])
})

test('hosts count, not their processes, and clients do not', async t => {
  const site = await new Site().add('a-1', 'a-2', 'a-3', 'client1', 'client2', 'b', 'c')
  site.partition(['a', 'client1', 'client2'], ['b', 'c'])
  t.deepEqual(await site.watch(15_000), ['a-1', '', 'b'])
  site.partition(['b'], ['c'])
  t.is(await site.leadersAfter(15_000), '')
})

test('the survivor of two hosts leads, however many processes and clients the other had', async t => {
  const site = await new Site().add('a-1', 'a-2', 'a-3', 'b', 'client1', 'client2')
  site.vanish('a-1', 'a-2', 'a-3', 'client1', 'client2')
  t.is(await site.leadersAfter(9_000), 'b')
})

for (const successor of ['b-2', 'b+']) {
  test(`the leader of two hosts stays if the other dies during a reload, with the new process ${successor}`, async t => {
    const site = await new Site().add('a', 'b', successor)
    site.vanish('b', successor)
    t.deepEqual(await site.watch(20_000), ['a'])
  })
}

test('servers that have drained or were killed do not count', async t => {
  const names = [...'abcdefg']
  const site = await new Site().add(...names)
  for (const name of names.slice(0, 3)) await site.drain(name)
  t.is(await site.leadersAfter(1_200), 'd')
  for (const name of names.slice(3, -1)) site.crash(name)
  t.is(await site.leadersAfter(2_500), 'g')
})

test('servers that vanish during their drain do not count', async t => {
  const site = await new Site().add('a', 'b', 'c')
  for (const name of ['b', 'c']) void site.node(name).drain({ graceMs: 30_000 })
  await site.run(1_000)
  site.vanish('b', 'c')
  t.is(await site.leadersAfter(15_000), 'a')
})

test('a host counts if its new process vanishes while the old one drains', async t => {
  const site = await new Site().add('a', 'b-1', 'c', 'b-2')
  void site.node('b-1').drain({ graceMs: 60_000 })
  site.pause('b-2')
  await site.run(15_000)
  site.partition(['a'], ['b', 'c'])
  t.is(await site.leadersAfter(15_000), 'c')
})

test('nobody leads after most hosts have vanished, the report says so, and a replacement ends it', async t => {
  const site = await new Site().add('a', 'b', 'c', 'd')
  site.vanish('b', 'c', 'd')
  t.deepEqual(await site.watch(20_000), ['a', ''])
  t.regex((await site.problems('a')).report.join(), /Nobody leads jobs/)
  await site.add('e')
  t.is(await site.leadersAfter(8_000), 'a')
})

const REMEDIES: Record<string, (site: Site) => Promise<unknown>> = {
  'start replacements': site => site.add('f'),
  async 'stop all remaining servers and then start them again'(site) {
    for (const name of 'ab') await site.drain(name)
    await site.add('a-2', 'b-2')
  },
}
for (const [remedy, follow] of Object.entries(REMEDIES)) {
  test(`each survivor reports that nobody leads after it has forgotten the missing hosts, until you ${remedy}`, async t => {
    const site = await new Site({ forgetMemberAfterMs: FORGET_MS }).add(...'abcde')
    for (const name of 'edc') {
      site.vanish(name)
      await site.run(15_000)
    }
    t.is(await site.leadersAfter(FORGET_MS), '')
    for (const name of 'ab') {
      const { report, metric } = await site.problems(name)
      t.deepEqual([report.length, metric], [1, 1])
      t.regex(report[0]!, new RegExp(`^Nobody leads jobs.* less than half of the hosts.*${remedy}`))
    }
    await follow(site)
    const leader = await site.leadersAfter(8_000)
    t.regex(leader, /^a(-2)?$/)
    t.deepEqual(await site.problems(leader), { report: [], metric: 0 })
  })
}

test('servers that return under their names with other addresses no longer count after a drain', async t => {
  const site = await new Site().add('a', 'b', 'c')
  site.vanish('b', 'c')
  await site.run(10_000)
  await site.add('b+', 'c+')
  for (const name of ['b+', 'c+']) await site.drain(name)
  t.is(await site.leadersAfter(10_000), 'a')
})

test('a side with half of the hosts forgets a missing one after forgetMemberAfterMs', async t => {
  const site = await new Site({ forgetMemberAfterMs: FORGET_MS }).add('a', 'b', 'c')
  site.vanish('c')
  await site.run(FORGET_MS + 10_000)
  site.vanish('b')
  t.deepEqual(await site.watch(15_000), ['a'])
})

for (const stop of ['drain', 'crash'] as const) {
  test(`a side with half of the hosts keeps its leader through each ${stop} of its own servers`, async t => {
    const site = await new Site().add(...'abcde')
    site.partition([...'abc'], [...'de'])
    await site.run(20_000)
    for (const name of 'cb') await site[stop](name)
    t.deepEqual(await site.watch(20_000), ['a'])
  })
}

test('servers that hang, are dropped and are then killed no longer count', async t => {
  const site = await new Site().add('a', 'b', 'c')
  for (const name of 'bc') site.pause(name)
  t.is(await site.leadersAfter(40_000), '')
  for (const name of 'bc') site.crash(name)
  t.is(await site.leadersAfter(60_000), 'a')
})

test('hosts that have started together do not replace each other', async t => {
  const site = await new Site().add('a', 'b', 'c')
  site.vanish('a')
  t.is(await site.leadersAfter(20_000), 'b')
  site.partition(['b'], ['c'])
  t.is(await site.leadersAfter(15_000), '')
})

test('a new host replaces only one of the hosts that vanish after its start', async t => {
  const site = await new Site().add('a', 'b', 'c')
  await site.run(20_000)
  await site.add('d')
  site.vanish('a', 'b')
  t.is(await site.leadersAfter(20_000), 'c')
  site.partition(['c'], ['d'])
  t.is(await site.leadersAfter(15_000), '')
})

for (const order of ['before', 'after']) {
  test(`after many updates in which each server vanishes ${order} its successor starts, the survivor of two leads`, async t => {
    const site = await new Site().add('pod0', 'pod1')
    await site.run(10_000)
    for (let pod = 2; pod < 12; pod++) {
      if (order === 'after') await site.add(`pod${pod}`)
      site.vanish(`pod${pod - 2}`)
      t.is(await site.leadersAfter(12_000), `pod${pod - 1}`)
      if (order === 'before') await site.add(`pod${pod}`)
    }
    site.vanish('pod10')
    t.is(await site.leadersAfter(9_000), 'pod11')
  })
}

test('a member whose channel was destroyed stops leading', async t => {
  const site = await new Site().add('a', 'b')
  site.node('a').channel.destroy()
  t.is(await site.leadersAfter(10_000), 'b')
})

const LISTENS: Record<string, (leader: Leader, listener: (signal: AbortSignal) => void) => unknown> = {
  on: (leader, listener) => leader.on('elected', listener),
  once: (leader, listener) => leader.once('elected', listener),
  prependListener: (leader, listener) => leader.prependListener('elected', listener),
  'events.once': (leader, listener) => once(leader, 'elected').then(([signal]) => listener(signal)),
}

for (const [how, listen] of Object.entries(LISTENS)) {
  test(`the first listener of a running term is called once and asynchronously, with ${how}`, async t => {
    const site = await new Site().add('a')
    const leader = site.node('a').leader('jobs')
    const signals: AbortSignal[] = []
    listen(leader, signal => signals.push(signal))
    t.is(signals.length, 0)
    await site.run(1)
    t.is(signals[0], leader.signal)
    listen(leader, signal => signals.push(signal))
    await site.run(5_000)
    t.is(signals.length, 1)
  })
}

test('a late listener hears nothing of a term that has ended, and hears of the next one', async t => {
  const site = await new Site().add('a')
  const leader = site.node('a').leader('jobs')
  const signals: AbortSignal[] = []
  leader.on('elected', signal => signals.push(signal)).resign()
  await site.run(5_000)
  t.deepEqual(
    signals.map(({ aborted }) => aborted),
    [false],
  )
})

test('a listener that is removed at once does not use up the event', async t => {
  const site = await new Site().add('a')
  const leader = site.node('a').leader('jobs')
  let calls = 0
  leader.on('elected', () => t.fail()).removeAllListeners()
  await site.run(100)
  leader.on('elected', () => calls++)
  await site.run(5_000)
  t.is(calls, 1)
})
