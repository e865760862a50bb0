import test, { type ExecutionContext } from 'ava'
import { AdminService, metricsText } from '../../../lib/admin/index.js'
import { encodeNote } from '../../../lib/channel/pubsub/notes.js'
import { type Cluster, type ClusterOptions, createCluster, type PubSub } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { StateGroup } from '../../helpers/state-group.js'
import { PubSubLedger } from '../../simulation/pubsub-ledger.js'

type Sim = SimCluster<Cluster>

/** Members that subscribe at their start, except `plain`. The one named `client` is a client. */
async function group(options: ClusterOptions = {}, names = ['a', 'b', 'c']) {
  const ledger = new PubSubLedger()
  const sim: Sim = new SimCluster({
    seed: 1,
    async launch({ name, runtime }) {
      const cluster = await createCluster({ name, runtime, mode: name === 'client' ? 'client' : 'member', ...options })
      if (name !== 'plain') ledger.subscribe(cluster.channel)
      return cluster
    },
  })
  await sim.started(...names)
  await sim.run(500)
  const nodes = (): Cluster[] =>
    sim.members.flatMap(({ node, name }) => (node && name !== 'plain' && node.state !== 'left' ? node : []))
  return {
    sim,
    ledger,
    nodes,
    bus: (name: string) => sim.node(name).channel.pubsub('ledger'),
    faults: () => ledger.faults(nodes().map(({ channel }) => channel)),
    publish(name: string, count = 1, bytes = 0): void {
      for (let at = 0; at < count; at++) ledger.publish(sim.node(name).channel, bytes)
    },
    async stop(name: string): Promise<void> {
      void sim.node(name).drain({ graceMs: 0 })
      await sim.runUntil(() => sim.node(name).state === 'left', { within: 15_000 })
      sim.crash(name)
    },
  }
}

const cut = (sim: Sim): void => sim.partition(['a', 'b'], ['c'])
const OUTAGES: Record<string, [ms: number, begin: (sim: Sim) => void]> = {
  'a network partition of 1.5 s': [1_500, cut],
  'a network partition of 20 s': [20_000, cut],
  'a one-way network partition': [8_000, sim => sim.cut(['c'], ['a'])],
  'a pause of 20 s': [20_000, sim => sim.pause('c')],
  'connections that a firewall has forgotten': [5_000, sim => sim.forgetConnections(['a'], ['c'])],
}
for (const [outage, [ms, begin]] of Object.entries(OUTAGES)) {
  test(`pubsub loses nothing through ${outage}`, async t => {
    const { sim, bus, publish, faults } = await group()
    begin(sim)
    for (let at = 0; at < ms; at += 100) {
      publish('a')
      await sim.run(100)
    }
    sim.heal()
    if (sim.member('c').state === 'paused') sim.resume('c')
    await sim.run(15_000)
    t.deepEqual([faults(), bus('c').stats().delivered], [[], ms / 100])
  })
}

const BURSTS: Record<string, [count: number, bytes: number, options?: ClusterOptions]> = {
  '10,000 messages of 1 KB': [10_000, 1_000],
  'two messages of 12 MB': [2, 12_000_000],
  'more than a small queue takes': [2_000, 1_000, { sender: { queueBytes: 65_536, poolSize: 3 } }],
}
for (const [burst, [count, bytes, options]] of Object.entries(BURSTS)) {
  test(`pubsub delivers ${burst} from one loop`, async t => {
    const { sim, ledger, bus, publish, faults } = await group(options)
    publish('a', count, bytes)
    await sim.runUntil(() => ['a', 'b', 'c'].every(name => bus(name).stats().delivered === count), { within: 30_000 })
    t.deepEqual([faults(), ledger.gaps], [[], 0])
  })
}

test('pubsub reports a gap if a loop overflows the buffer, which is bounded and empties after a minute', async t => {
  const { sim, bus, publish, faults } = await group({}, ['a', 'b'])
  publish('a', 80, 500_000)
  t.true(bus('a').stats().bufferedBytes <= 32 * 2 ** 20)
  await sim.run(61_000)
  for (const name of ['a', 'b']) t.like(bus(name).stats(), { gaps: 1, bufferedBytes: 0 })
  t.deepEqual([faults(), bus('b').stats().delivered > 60], [[], true])
})

/** Collects the texts of the warning that messages were dropped. */
function droppedWarnings(t: ExecutionContext): () => Promise<string[]> {
  const texts: string[] = []
  const listener = (warning: Error & { code?: string }): unknown =>
    warning.code === 'TRIBELINE_MESSAGE_DROPPED' && texts.push(warning.message)
  process.on('warning', listener)
  t.teardown(() => void process.off('warning', listener))
  return () => new Promise(resolve => setImmediate(resolve, texts))
}

