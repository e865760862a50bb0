import test from 'ava'
import { AdminService, metricsText } from '../../../lib/admin/index.js'
import { reportOf } from '../../../lib/admin/report.js'
import type { MemberStatus } from '../../../lib/admin/requests.js'
import { type Cluster, createCluster, type SessionsOptions } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/index.js'

const warnings: string[] = []
process.on('warning', ({ message }) => warnings.push(message))

/** Simulated servers. Those whose name begins with `web` hold no sessions, and those with `delta` hold all. */
class Group extends SimCluster<Cluster> {
  constructor(manager: 'delta' | 'backup', more: SessionsOptions = {}) {
    const sessionsOf = (name: string): SessionsOptions =>
      manager === 'delta' || name.startsWith('delta')
        ? {}
        : { manager, partitions: 8, weight: name.startsWith('web') ? 0 : 1 }
    super({
      seed: 1,
      launch: ({ name, runtime }) => createCluster({ name, runtime, sessions: { ...sessionsOf(name), ...more } }),
    })
  }

  admin(name: string): AdminService {
    return AdminService.of(this.node(name))
  }

  async done<T>(work: Promise<T>): Promise<T> {
    let isDone = false
    void Promise.allSettled([work]).then(() => {
      isDone = true
    })
    await this.runUntil(() => isDone, { within: 60_000 })
    return await work
  }

  async kill(name: string): Promise<void> {
    this.crash(name)
    await this.run(5_000)
  }

  async events(asker: string): Promise<string[]> {
    return (await this.done(this.admin(asker).events())).map(({ text }) => text)
  }

  /** Without overload, which is measured on the real clock. */
  async problems(asker: string, of: 'report' | 'ownReport' = 'report'): Promise<string[]> {
    const { problems } = await this.done(this.admin(asker)[of]())
    return problems.filter(text => !text.includes('overloaded')).map(text => text.replace(/:.*/, ''))
  }
}

for (const manager of ['delta', 'backup'] as const) {
  test(`${manager}: each killed server is a problem until another one has come in its place`, async t => {
    const group = new Group(manager)
    await group.started('a', 'b', 'c', 'd')
    await group.kill('c')
    await group.kill('d')
    await group.done(group.node('b').drain())
    await group.started('b2')
    t.deepEqual(await group.problems('b2'), ['c is missing', 'd is missing'], 'b2 only replaces b')
    t.deepEqual((await group.done(group.admin('b2').sessions())).problems?.slice(0, 2), [
      'c is missing',
      'd is missing',
    ])
    await group.started('c')
    t.deepEqual(await group.problems('a'), ['d is missing'])
    t.regex((await metricsText(group.admin('a'))).text, /missing_members\{member="a"\} 1/)
    await group.started('e')
    await group.run(1_000)
    t.deepEqual(await group.problems('a'), [])
    await group.done(group.node('e').drain())
    await group.run(5_000)
    t.deepEqual(await group.problems('a'), [])
  })

  test(`${manager}: the list has the sessions that were used last, on whichever member`, async t => {
    const group = new Group(manager)
    await group.started('a', 'b', 'c')
    const ids = Array.from({ length: 300 }, () => group.node('a').sessions.create().id)
    const used = [ids[200]!, ids[7]!, ids[120]!]
    const { sessions } = group.node('c')
    for (const id of used) {
      await group.run(2_000)
      await group.done(Promise.resolve(sessions.load?.(id)))
      sessions.find(id)?.touch()
    }
    const list = await group.done(group.admin('b').sessions())
    const shown = used.toReversed().map(id => `${id.slice(0, 8)}…`)
    t.deepEqual(
      list.sessions.slice(0, 3).map(({ id }) => id),
      shown,
    )
    t.deepEqual([list.sessions.length, list.more, list.problems], [50, true, undefined])
    t.true(list.sessions.every(({ members }) => members.length >= (manager === 'delta' ? 3 : 2)))
    t.is((await group.done(group.admin('b').sessions({ idPrefix: shown[0]! }))).sessions.length, 1)
    group.pause('c')
    t.regex(String((await group.done(group.admin('b').sessions())).problems), /^c /)
  })

  test(`${manager}: forced logouts are events, whether an administrator or the application asks`, async t => {
    const group = new Group(manager)
    await group.started('a', 'b', 'c')
    const { users, sessions } = group.node('a')
    for (const user of ['ann', 'ann', 'bob', 'eve'])
      await group.done(Promise.resolve(users.login(sessions.create(), user)))
    await group.done(group.admin('b').endUser('ann'))
    await group.done(users.endAll('bob'))
    void users.logout(users.sessions('eve')[0]!)
    await group.run(2_000)
    const texts = (await group.done(group.admin('c').events())).map(({ text }) => text)
    t.deepEqual(texts.filter(text => text.includes('logout')).sort(), ['Forced logout of ann', 'Forced logout of bob'])
  })

  test(`${manager}: a full server is a problem and an event, until it has room again`, async t => {
    const group = new Group(manager, { maxActiveSessions: 1 })
    await group.started('a', ...(manager === 'backup' ? ['web'] : []))
    const { sessions, users } = group.node('a')
    const { id } = sessions.create()
    await group.run(25_000)
    t.deepEqual(await group.problems('a'), ['a is full'])
    t.regex((await metricsText(group.admin('a'))).text, /_full\{member="a"\} 1/)
    await group.done(Promise.resolve(users.end(id)))
    await group.run(25_000)
    t.deepEqual(await group.problems('a'), [])
    const events = (await group.events('a')).flatMap(text => /a is full|a has room again/.exec(text) ?? [])
    t.deepEqual(events, ['a has room again', 'a is full'])
  })

  test(`${manager}: a safe drain is refused if no server that stays takes sessions`, async t => {
    const group = new Group(manager)
    await group.started('a', 'b', ...(manager === 'backup' ? ['web'] : []))
    group.node('a').sessions.create()
    await group.done(group.admin('a').drain('b', { ifSafe: true }))
    await t.throwsAsync(group.done(group.admin('a').drain('a', { ifSafe: true })), { code: 'DRAIN_REFUSED' })
    t.deepEqual([group.node('a').state, group.node('b').state], ['ready', 'draining'])
  })
}

