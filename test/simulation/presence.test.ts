import test from 'ava'
import { AdminService, metricsText } from '../../lib/admin/index.js'
import { type Cluster, createCluster, type TrackedEntry } from '../../lib/index.js'
import { SimCluster } from '../../lib/testing/index.js'
import { StateGroup } from '../helpers/state-group.js'

const enter = (cluster: Cluster, value = cluster.name): TrackedEntry<string> =>
  cluster.presence<string>('online').track('lobby', value)
const lobby = (cluster: Cluster): string =>
  cluster
    .presence('online')
    .list('lobby')
    .map(({ value }) => value)
    .sort()
    .join()

// After the longer one, each side has deleted the entries of the other.
for (const seconds of [15, 90]) {
  test(`entries go with their member, and return after a partition of ${seconds} s`, async t => {
    const group = new StateGroup({ open: enter })
    const [a, b, c] = await group.inOrder('a', 'b', 'c')
    await group.run(1_000)
    const events: string[] = []
    for (const event of ['join', 'leave'] as const)
      b.presence('online').on(event, (_key, { member }) => events.push(`${event} ${member.name}`))
    group.partition(['a', 'b'], ['c'])
    await group.run(seconds * 1_000)
    t.deepEqual([a, b, c].map(lobby), ['a,b', 'a,b', 'c'])
    group.heal()
    await group.run(15_000)
    t.deepEqual([a, b, c].map(lobby), ['a,b,c', 'a,b,c', 'a,b,c'])
    group.crash('c')
    await group.run(15_000)
    t.is((await group.within(5_000, a.drain({ graceMs: 0 }))).undelivered, 0)
    await group.run(500)
    t.deepEqual(events, ['leave c', 'join c', 'leave c', 'leave a'])
    await group.run(32_000)
    t.is(b.presence('online').stored.size, 1, 'the records of past members are freed')
  })
}

test('at its limit a member refuses entries, evicts none, and reports that', async t => {
  const group = new StateGroup({ heapMiB: 80 })
  const [a, b] = await group.inOrder('a', 'b')
  const [online, copy] = [a.presence('online'), b.presence('online')]
  const connection = new AbortController()
  const large = 'x'.repeat(5_000)
  const small = enter(a)
  let count = 0
  t.throws(
    () => {
      for (; count < 10_000; count++) online.track('crowd', large, { signal: connection.signal })
    },
    { code: 'PRESENCE_FULL' },
  )
  t.throws(() => small.update(large + large), { code: 'PRESENCE_FULL' })
  await group.run(2_000)
  t.deepEqual([copy.list('crowd').length, lobby(b)], [count, 'a'])
  const { realtime } = await group.within(5_000, AdminService.of(a).report())
  t.like(realtime, [{ kind: 'presence' }])
  t.regex(realtime![0]!.summary, new RegExp(`^${(count + 1).toLocaleString('en')} entries, [\\d.]+ KiB, 2 refused$`))
  t.regex((await metricsText(AdminService.of(a))).text, /presence_refusals_total\{.*name="online".*\} 2/)
  t.notThrows(() => copy.track('crowd', large).end())
  connection.abort()
  online.track('crowd', 'too late', { signal: connection.signal })
  small.update(large + large)
  small.end()
  small.update('too late')
  await group.run(1_000)
  t.deepEqual([...online.keys(), ...copy.keys()], [])
  await group.within(5_000, a.leave())
  t.notThrows(() => online.track('lobby', 'too late').end())
})

test('a member that has kept its contact shows no leave when the other side of a partition has deleted the entries', async t => {
  const group = new StateGroup({ open: enter })
  const [, , c] = await group.inOrder('a', 'b', 'c', 'd')
  await group.run(1_000)
  group.partition(['a', 'b'], ['c', 'd'])
  await group.run(90_000)
  const left: string[] = []
  c.presence('online').on('leave', (_key, { member }) => left.push(member.name))
  group.heal()
  await group.run(20_000)
  t.deepEqual([lobby(c), left], ['a,b,c,d', []])
})

test('count is up to date at each event', async t => {
  const group = new StateGroup()
  const [a, b] = (await group.inOrder('a', 'b')).map(member => member.presence('online'))
  const counts: number[] = []
  b!.on('join', key => counts.push(b!.count(key))).on('leave', key => counts.push(b!.count(key)))
  for (const key of ['lobby', 'lobby', 'lobby', 'other']) a!.track(key, 0)
  await group.run(1_000)
  t.deepEqual([b!.count('lobby'), b!.list('lobby').length, b!.count('empty')], [3, 3, 0])
  group.crash('a')
  await group.run(5_000)
  t.deepEqual(counts, [1, 2, 3, 1, 2, 1, 0, 0])
})

test('maxBytes gives a name a limit of its own', async t => {
  const group = new StateGroup({ heapMiB: 80 })
  const [a] = await group.inOrder('a')
  const [small, large] = [a.presence('small', { maxBytes: 2_500 }), a.presence('large', { maxBytes: 10_000_000 })]
  for (const value of [1, 2]) small.track('key', value)
  t.throws(() => small.track('key', 3), { code: 'PRESENCE_FULL', message: /maxBytes/ })
  for (let n = 0; n < 2_000; n++) large.track('key', n)
  t.notThrows(() => enter(a))
  t.throws(() => a.presence('small', { maxBytes: 1 }), { message: /maxBytes must be 2500/ })
})

test('clients and standalone clusters track and list', async t => {
  const group = new SimCluster({
    seed: 1,
    launch: ({ name, runtime }) => createCluster({ name, runtime, mode: name as 'member' | 'client' | 'standalone' }),
  })
  const nodes: Cluster[] = []
  for (const name of ['member', 'client', 'standalone']) nodes.push(...(await group.started(name)))
  const entries = nodes.map((node, at) => enter(node, `${at}`))
  await group.run(3_000)
  t.deepEqual(nodes.map(lobby), ['0,1', '0,1', '2'])
  t.false(nodes.some(node => node.isCopying))
  enter(group.node('client'), '3')
  await group.run(100)
  group.partition(['member'], ['client'])
  await group.run(60_000)
  entries[1]?.end()
  enter(group.node('client'), '4')
  t.deepEqual(nodes.map(lobby), ['0', '3,4', '2'])
  group.heal()
  await group.run(20_000)
  t.deepEqual(nodes.map(lobby), ['0,3,4', '0,3,4', '2'])
})