for (const [title, names, loops] of [
  ['one loop', 1, 1],
  ['120 loops on one name', 1, 120],
  ['a loop on each of 20 names, in a small process', 20, 1],
] as const) {
  test.serial(`pubsub: a publisher that awaits whenRoom loses nothing, with ${title}`, async t => {
    const warnings = droppedWarnings(t)
    const sim = new StateGroup({ heapMiB: 128 })
    const [a, b] = await sim.inOrder('a', 'b')
    sim.network.link(sim.host('a').address, sim.host('b').address).clogMs = 30
    const buses = [a, b].map(one => Array.from({ length: names }, (_, at) => one.pubsub(`name-${at}`)))
    for (const bus of buses.flat()) bus.subscribe('row', () => {})
    const job = async (bus: PubSub): Promise<void> => {
      for (let count = 0; count < 120 / names / loops; count++) {
        await bus.whenRoom()
        bus.publish('row', Buffer.alloc(400_000))
      }
    }
    await sim.within(60_000, Promise.all(buses[0]!.flatMap(bus => Array.from({ length: loops }, () => job(bus)))))
    await sim.run(5_000)
    for (const bus of buses.flat()) t.like(bus.stats(), { delivered: 120 / names, gaps: 0 })
    t.deepEqual(await warnings(), [])
  })
}

test('pubsub: a script that awaits whenRoom and leaves loses no small messages to a slow subscriber', async t => {
  const { sim, bus } = await group({}, ['a', 'client'])
  const job = async (): Promise<void> => {
    for (let row = 0; row < 8_000; row++) {
      await bus('client').whenRoom()
      bus('client').publish('row', row)
    }
    await sim.node('client').leave()
  }
  let [received, paid, isDone] = [0, 0, false]
  bus('a').subscribe('row', () => received++)
  void job().then(() => (isDone = true))
  while (!isDone) {
    await sim.run(2)
    t.true(bus('client').stats().published - received <= 256)
    if (received === paid) continue
    // The subscriber needs 5 ms for each message.
    sim.pause('a')
    await sim.run(5 * (received - paid))
    sim.resume('a')
    paid = received
  }
  t.like(bus('a').stats(), { delivered: 8_000, gaps: 0 })
})

for (const [pauseMs, delivered] of [
  [3_500, 1],
  [9_000, 0],
] as const) {
  test.serial(
    `pubsub: a command reaches a server that is paused for ${pauseMs} ms during its join, or warns`,
    async t => {
      const warnings = droppedWarnings(t)
      const { sim, bus, publish } = await group({}, ['a', 'b'])
      sim.pause('b')
      const endMs = sim.sim.now + pauseMs
      await sim.started('client')
      publish('client')
      void sim.node('client').leave()
      await sim.run(endMs - sim.sim.now)
      sim.resume('b')
      await sim.run(5_000)
      t.is(bus('b').stats().delivered, delivered)
      t.is(
        (await warnings()).filter(text => text.startsWith('b may lack messages of the pub/sub ledger')).length,
        1 - delivered,
      )
    },
  )
}

test.serial('pubsub: a stalled subscriber holds a publisher up once, and the others miss nothing', async t => {
  const warnings = droppedWarnings(t)
  const { sim, bus, publish } = await group({ membership: { hungGraceMs: 60_000 } })
  const waits: number[] = []
  const job = async (): Promise<void> => {
    for (let count = 0; count < 100; count++) {
      const sinceMs = sim.sim.now
      await bus('a').whenRoom()
      waits.push(sim.sim.now - sinceMs)
      publish('a', 1, 400_000)
    }
  }
  sim.pause('c')
  void job()
  await sim.runUntil(() => bus('b').stats().delivered === 100, { within: 8_000 })
  t.deepEqual(
    waits.filter(ms => ms > 200).map(ms => Math.round(ms / 1_000)),
    [5],
  )
  t.regex(
    (await warnings()).join(),
    /ledger has dropped messages that c had not confirmed. That member does not respond/,
  )
})