for (const manager of ['delta', 'backup'] as const) {
  for (const order of ['before', 'after'] as const) {
    test(`${manager}: a rolling update without goodbyes leaves no problem if successors start ${order} the stop`, async t => {
      const group = new Group(manager)
      await group.started('old1', 'old2', 'old3')
      for (const pod of [1, 2, 3]) {
        if (order === 'before') await group.started(`new${pod}`)
        await group.kill(`old${pod}`)
        if (order === 'after') await group.started(`new${pod}`)
      }
      await group.run(1_000)
      t.deepEqual(await group.problems('new1'), [])
      await group.run(120_000)
      await group.kill('new2')
      t.deepEqual(await group.problems('new1'), ['new2 is missing'])
    })
  }
}

test('a new server replaces only one old one, and none that stops much later', async t => {
  const group = new Group('delta')
  await group.started('a', 'b', 'c', 'd')
  await group.done(group.node('b').drain())
  await group.started('b2')
  await group.kill('c')
  t.deepEqual(await group.problems('a'), ['c is missing'])
  await group.started('c2', 'more')
  await group.run(130_000)
  await group.kill('d')
  t.deepEqual(await group.problems('a'), ['d is missing'])
})

for (const order of ['stop first', 'start first']) {
  test(`a crash right after a rolling update is a problem: ${order}`, async t => {
    const group = new Group('backup')
    await group.started('a', 'b', 'c')
    await group.run(130_000)
    for (const name of ['a', 'b', 'c']) {
      if (order === 'start first') await group.started(`${name}2`)
      await (name === 'b' ? group.done(group.node(name).drain({ graceMs: 0 })) : group.kill(name))
      if (order === 'stop first') await group.started(`${name}2`)
      await group.run(2_000)
    }
    t.deepEqual(await group.problems('c2'), [])
    await group.kill('a2')
    t.deepEqual(await group.problems('c2'), ['a2 is missing'])
  })
}

for (const gapMs of [1_500, 10_000, 25_000]) {
  test(`servers that start ${gapMs} ms apart do not replace each other`, async t => {
    const group = new Group('delta')
    for (const name of ['a', 'b', 'c']) {
      await group.started(name)
      await group.run(gapMs)
    }
    await group.kill('a')
    for (const of of ['report', 'ownReport'] as const) t.deepEqual(await group.problems('c', of), ['a is missing'])
    const { members } = await group.done(group.admin('c').report())
    t.deepEqual(
      members.map(({ name }) => name),
      ['a', 'b', 'c'],
    )
  })
}

