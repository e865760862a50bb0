import test from 'ava'
import { AdminService, metricsText } from '../../../lib/admin/index.js'
import { readyAnswer } from '../../../lib/http/index.js'
import type { Cluster } from '../../../lib/index.js'
import { KeyvTribeline } from '../../../lib/integrations/keyv/keyv.js'
import { seeds } from '../../helpers/seed.js'
import { StateGroup } from '../../helpers/state-group.js'
import { electionRun, outageRun } from '../../simulation/elections.js'

// Loaded now, because simulated time would pass while the metrics load it.
import 'prom-client'

const EXACT = { windowMs: 366 * 86_400_000, exact: true } as const

const warnings: string[] = []
process.on('warning', ({ message }) => warnings.push(message))
const hasWarned = async (pattern: RegExp): Promise<boolean> => {
  await new Promise(process.nextTick)
  return warnings.some(text => pattern.test(text))
}
const isReady = (cluster: Cluster): boolean => readyAnswer(cluster).status === 200

for (const stop of ['drain', 'leave'] as const) {
  test(`a rolling restart by ${stop} keeps a map, and fails no exact hit`, async t => {
    const group = new StateGroup({ open: cluster => [cluster.map('m'), cluster.counters('hits')] })
    const [a] = await group.inOrder('a', 'b', 'c')
    await group.run(500)
    for (let n = 0; n < 500; n++) a.map('m').set(`key${n}`, n)
    const hits: Promise<unknown>[] = []
    const underLoad = async (isDone: () => boolean): Promise<void> => {
      do {
        for (const { node, state } of group.members) {
          if (state === 'running' && node !== undefined && isReady(node))
            hits.push(node.counters('hits').add(`key${hits.length % 7}`, 1, EXACT))
        }
        await group.run(group.members.some(({ node }) => node?.state === 'draining' || node?.isCopying) ? 0.3 : 20)
      } while (!isDone())
    }
    for (const name of ['a', 'b', 'c']) {
      const old = group.node(name)
      await underLoad(() => true)
      void (stop === 'drain' ? old.drain({ graceMs: 10 }) : old.leave())
      await underLoad(() => old.state === 'left')
      await group.within(100, Promise.all(hits))
      group.crash(name)
      const [started] = await group.started(name)
      t.is(
        readyAnswer(started!).body,
        started!.map('m').size === 500 ? '{"ready":true}' : '{"ready":false,"reason":"copying"}',
      )
      await underLoad(() => isReady(started!))
    }
    await group.within(1_000, Promise.all(hits))
    await group.run(100)
    const counts = Array.from({ length: 7 }, (_, n) => group.node('a').counters('hits').get(`key${n}`, EXACT).count)
    t.deepEqual([group.node('a').map('m').size, counts.reduce((x, y) => x + y)], [500, hits.length])
  })
}

test('a map that cannot be copied keeps its server out of service for half a minute, and is repaired later', async t => {
  const group = new StateGroup()
  const [a, b] = await group.inOrder('a', 'b')
  a.map('stuck').set('key', 1)
  await group.run(3_000)
  group.cut(['b'], ['a'])
  b.map('stuck')
  t.is(readyAnswer(b).body, '{"ready":false,"reason":"copying"}')
  await group.runUntil(() => isReady(b), { within: 35_000 })
  group.heal()
  await group.runUntil(() => b.map('stuck').has('key'), { within: 30_000 })
})

test('a map that no other server has opened is not lost in silence', async t => {
  const group = new StateGroup()
  const [a, b] = await group.inOrder('a', 'b', 'store')
  for (const member of [a, b]) for (const name of ['both', member.name]) member.map(name).set('key', 1)
  await group.run(3_000)
  await t.throwsAsync(group.within(5_000, AdminService.of(b).drain('a', { ifSafe: true })), {
    code: 'DRAIN_REFUSED',
    message: /a would lose the map "a",/,
  })
  t.like(await group.within(10_000, a.drain({ graceMs: 0 })), { undelivered: 1 })
  // The last server of the application takes its maps with it, as everybody expects.
  await group.within(5_000, b.leave())
  t.deepEqual(await Promise.all([/map:a end with a/, /map:(b|both) end/].map(hasWarned)), [true, false])
})

