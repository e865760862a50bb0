import test from 'ava'
import type { Cluster, RpcChannel, RpcError } from '../../lib/index.js'
import { seeds } from '../helpers/seed.js'
import { StateGroup } from '../helpers/state-group.js'

const KEYS = Array.from({ length: 400 }, (_, key) => `room ${key}`)

/** Each member responds with its name, except `web`, which has no handler. `runs` has the requests in the order in which they ran. */
function rooms(seed = 1) {
  const runs: unknown[] = []
  const rpcs = new Map<string, RpcChannel<unknown, string>>()
  const open = ({ name, channel }: Cluster): void => {
    const handler = (request: unknown): string => {
      runs.push(request)
      return name
    }
    rpcs.set(
      channel.local.isClient ? 'client' : name,
      channel.rpc<unknown, string>('rooms', name === 'web' ? undefined : handler),
    )
  }
  const group = new StateGroup({ seed, open })
  const rpc = (name: string): RpcChannel<unknown, string> => rpcs.get(name)!
  const owners = (name: string): unknown[] => KEYS.map(key => rpc(name).owner(key)?.name)
  return { group, runs, rpc, owners, keyOf: (owner: string) => KEYS[owners('web').indexOf(owner)]! }
}

test('all members choose the same owner among those with a handler, and a change moves only its share', async t => {
  const { group, owners } = rooms()
  await group.inOrder('a', 'b', 'c', 'web', 'client', 'store')
  await group.run(100)
  const before = owners('web')
  for (const name of ['a', 'b', 'c', 'client']) t.deepEqual(owners(name), before)
  t.deepEqual([...new Set(before)].sort(), ['a', 'b', 'c'])

  await group.started('d')
  await group.run(100)
  const moved = owners('a').filter((owner, at) => owner !== before[at])
  t.deepEqual(new Set(moved), new Set(['d']))
  t.true(moved.length > 60 && moved.length < 140, String(moved.length))

  void group.node('d').drain()
  await group.run(100)
  for (const name of ['a', 'd', 'web']) t.deepEqual(owners(name), before, 'a member that drains owns nothing')
})

for (const seed of seeds(3)) {
  test(`a rolling restart fails no callOwner, and runs none twice, seed ${seed}`, async t => {
    const { group, runs, rpc } = rooms(seed)
    await group.inOrder('a', 'b', 'c', 'web')
    // Goodbyes and announcements can then overtake requests, because they use other connections.
    group.network.setQuality({ minDelayMs: 1, maxDelayMs: 15 })
    const calls: Promise<unknown>[] = []
    const callUntil = async (isDone: () => boolean): Promise<void> => {
      for (let step = 0; !isDone() && step < 5_000; step++) {
        for (const { name, node } of group.members)
          if (node?.state === 'ready') calls.push(rpc(name).callOwner(`room ${calls.length}`, calls.length))
        await group.run(4)
      }
      t.true(isDone())
    }
    for (const name of ['a', 'b', 'c']) {
      const member = group.node(name)
      void member.drain({ graceMs: seed === 1 ? 100 : 0 })
      await callUntil(() => member.state === 'left')
      const successor = group.start(`${name}2`)
      await callUntil(() => successor.node !== undefined)
    }
    await group.within(5_000, Promise.all(calls))
    t.deepEqual([runs.length, new Set(runs).size], [calls.length, calls.length])
  })
}

test('callOwner goes on to the next owner if the handler is gone, and rejects if there is none', async t => {
  const { group, rpc, keyOf } = rooms()
  await group.inOrder('a', 'b', 'web')
  await group.run(100)
  const key = keyOf('a')
  rpc('a').close()
  t.is(await group.within(100, rpc('web').callOwner(key, 1)), 'b')
  rpc('b').close()
  const error = await t.throwsAsync(group.within(100, rpc('web').callOwner(key, 1)), {
    message: /no member has a handler/,
  })
  t.like(error, { code: 'RPC_FAILED', reason: 'no-member', mayHaveRun: false })
  t.is(rpc('web').owner(key), undefined)
  t.throws(() => rpc('web').owner(7 as never), { code: 'INVALID_OPTION' })
})

test('callOwner rejects if the owner is overloaded, hangs or dies, and a silent member loses its keys', async t => {
  const { group, runs, rpc, keyOf } = rooms()
  const [a] = await group.inOrder('a', 'b', 'c', 'web')
  await group.run(100)
  const [ofA, ofB, ofC] = [keyOf('a'), keyOf('b'), keyOf('c')]
  const failure = (key: string): Promise<unknown> =>
    rpc('web')
      .callOwner(key, 1)
      .catch(({ member, reason, mayHaveRun }: RpcError) => `${member.name} ${reason} ${mayHaveRun}`)
  rpc('a').handle(() => new Promise(() => {}))
  void Promise.allSettled(Array.from({ length: 4_096 }, () => rpc('a').call(a.channel.local, 1)))
  t.is(await group.within(100, failure(ofA)), 'a rejected false')
  rpc('a').close()

  group.pause('b')
  const hung = failure(ofB)
  await group.run(2_000)
  t.is(rpc('web').owner(ofB)?.name, 'c')
  t.is(await group.within(1_100, hung), 'b timeout true')
  t.deepEqual(runs, [])
  group.resume('b')
  await group.run(500)
  t.is(rpc('web').owner(ofB)?.name, 'b')

  const killed = failure(ofC)
  group.crash('c')
  t.is(await group.within(100, killed), 'c disappeared true')
})

test('the first calls of members that open an RPC at the same moment go to one owner', async t => {
  const group = new StateGroup()
  const members = await group.inOrder('a', 'b', 'client')
  const calls = members.map(({ name, channel }) => channel.rpc('rooms', () => name).callOwner('key', 1))
  t.is(new Set(await group.within(100, Promise.all(calls))).size, 1)
})

test('a member without another candidate calls its own handler, also while it drains', async t => {
  const { group, rpc } = rooms()
  const [a] = await group.inOrder('a')
  void a.drain()
  t.is(await group.within(100, rpc('a').callOwner('key', 1)), 'a')
})

test('a lost announcement is repeated', async t => {
  const { group, rpc, owners } = rooms()
  await group.inOrder('a', 'b', 'web')
  await group.run(100)
  group.forgetConnections(['a'], ['web'])
  rpc('a').close()
  await group.run(10_000)
  t.deepEqual(new Set(owners('web')), new Set(['b']))
})

for (const caller of ['web', 'a']) {
  test(`leave lets a slow call by key finish, which ${caller} has made`, async t => {
    const { group, rpc, keyOf } = rooms()
    await group.inOrder('a', 'b', 'web')
    await group.run(100)
    const { promise, resolve } = Promise.withResolvers<void>()
    rpc('a').handle(() => promise.then(() => 'slow'))
    const call = rpc(caller).callOwner(keyOf('a'), 0, { timeoutMs: 10_000 })
    await group.run(100)
    const left = group.node('a').leave()
    await group.run(3_000)
    resolve()
    t.is(await group.within(100, call), 'slow')
    await group.within(500, left)
  })
}