for (const stop of ['kill', 'drain']) {
  test(`a ${stop} and a restart soon after the first start do not hide the next crash`, async t => {
    const group = new Group('delta')
    for (const name of ['a', 'b', 'c']) {
      await group.started(name)
      await group.run(3_000)
    }
    await (stop === 'kill' ? group.kill('a') : group.done(group.node('a').drain()))
    group.crash('a')
    await group.started('a')
    t.deepEqual(await group.problems('c'), [])
    await group.kill('b')
    t.deepEqual(await group.problems('c'), ['b is missing'])
  })
}

test('a rolling update without goodbyes and its immediate rollback are never a problem', async t => {
  const group = new Group('delta')
  await group.started('old1', 'old2', 'old3')
  await group.run(40_000)
  for (const [from, to] of [
    ['old', 'new'],
    ['new', 'back'],
  ]) {
    for (const pod of [1, 2, 3]) {
      await group.started(`${to}${pod}`)
      await group.kill(`${from}${pod}`)
      t.deepEqual(await group.problems(`${to}${pod}`), [], `${from}${pod}`)
    }
  }
})

test('a web server does not replace a session server', async t => {
  const group = new Group('backup')
  await group.started('a', 'b')
  await group.kill('b')
  await group.started('web')
  t.deepEqual(await group.problems('web'), ['b is missing'])
})

test('a web server says once that it waits for a session server, and so does the report', async t => {
  const group = new Group('backup')
  await group.started('a', 'web')
  await group.done(group.node('a').leave())
  t.regex(String((await group.done(group.admin('web').sessions())).problems), /members that are unavailable/)
  t.deepEqual(await group.problems('web'), ['No session server is running'])
  group.start('web-late')
  await group.run(16_000)
  t.true((await group.problems('web')).includes('web-late has not started'))
  await new Promise(resolve => setImmediate(resolve))
  t.is(warnings.filter(text => /web-late .* waits for a session server/.test(text)).length, 1)
})

test('counters do not fall when partitions move away, or are closed for good', async t => {
  const group = new Group('backup')
  await group.started('a')
  await group.started('b')
  const watch = async (name: string, isOver: (cluster: Cluster) => boolean): Promise<void> => {
    const cluster = group.node(name)
    const before = cluster.stats().replication.reconciles
    await group.runUntil(() => isOver(cluster), { within: 60_000 })
    t.true(before > 1 && cluster.stats().replication.reconciles >= before, name)
  }
  group.node('b').setWeight(0)
  await watch('b', cluster => cluster.stats().placement?.held === 0)
  await group.started('delta')
  for (const name of ['a', 'b']) void group.node(name).drain()
  await watch('delta', cluster => cluster.stats().placement === undefined)
})

test('a new server does not log the old ones as joined', async t => {
  const group = new Group('delta')
  await group.started('a')
  await group.started('b')
  t.deepEqual(
    (await group.events('b')).filter(text => text.endsWith('joined')),
    ['b joined'],
  )
})

test('a command that comes while a server is paused counts it, and knows that its list may be incomplete', async t => {
  const group = new Group('backup')
  await group.started('a', 'b')
  group.pause('b')
  group.node('a').sessions.create()
  await group.run(3_000)
  const { channel } = group.node('a')
  // Such a command never gets a handshake from b.
  const view = {
    local: { ...channel.local, id: 'command', name: 'command' },
    hosts: [channel.local],
    members: [channel.local],
    group: { absent: [] },
    clock: channel.clock,
    clusterTime: () => channel.clusterTime(),
    rpc: () => ({
      request: async ({ ask, ...question }: { ask: 'status' }) => ({
        replies: (await group.admin('a').ask(ask, question, [channel.local])).map(value => ({ value })),
      }),
    }),
  }
  const admin = AdminService.of(view as unknown as typeof channel)
  const { problems } = await group.done(admin.sessions())
  const { members } = await group.done(admin.report())
  t.deepEqual([problems, members.map(({ name }) => name)], [['b cannot be reached from command'], ['a', 'b']])
})

