import test from 'ava'
import type { Cluster } from '../../../lib/index.js'
import { StateGroup } from '../../helpers/state-group.js'

const WINDOW = { windowMs: 86_400_000 }

/** Opens each kind of shared state, writes to it, and reads what has arrived. */
function partsOf(cluster: Cluster) {
  const [map, counters, presence, pubsub] = [
    cluster.map('x'),
    cluster.counters('x'),
    cluster.presence('x'),
    cluster.pubsub('x'),
  ]
  let messages = 0
  pubsub.subscribe('x', () => messages++)
  return {
    all: [map, counters, presence, pubsub],
    write(key: string): void {
      map.set(key, 1)
      presence.track('room', key)
      pubsub.publish('x', key)
      counters.add('key', 1, WINDOW)
    },
    read: () => ({
      keys: map.size,
      count: counters.get('key', WINDOW).count,
      online: presence.list('room').map(({ value }) => value),
      messages,
    }),
  }
}

test('close frees each name, and what is opened again works', async t => {
  const group = new StateGroup()
  const [a, b] = await group.inOrder('a', 'b')
  const [first, other] = [partsOf(a), partsOf(b)]
  await group.run(500)
  first.write('first')
  await group.run(500)
  for (const part of [...first.all, ...first.all]) part.close()
  t.throws(() => first.write('closed'), { code: 'INVALID_STATE' })
  await group.run(500)
  t.deepEqual(other.read(), { keys: 1, count: 1, online: [], messages: 1 })

  const second = partsOf(a)
  t.true(second.all.every((part, at) => part !== first.all[at]))
  for (const part of first.all) part.close()
  second.write('second')
  await group.run(2_000)
  t.deepEqual(other.read(), { keys: 2, count: 2, online: ['second'], messages: 2 })
  t.deepEqual([second.read(), first.read().messages], [{ ...other.read(), messages: 1 }, 1])

  await group.within(1_000, a.leave())
  t.throws(() => second.write('left'), { code: 'INVALID_STATE' })
  for (const kind of ['map', 'counters', 'presence', 'pubsub'] as const)
    t.throws(() => a[kind]('new'), { code: 'INVALID_STATE' })
})

test('a closed RPC sends nothing, and its successor takes no reply that was meant for it', async t => {
  const group = new StateGroup()
  const [a, b] = await group.inOrder('a', 'b')
  const runs: unknown[] = []
  b.channel.rpc('echo', value => runs.push(value) && value)
  const first = a.channel.rpc('echo')
  void first.request('early')
  first.close()
  await t.throwsAsync(first.call(b.channel.local, 'closed'), { code: 'RPC_FAILED', message: /did not run/ })
  const second = a.channel.rpc('echo')
  t.is(await group.within(100, second.call(b.channel.local, 'late')), 'late')
  t.deepEqual(runs, ['early', 'late'])
  await group.within(1_000, a.leave())
  await t.throwsAsync(second.call(b.channel.local, 'left'), { code: 'INVALID_STATE' })
})

const ENDS: Record<string, [limitMs: number, end: (cluster: Cluster) => Promise<unknown>]> = {
  leave: [5_000, cluster => cluster.leave()],
  stop: [5_000, cluster => cluster.channel.stop()],
  'a drain without its grace period': [20_000, cluster => cluster.drain({ graceMs: 0 })],
}
for (const [name, [limitMs, end]] of Object.entries(ENDS)) {
  for (const names of [
    ['a', 'hung'],
    ['a', 'hung', 'b'],
  ]) {
    test(`${name} takes at most ${limitMs} ms if one of ${names.length} members hangs`, async t => {
      const group = new StateGroup()
      const members = await group.inOrder(...names)
      const parts = members.map(partsOf)
      const [rpc] = members.map(({ channel }) => channel.rpc('work', () => new Promise(() => {})))
      const [a] = members as [Cluster]
      await group.run(500)
      group.pause('hung')
      parts[0]!.write('last')
      a.sessions.create({ attributes: [['cart', 'tea']] })
      void Promise.allSettled([a.channel.send(1), rpc!.request(1), rpc!.call(a.channel.local, 1)])
      await t.notThrowsAsync(group.within(limitMs, end(a)))
      if (parts[2] !== undefined) t.is(parts[2].read().messages, 1)
    })
  }
}