test.serial('pubsub: all names share one limit, and a publisher that overruns it is warned', async t => {
  const warnings = droppedWarnings(t)
  const sim = new StateGroup({ heapMiB: 320 })
  const [a, b] = await sim.inOrder('a', 'b')
  const buses = Array.from({ length: 20 }, (_, at) => a.pubsub(`tenant-${at}`))
  const keptMiB = (): number => buses.reduce((sum, bus) => sum + bus.stats().bufferedBytes, 0) / 2 ** 20
  for (let round = 0; round < 8; round++) {
    for (const bus of buses) bus.publish('pictures', Buffer.alloc(500_000))
    await sim.run(100)
  }
  t.true(keptMiB() > 30 && keptMiB() <= 40, String(keptMiB()))
  t.deepEqual(await warnings(), [], 'nobody has missed a message')
  b.pubsub('tenant-0')
  await sim.run(100)
  for (let count = 0; count < 80; count++) buses[0]!.publish('pictures', Buffer.alloc(500_000))
  t.regex((await warnings()).join(), /tenant-0 has dropped .* Await whenRoom\(\) before each publish/)
  await sim.within(5_000, a.leave())
  t.is(keptMiB(), 0)
})

for (const [ms, expected] of [
  [10_000, { delivered: 2, gaps: 0 }],
  [70_000, { delivered: 1, gaps: 1 }],
] as const) {
  test(`pubsub: a publisher that is first met ${ms / 1_000} s after its message causes ${expected.gaps} gaps`, async t => {
    const { sim, bus, publish } = await group({}, ['a', 'b'])
    cut(sim)
    await sim.started('c')
    publish('c')
    await sim.run(ms)
    publish('c')
    sim.heal()
    await sim.run(10_000)
    t.like(bus('a').stats(), expected)
  })
}

test('pubsub: a machine that is suspended right after it has subscribed misses nothing', async t => {
  const { sim, ledger, bus, publish } = await group({}, ['a', 'plain'])
  ledger.subscribe(sim.node('plain').channel)
  sim.partition(['a'], ['plain'])
  sim.suspend('plain')
  publish('a')
  await sim.run(20_000)
  sim.wake('plain')
  sim.heal()
  await sim.run(10_000)
  t.is(bus('plain').stats().delivered, 1)
})

test('pubsub: a rolling restart causes no gap, and a new subscriber gets no history', async t => {
  const { sim, ledger, nodes, bus, publish, stop, faults } = await group({}, ['a', 'b', 'c', 'plain'])
  await stop('plain')
  for (const name of ['a', 'b', 'c']) {
    for (const node of nodes()) publish(node.name, 2_000, 1_000)
    await stop(name)
    await sim.run(100)
    await sim.started(name)
    for (const node of nodes()) publish(node.name)
    await sim.run(1_000)
    t.is(bus(name).stats().delivered, 3)
  }
  t.deepEqual([faults(), ledger.gaps], [[], 0])
})

test('pubsub reports a gap if a publisher dies, or leaves while the subscriber is paused', async t => {
  const { sim, bus, publish, stop, faults } = await group()
  const [gaps, dropped]: [string[], string[]] = [[], []]
  bus('c').on('gap', ({ name }) => gaps.push(name))
  sim.node('b').channel.on('dropped', ({ member }) => dropped.push(member.name))
  sim.crash('a')
  await sim.run(1_000)
  sim.pause('c')
  publish('b', 3_000, 1_000)
  await stop('b')
  sim.resume('c')
  await sim.run(10_000)
  t.deepEqual([gaps, dropped, faults()], [['a', 'b'], ['c'], []])
})

test('pubsub: a client subscribes, and what it publishes just before it leaves arrives', async t => {
  const { sim, ledger, bus, publish, stop } = await group()
  await sim.started('client')
  publish('client', 3_000, 1_000)
  await stop('client')
  await sim.started('client')
  publish('a')
  await sim.run(1_000)
  t.deepEqual([bus('b').stats().delivered, bus('client').stats().delivered, ledger.gaps], [3_001, 1, 0])
})

test('pubsub sends nothing when idle or to a member without the name', async t => {
  const sent: string[] = []
  const spy: NonNullable<ClusterOptions['interceptors']>[number] = {
    name: 'spy',
    send(message, next) {
      if (message.topic.startsWith('~pubsub')) sent.push(...message.to.map(({ name }) => name))
      next(message)
    },
  }
  const { sim, publish } = await group({ interceptors: [spy] }, ['a', 'b', 'c', 'plain'])
  sent.length = 0
  publish('a')
  await sim.run(1_000)
  t.deepEqual([...new Set(sent.splice(0))].sort(), ['a', 'b', 'c'])
  await sim.run(10_000)
  t.deepEqual(sent, [])
})