const reports = test.macro(async (t, change: Partial<MemberStatus>, afterMs: number, expected: string[]) => {
  const group = new Group('delta')
  await group.started('a', 'b')
  await group.run(afterMs)
  const answers = (await group.done(group.admin('a').ask('status', {}))).map(({ member, answer }) => ({
    member,
    answer: { ...answer!, load: { ...answer!.load, delayMs: 0 }, ...(member.name === 'b' && change) },
  }))
  t.deepEqual(
    reportOf(group.node('a').channel, answers, []).problems.map(text => text.replace(/:.*/, '')),
    expected,
  )
})

const REDIS = { product: 'Redis', problem: undefined, pending: 0, isTracked: true }

test('a server without Redis beside one with it is a problem', reports, { isInGrid: true, database: REDIS }, 0, [
  'a does not use Redis, but other members do',
])
test('a server that is still joining is not reported as stalled', reports, { state: 'joining', fresh: false }, 0, [])
test('an equal name is no problem during a reload', reports, { name: 'a' }, 0, [])
test('an equal name is a problem after a minute', reports, { name: 'a' }, 61_000, ['Several members have the name a'])

test('a logout is not confirmed while a server is missing, because it may only be cut off', async t => {
  const group = new Group('backup')
  await group.started('a', 'web')
  t.true((await group.done(group.admin('web').endUser('ann'))).confirmed)
  await group.kill('a')
  t.false((await group.done(group.admin('web').endUser('ann'))).confirmed)
})

for (const manager of ['delta', 'backup'] as const) {
  test(`${manager}: a member knows without asking that all is well, and that a server is missing`, async t => {
    const group = new Group(manager)
    await group.started('a', 'b', 'c', 'web')
    for (const name of ['a', 'b', 'web']) group.node(name).leader('jobs')
    await group.run(30_000)
    for (const name of ['a', 'b', 'web']) t.deepEqual(await group.problems(name, 'ownReport'), [])
    await group.kill('c')
    t.deepEqual(await group.problems('a', 'ownReport'), ['c is missing'])
    // The simulated network does not run here, so a request to another member would never end.
    t.regex((await metricsText(group.admin('a'))).text, /^tribeline_cluster_problems [1-9]/m)
  })

  test(`${manager}: a quorum that is not a majority is a problem, but not in a rolling update`, async t => {
    const small = ['sessions.quorum is 2, which is not a majority of the 4 members that own sessions']
    const group = new Group(manager, { quorum: 2 })
    await group.started('a', 'b', 'c', 'd', ...(manager === 'backup' ? ['web'] : []))
    await group.run(5_000)
    t.deepEqual(await group.problems('a'), small)
    t.deepEqual(await group.problems('a', 'ownReport'), small)
    t.regex((await group.done(group.admin('a').report())).problems.join(), /Set it to 3 on all members/)
    await group.done(group.node('d').drain())
    // A member that starts within 10 s of the first one counts at once.
    await group.run(10_000)
    for (const name of ['a', 'b', 'c']) {
      await group.started(`${name}2`)
      await group.run(90_000)
      t.deepEqual(await group.problems(name), [])
      const drained = group.node(name).drain({ graceMs: 50_000 })
      await group.run(40_000)
      t.deepEqual(await group.problems(`${name}2`), [])
      await group.done(drained)
    }
    await group.started('e')
    await group.run(121_000)
    t.deepEqual(await group.problems('e'), small)
  })
}

test('a web server knows without asking that the session servers have left', async t => {
  const group = new Group('backup')
  await group.started('a', 'web1', 'web2')
  await group.done(group.node('a').leave())
  await group.run(5_000)
  t.is((await group.problems('web1', 'ownReport')).length, 1)
})

test('the histogram has the time that writes waited', async t => {
  const group = new Group('delta')
  await group.started('a', 'b')
  const { sessions } = group.node('a')
  sessions.create()
  await group.run(1_000)
  group.pause('b')
  sessions.create()
  await group.run(150)
  group.resume('b')
  const { text } = await group.done(metricsText(group.admin('a'), { scope: 'cluster' }))
  t.regex(text, /_bucket\{member="a",le="0.1"\} 1\n.*le="0.25"\} 2\n/)
  t.regex(text, /_sum\{member="a"\} 0\.1[56]\d*\n.*_count\{member="a"\} 2\n/)
  t.regex(text, /_ready\{member="b"\} 1/)
})
