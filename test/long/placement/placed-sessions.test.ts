import test from 'ava'
import { SessionUnavailableError } from '../../../lib/base/errors.js'
import { allReady, holdersOf, placedGroup, settled, stored } from '../../simulation/placement/placed-group.js'

test('each session lies on two of five members, and every member can load and change it', async t => {
  const group = await placedGroup(1, ['a', 'b', 'c', 'd', 'e'])
  const ids = group.members.map(({ name, node }) => node!.sessions.create({ attributes: [['by', name]] }).id)
  await group.run(2_000)
  for (const id of ids) t.is(holdersOf(group, id).length, 2)
  for (const { name, node } of group.members) {
    for (const id of ids) {
      t.is((await settled(group, node!.store.load(id, []))) ?? 'here', 'here')
      const session = node!.sessions.find(id)
      t.truthy(session, `${name} finds ${id}`)
      const receipt = node!.sessions.commit(session!.set(name, true), { ack: 'applied', copies: 1 })
      t.is((await settled(group, receipt))?.outcome, 'met')
    }
  }
  const { node } = group.members[0]!
  for (const id of ids) {
    await settled(group, node!.store.load(id, []))
    t.deepEqual(node!.sessions.find(id)?.names().sort(), ['a', 'b', 'by', 'c', 'd', 'e'])
  }
})

test('a member without partitions caches what it loads, and counts a write that no owner gets', async t => {
  const group = await placedGroup(1, ['a', 'b', 'c'], { weight: name => (name === 'c' ? 0 : 1) })
  const { store, sessions } = group.node('c')
  const { id } = group.node('a').sessions.create()
  await settled(group, store.load(id, []))
  await settled(group, store.load('unknown', []))
  t.deepEqual(
    [store.partitions.copies.size, store.partitions.led.size, store.stats().records, store.cached],
    [0, 0, 0, 1],
  )
  group.partition(['c'], ['a', 'b'])
  const write = sessions.commit(sessions.find(id)!.set('a', 1), { ack: 'applied', copies: 1 })
  t.is(await settled(group, stored(write)), undefined)
  t.is(store.unacknowledged.lost, 1)
})

test('a member that is cut off does not take a session for expired that others may have used', async t => {
  const group = await placedGroup(1, ['a', 'b', 'c'], { weight: name => (name === 'c' ? 0 : 1) })
  const { id } = group.node('a').sessions.create({ maxInactiveInterval: 10 })
  const { sessions } = group.node('c')
  await settled(group, sessions.load?.(id))
  t.truthy(sessions.find(id))
  await group.run(8_000)
  group.node('a').sessions.find(id)?.touch()
  group.partition(['c'], ['a', 'b'])
  await group.run(2_100)
  const refused = t.throwsAsync(sessions.load?.(id) as Promise<unknown>, { instanceOf: SessionUnavailableError })
  await settled(group, refused)
})

test('a partition is not given away while a member that may take it is arriving', async t => {
  const counts = new Set<number>()
  // When the others see the new member depends on the seed.
  for (let afterMs = 100; afterMs <= 400; afterMs += 20) {
    const group = await placedGroup(afterMs, ['a', 'c'], {
      partitions: 4,
      closed({ channel }, partition) {
        const isKnown = channel.members.some(({ name }) => name === 'b')
        const copies = group.members.filter(
          ({ node }) => node?.store.partitions.copies.get(partition)?.isComplete === true,
        )
        if (isKnown) counts.add(copies.length)
      },
    })
    // Time for the new member to be seen between a question and its answer.
    group.network.setQuality({ minDelayMs: 50, maxDelayMs: 100 })
    void group.start('b')
    await group.run(afterMs)
    const left = group.node('a').leave()
    await settled(group, left)
  }
  t.deepEqual([...counts], [2])
})

test('a member that was taken for ended and comes back is believed again', async t => {
  // A firewall refused its port, as if its process had ended.
  const group = await placedGroup(1, ['a', 'b', 'c'], { hasEnded: () => true })
  group.partition(['a', 'b'], ['c'])
  await group.runUntil(() => group.node('a').channel.members.length === 1, { within: 30_000 })
  await group.run(10_000)
  group.heal()
  await allReady(group)
  // Its partitions change, and the others must hear of it.
  await group.started('d')
  await allReady(group)
  await group.run(10_000)
  const { partitions } = group.node('a').store
  const { channel, store } = group.node('c')
  for (let partition = 0; partition < 16; partition++) {
    const copy = store.partitions.copies.get(partition)
    t.is(partitions.opened(channel.local.id, partition)?.openedAtMs, copy?.openedAtMs, `partition ${partition}`)
  }
})

test('a new member does not wait for one that has left for good before it came', async t => {
  const group = await placedGroup(1, ['a', 'b', 'c'])
  group.crash('c')
  await group.run(5_000)
  await group.started('d')
  await allReady(group)
  const { store } = group.node('d')
  t.is(await settled(group, store.load('unknown', [])), 'none')
  group.crash('b', { powerLoss: true })
  await group.run(15_000)
  await group.started('e')
  await allReady(group)
  t.is(await settled(group, group.node('e').store.load('unknown', [])), 'busy')
  await group.run(60_000)
  t.is(await settled(group, group.node('e').store.load('unknown', [])), 'none')
})

test('a write is sent to the other copies only, however many members there are', async t => {
  for (const names of [
    ['a', 'b', 'c'],
    ['a', 'b', 'c', 'd', 'e', 'f', 'g'],
  ]) {
    let sent = 0
    const isLost = ({ kind }: { readonly kind: string }): boolean => {
      if (kind === 'delta') sent++
      return false
    }
    const group = await placedGroup(1, names, { backupCopies: 2, isLost })
    const { sessions } = group.node('a')
    const session = sessions.create({ attributes: [['cart', 1]] })
    t.is((await settled(group, sessions.commit(session.set('cart', 2), { ack: 'applied', copies: 2 })))?.outcome, 'met')
    t.is(sent, 4, 'two writes, to two members each')
  }
})
