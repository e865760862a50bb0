import test from 'ava'
import { BACKLOG_BYTES } from '../../lib/channel/pubsub/buffer-limit.js'
import type { Cluster } from '../../lib/index.js'
import { seeds } from '../helpers/seed.js'
import { StateGroup } from '../helpers/state-group.js'

/** The numbers of all messages that the publisher had received or published, by member. */
type Seen = Record<string, number>

for (const seed of seeds(5)) {
  test(`pubsub delivers in causal order over uneven links and through pauses, seed ${seed}`, async t => {
    const names = ['a', 'b', 'c', 'd']
    const faults: string[] = []
    const seenBy = new Map<string, Seen>()
    const random = (limit: number): number => group.sim.random.uint32() % limit
    const speak = (cluster: Cluster): void => {
      const seen = seenBy.get(cluster.name)!
      seen[`sent by ${cluster.name}`] = (seen[`sent by ${cluster.name}`] ?? 0) + 1
      cluster.channel.pubsub<Seen>('talk').publish('said', seen)
    }
    const open = (cluster: Cluster): void => {
      const seen: Seen = {}
      seenBy.set(cluster.name, seen)
      cluster.channel.pubsub<Seen>('talk').subscribe('said', (before, from) => {
        for (const name of names)
          if ((before[name] ?? 0) > (seen[name] ?? 0)) faults.push(`${cluster.name} got ${from.name} before ${name}`)
        seen[from.name] = before[`sent by ${from.name}`]!
        if (random(5) === 0) speak(cluster)
      })
    }
    const group = new StateGroup({ seed, open })
    await group.inOrder(...names)
    await group.run(500)
    for (let round = 0; round < 20; round++) {
      const [paused, ...others] = [...names.slice(round % 4), ...names.slice(0, round % 4)]
      for (const from of names)
        for (const to of names) group.network.link(group.host(from).address, group.host(to).address).clogMs = random(60)
      group.pause(paused!)
      for (let left = random(40); left > 0; left--) {
        speak(group.node(others[random(3)]!))
        await group.run(random(30))
      }
      group.resume(paused!)
      await group.run(100)
    }
    await group.run(5_000)
    t.deepEqual(faults.slice(0, 3), [])
    const sent = names.map(name => seenBy.get(name)![`sent by ${name}`])
    for (const seen of seenBy.values())
      t.deepEqual(
        names.map(name => seen[name]),
        sent,
      )
  })
}

/** `b` answers each question of `a`. `delays` has how long each answer took from `b` to `c`. */
async function conversation() {
  const group = new StateGroup({ heapMiB: 256 })
  const [a, b, c] = await group.inOrder('a', 'b', 'c')
  const [asking, answering] = [a.channel.pubsub('talk'), b.channel.pubsub('talk')]
  const answer = (): void => answering.publish('answer', group.sim.now)
  const delays: number[] = []
  const listen = (): unknown =>
    c.channel.pubsub<number>('talk').subscribe('answer', sentMs => delays.push(group.sim.now - sentMs))
  return { group, a, c, ask: () => asking.publish('question', 1), answering, answer, listen, delays }
}

test('pubsub waits once for a message behind a broken link, and keeps the order again after the repair', async t => {
  const { group, c, ask, answering, answer, listen, delays } = await conversation()
  answering.subscribe('question', answer)
  listen()
  await group.run(500)
  group.partition(['a'], ['c'])
  for (let count = 0; count < 50; count++) {
    ask()
    await group.run(300)
  }
  const [first = 0, ...later] = delays
  t.true(first >= 250 && first < 260, String(first))
  t.deepEqual([later.length, later.filter(ms => ms > 10)], [49, []])

  group.heal()
  await group.run(15_000)
  const order: string[] = []
  for (const subject of ['question', 'answer']) c.channel.pubsub('talk').subscribe(subject, () => order.push(subject))
  group.network.link(group.host('a').address, group.host('c').address).clogMs = 100
  ask()
  await group.run(500)
  t.deepEqual(order, ['question', 'answer'])
})

for (const [state, change] of Object.entries<(group: StateGroup) => unknown>({
  'is still there': () => {},
  'has left': group => group.within(6_000, group.node('a').leave()),
  'cannot be reached': group => group.partition(['a'], ['c']),
})) {
  test(`pubsub does not wait for a message from before it was opened, whose publisher ${state}`, async t => {
    const { group, ask, answer, listen, delays } = await conversation()
    ask()
    await group.run(500)
    await change(group)
    listen()
    await group.run(50)
    answer()
    await group.run(500)
    t.deepEqual([delays.length, delays[0]! < 10], [1, true])
  })
}

test('pubsub delivers the waiting messages of a publisher before it reports the gap of its death', async t => {
  const { group, c, ask, answering, answer, listen, delays } = await conversation()
  answering.subscribe('question', answer)
  listen()
  const gaps: [string, number][] = []
  c.channel.pubsub('talk').on('gap', ({ name }) => gaps.push([name, delays.length]))
  await group.run(500)
  group.partition(['a'], ['c'])
  ask()
  await group.run(50)
  t.is(delays.length, 0)
  group.crash('b')
  await group.run(500)
  t.deepEqual([gaps, delays.length], [[['b', 1]], 1])
})

test('pubsub keeps the causal order after more messages have waited than fit into its memory', async t => {
  const { group, a, c, answering } = await conversation()
  const order: string[] = []
  answering.subscribe('question', () => answering.publish('answer', Buffer.alloc(500_000)))
  for (const subject of ['question', 'answer']) c.channel.pubsub('talk').subscribe(subject, () => order.push(subject))
  await group.run(500)
  group.network.link(group.host('a').address, group.host('c').address).clogMs = 100
  for (let bytes = 0; bytes < BACKLOG_BYTES / 2; bytes += 500_000) {
    a.channel.pubsub('talk').publish('question', 1)
    await group.run(300)
    t.deepEqual(order.splice(0), ['question', 'answer'])
  }
})