test('subscribe: subjects, signals, copies and failing listeners', async t => {
  const { sim, bus, stop } = await group({}, ['a'])
  const [got, errors]: [unknown[], unknown[]] = [[], []]
  const aborter = new AbortController()
  const one = bus('a').on('listenerError', error => errors.push(error))
  one.subscribe('x', () => Promise.reject('rejected'))
  one.subscribe('x', (value, from) => got.push([value, from.name]), { signal: aborter.signal })
  one.subscribe('x', () => got.push('aborted'), { signal: AbortSignal.abort() })
  one.subscribe('x', () => got.push('ended'))()
  one.subscribe('y', () => got.push('other subject'))
  const value = { at: new Date(1) }
  one.publish('x', value)
  value.at = new Date(2)
  t.deepEqual(got, [])
  await sim.run(10)
  aborter.abort()
  one.publish('x', 2)
  await sim.run(10)
  t.deepEqual(got, [[{ at: new Date(1) }, 'a']])
  t.deepEqual(errors, ['rejected', 'rejected'])
  t.throws(() => one.publish(7 as never, 1), { code: 'INVALID_OPTION' })
  t.throws(() => one.publish('x', Buffer.alloc(2 ** 24)), { code: 'MESSAGE_TOO_LARGE' })
  t.throws(() => sim.node('a').channel.pubsub('a b'), { code: 'INVALID_OPTION' })
  await stop('a')
  one.publish('x', 'after the end')
  t.is(one.stats().published, 2)
})

test('pubsub survives notes that make no sense, and shows in the status and the metrics', async t => {
  const { sim, bus, publish } = await group({}, ['a', 'plain'])
  const topic = sim.node('plain').channel.topic('~pubsub:ledger', { receive() {} })
  const notes = [
    { probe: { start: 1, nowMs: Number.NaN } },
    { position: { next: 2 ** 50 } },
    { position: { sinceMs: -Infinity, sent: 2 ** 50 } },
    { batch: { number: 1, messages: [{ subject: 'numbers', value: Buffer.from([0x92]) }] } },
    { batch: { number: 2, causes: [{ publisher: Buffer.from([1]), number: 1 }] } },
    { batch: { number: 3, causes: [{ publisher: Buffer.from(topic.local.id, 'hex'), number: 2 ** 50 }] } },
    { batch: { number: 4, causes: [{ publisher: Buffer.from(topic.local.id, 'hex'), number: 4 }] } },
  ]
  for (const bytes of [Buffer.from([0xff]), ...notes.map(encodeNote)]) topic.send(bytes)
  publish('a')
  await sim.run(1_000)
  t.like(bus('a').stats(), { delivered: 1, gaps: 1 })
  const admin = AdminService.of(sim.node('a'))
  const [report] = await Promise.all([admin.report(), sim.run(3_000)])
  t.deepEqual(report.realtime, [{ kind: 'pubsub', name: 'ledger', summary: '1 published, 1 gap', members: ['a'] }])
  t.regex((await metricsText(admin)).text, /pubsub_gaps_total\{.*name="ledger".*\} 1/)
})

test('the notes of pubsub keep their bytes', t => {
  const note = {
    batch: { number: 1, messages: [{ subject: 's', value: Buffer.from([2]) }] },
    probe: { nowMs: 2, start: 3, oldest: 4, sent: 5, round: 6, end: 7 },
    position: { next: 8, sinceMs: 2, sent: 9, round: 10 },
  }
  const parts = [
    '0a0a080112060a0173120102',
    '121309000000000000004010031804200528063007',
    '1a0f08081100000000000000401809200a',
  ]
  t.is(Buffer.from(encodeNote(note)).toString('hex'), parts.join(''))
  const causes = [{ publisher: Buffer.from([1]), number: 2, ageMs: 3 }]
  t.is(Buffer.from(encodeNote({ batch: { causes } })).toString('hex'), '0a091a070a010110021803')
})

test('pubsub: each subscriber gets a value of its own', async t => {
  const group = new StateGroup()
  const buses = (await group.inOrder('a', 'b')).map(member => member.pubsub<{ tags: string[]; bytes: Buffer }>('shop'))
  const offers: unknown[] = []
  for (const bus of [...buses, ...buses]) {
    bus.subscribe('offers', offer => {
      offer.tags.push('seen')
      offer.bytes[0]!++
      offers.push(offer)
    })
  }
  await group.run(1_000)
  buses[0]!.publish('offers', { tags: [], bytes: Buffer.of(1) })
  await group.run(1_000)
  t.deepEqual(offers, Array(4).fill({ tags: ['seen'], bytes: Buffer.of(2) }))
})