for (const pauseMs of [2_500, 19_000]) {
  test(`after a pause of ${pauseMs} ms, Keyv and whenFresh wait for a deletion`, async t => {
    const group = new StateGroup()
    const [a, b] = await group.inOrder('a', 'b')
    const [cache, paused] = [a, b].map(cluster => new KeyvTribeline({ cluster }))
    await group.within(1_000, cache!.set('token', 'ann'))
    await group.run(1_000)
    group.pause('b')
    await group.run(pauseMs)
    await group.within(2_000, cache!.delete('token'))
    const map = b.map('keyv')
    t.deepEqual([map.size, map.fresh], [1, false])
    const reads = Promise.all([paused!.get('token'), paused!.has('token'), map.whenFresh()?.then(() => map.size)])
    group.resume('b')
    t.deepEqual(await group.within(10_000, reads), [undefined, false, 0])
  })

  test(`after a pause of ${pauseMs} ms, exact counts wait and do not fail`, async t => {
    const group = new StateGroup()
    const counters = (await group.inOrder('a', 'b', 'c')).map(member => member.counters('logins'))
    await group.run(3_000)
    group.pause('b')
    await group.run(pauseMs)
    const hits = Array.from({ length: 12 }, (_, n) =>
      counters[1]!.add(`k${n}`, 1, { windowMs: 86_400_000, exact: true }),
    )
    group.resume('b')
    const counts = await group.within(10_000, Promise.all(hits))
    t.deepEqual([...new Set(counts.map(({ count }) => count))], [1])
  })
}

test('under cuts of single links, a quorum that is connected elects one leader', async t => {
  for (const seed of seeds(4)) t.deepEqual(await electionRun(seed, 3), [], `seed ${seed}`)
})

test('under cuts of single links, a member without a quorum leads only while it reaches half of the hosts', async t => {
  for (const seed of seeds(6)) t.deepEqual(await electionRun(seed, 0), [], `seed ${seed}`)
})

test('without a quorum, a member that stalls or is isolated never leads beside another', async t => {
  for (const seed of seeds(8)) t.deepEqual(await outageRun(seed), [], `seed ${seed}`)
})

test('messages and requests to all leave out a session server, also one that hangs', async t => {
  const group = new StateGroup()
  const [a, b, store] = await group.inOrder('a', 'b', 'store')
  b.channel.rpc('double', number => 2 * (number as number))
  b.channel.topic('news', { receive() {} })
  const [rpc, news] = [a.channel.rpc('double'), a.channel.topic('news', { receive() {} })]
  t.like(await group.within(100, rpc.request(21, { to: [store.channel.local.id] })), { complete: false })
  group.pause('store')
  for (const mode of ['all', 'majority'] as const)
    t.like(await group.within(100, rpc.request(21, { mode })), { complete: true })
  const receipt = new Promise(done => news.send(Buffer.from('hello'), { ack: 'applied' }, done))
  t.like(await group.within(100, receipt), { outcome: 'met', wanted: 1 })
})

test('the report and the metrics have maps, counters and leaders, and no leader is a problem', async t => {
  const open = (cluster: Cluster): unknown => [
    cluster.map('m', { maxSize: 2 }),
    cluster.leader('nightly', { quorum: 3 }),
  ]
  const group = new StateGroup({ open })
  const [a, , c] = await group.inOrder('a', 'b', 'c')
  const report = async () => {
    const { shared, problems } = await group.within(5_000, AdminService.of(a).report())
    const rows = shared?.map(({ kind, name, summary, members }) => `${kind} ${name} on ${members}: ${summary}`)
    // Overload is measured on the real clock.
    return { rows, problems: problems.filter(text => !text.includes('overloaded')) }
  }
  t.deepEqual((await report()).problems, [], 'during the first election')
  for (const key of ['x', 'y', 'z']) a.map('m').set(key, 1)
  a.counters('hits').add('ann', 1, { windowMs: EXACT.windowMs })
  await group.run(10_000)
  t.deepEqual(await report(), {
    rows: [
      'map m on a,b,c: 2 keys, 257 B, 1 evicted',
      'counters hits on a: 1 count, 107 B',
      'leader nightly on a,b,c: a leads',
    ],
    problems: [],
  })
  const { text } = await group.within(60_000, metricsText(AdminService.of(a)))
  for (const line of ['map_keys{member="a",kind="map",name="m"} 2', 'leader{member="a",name="nightly"} 1'])
    t.true(text.includes(line), line)
  await group.within(10_000, c.drain({ graceMs: 0 }))
  await group.run(10_000)
  t.regex((await report()).problems.join(), /^Nobody leads nightly/)
})
