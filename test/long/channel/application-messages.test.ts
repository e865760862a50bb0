import { randomBytes } from 'node:crypto'
import { deflateRawSync } from 'node:zlib'
import test from 'ava'
import * as fc from 'fast-check'
import { Fragments } from '../../../lib/channel/fragments.js'
import {
  type Cluster,
  type ClusterOptions,
  compress,
  createChannel,
  createCluster,
  dispatch,
  type SendReceipt,
  type TopicSendOptions,
  tcpFailureDetector,
} from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'

const MIB = 2 ** 20

/** Member `a` sends on the topic `news`. */
async function group(optionsOf: (name: string) => ClusterOptions = () => ({})) {
  const sim = new SimCluster<Cluster>({
    seed: 1,
    async launch({ name, runtime }) {
      if (name !== 'command') return await createCluster({ name, runtime, ...optionsOf(name) })
      const channel = createChannel({ name, runtime })
      await channel.start()
      return { channel } as Cluster
    },
  })
  const [a, b, c] = (await sim.started('a', 'b', 'c')) as [Cluster, Cluster, Cluster]
  const settled = async <T>(promise: Promise<T> | undefined, within = 60_000): Promise<T> => {
    let isSettled = false
    void Promise.allSettled([promise]).then(() => (isSettled = true))
    await sim.runUntil(() => isSettled, { within })
    return await promise!
  }
  const heard = { b: [] as Buffer[], c: [] as Buffer[] }
  for (const name of ['b', 'c'] as const)
    sim.node(name).channel.topic('news', { receive: bytes => void heard[name].push(bytes as Buffer) })
  const dropped: string[] = []
  a.channel.on('dropped', ({ member, reason }) => dropped.push(`${member.name} ${reason}`))
  const topic = a.channel.topic('news', { receive() {} })
  const send = (bytes: Uint8Array, options: TopicSendOptions = { ack: 'applied' }): Promise<SendReceipt> =>
    new Promise(resolve => topic.send(bytes, options, resolve))
  const session = a.sessions.create()
  /** One round trip, and not the time of what is queued. */
  const write = (): Promise<SendReceipt> =>
    settled(a.sessions.commit(session.set('n', sim.sim.now), { copies: 'all' }), 50)
  return { sim, a, b, c, settled, heard, dropped, topic, send, write }
}

test('a burst costs no session write, and each message arrives or is reported', async t => {
  const { sim, a, heard, dropped, send, write } = await group(() => ({ sender: { queueBytes: 100_000 } }))
  const receipts = Array.from({ length: 1_000 }, () => send(Buffer.alloc(1_000), {}))
  for (let n = 0; n < 66_000; n++) void a.map('m').setAcked('k', n)
  t.like(await write(), { outcome: 'met', faulty: [] })
  await sim.run(1_000)
  t.true(dropped.length > 0)
  t.is(heard.b.length + heard.c.length + dropped.length, 2_000)
  t.is((await Promise.all(receipts)).filter(({ outcome }) => outcome === 'met').length, heard.b.length)
})

test('a sender that waits for room loses nothing, except at a silent member', async t => {
  const { sim, a, heard, dropped, topic, settled } = await group(() => ({ sender: { queueBytes: 100_000 } }))
  const bytes = Buffer.alloc(20_000)
  const sendAll = async (): Promise<void> => {
    for (let n = 0; n < 1_000; n++) await a.channel.whenRoom().then(() => topic.send(bytes.fill(n % 256)))
  }
  sim.pause('c')
  await settled(sendAll())
  await settled(a.leave())
  await sim.run(1_000)
  t.deepEqual(
    heard.b.map(one => one.at(-1)),
    Array.from({ length: 1_000 }, (_, n) => n % 256),
  )
  t.deepEqual([dropped.length, dropped.every(text => text.startsWith('c '))], [1_000, true])
})

test('a member that leaves first delivers the messages that are on their way', async t => {
  const { sim, a, heard, dropped, topic, send, settled } = await group()
  await settled(send(Buffer.of(0)))
  sim.network.link(sim.host('a').address, sim.host('b').address).clogMs = 100
  for (let n = 0; n < 10; n++) topic.send(Buffer.alloc(20_000))
  await settled(a.leave())
  t.deepEqual([heard.b.length, dropped], [11, []])
})

test('a listener may return nothing, throw or reject', async t => {
  const { a, b, settled, write } = await group()
  const errors: string[] = []
  b.channel.on('listenerError', (error, topic) => errors.push(`${topic} ${error}`))
  b.channel.on('message', () => Promise.reject('late'))
  const listeners = {
    nothing() {},
    number: () => 7 as never,
    rejects: () => Promise.reject('late'),
    throws: () => JSON.parse(''),
  }
  const options = { to: [b.channel.local.id], ack: 'applied' } as const
  for (const [name, receive] of Object.entries(listeners)) {
    b.channel.topic(name, { receive })
    const receipt = new Promise<SendReceipt>(resolve =>
      a.channel.topic(name, { receive }).send(Buffer.of(1), options, resolve),
    )
    t.is((await write()).outcome, 'met')
    t.is((await settled(receipt)).outcome, name === 'throws' ? 'short' : 'met', name)
  }
  await settled(a.channel.send(1, options))
  t.regex(errors.join(), /^rejects late,throws SyntaxError.*,~application late$/)
})

test('a receipt counts a named member that is gone, and no command', async t => {
  const { sim, a, b, c, settled, send } = await group()
  const [rpc] = [a, b, c].map(({ channel }) => channel.rpc('vote', () => true))
  const to = a.members.map(({ id }) => id)
  await sim.started('command')
  sim.crash('c')
  await sim.run(2_000)
  t.like(await settled(send(Buffer.of(1))), { outcome: 'met', wanted: 1 })
  t.like(await settled(send(Buffer.of(1), { to, ack: 'applied' })), {
    outcome: 'short',
    wanted: 2,
    faulty: [{ reason: 'disappeared' }],
  })
  t.like(await settled(rpc!.request(1)), { complete: true })
  t.like(await settled(rpc!.request(1, { to })), { complete: false, replies: [{ value: true }] })
  for (const options of [{ to: a.members }, { ack: true }, { timeoutMs: Number.NaN }])
    await t.throwsAsync(send(Buffer.of(1), options as never), { code: 'INVALID_OPTION' })
  await t.throwsAsync(send('text' as never), { message: /^Option payload/ })
})

test('a large message keeps its place, and is refused above the limit of sender or receiver', async t => {
  const { a, b, heard, dropped, send, settled, write, sim } = await group(name => ({
    receiver: { maxMessageBytes: (name === 'c' ? 2 : 16) * MIB },
  }))
  const large = randomBytes(16 * MIB)
  const receipts = [Buffer.of(1), large, Buffer.of(2), large].map(bytes => send(bytes))
  t.is((await write()).outcome, 'met')
  await settled(Promise.all(receipts))
  await sim.run(1_000)
  t.true(Buffer.concat(heard.b).equals(Buffer.concat([Buffer.of(1), large, Buffer.of(2)])))
  t.deepEqual([heard.c.length, dropped], [2, ['b queue-full', 'c queue-full', 'c rejected']])
  await t.throwsAsync(send(Buffer.alloc(16 * MIB + 1)), { name: 'MessageTooLargeError' })
  const [rpc] = [a, b].map(({ channel }) => channel.rpc('echo', value => value))
  t.true(
    (await settled(rpc!.request('x'.repeat(3 * MIB), { mode: 'first' }))).replies[0]?.value === 'x'.repeat(3 * MIB),
  )
})

test('unfinished messages have a bound in memory and in time, whatever the pieces say', async t => {
  const { sim, a } = await group()
  const fragments = new Fragments(sim.member('a').runtime.clock, 1_000)
  const word = fc.constantFrom(0, 1, 2, 5, 1_000, 2_000, 2 ** 32 - 1)
  for (const [number, size, offset, tail] of await fc.sample(
    fc.tuple(fc.nat(50), word, word, fc.uint8Array({ max: 3 })),
    {
      numRuns: 5_000,
    },
  )) {
    const piece = Buffer.concat([Buffer.from(Uint32Array.of(number, size, offset).buffer).swap32(), tail])
    fragments.receive(piece, a.channel.local, ({ payload }) => {
      t.is(payload.length, size)
      return 'applied'
    })
    t.true(fragments.heldBytes <= 4 * 2_024)
  }
  t.true(fragments.heldBytes > 0)
  await sim.run(31_000)
  t.is(fragments.heldBytes, 0)
})

test('compress packs only for members that unpack, and they unpack no more than their limit', async t => {
  const sizes: Record<string, number> = {}
  const { b, heard, send, settled, write } = await group(name => ({
    interceptors: [
      dispatch(),
      tcpFailureDetector(),
      ...(name === 'c' ? [] : [compress({ minBytes: 10 })]),
      {
        name: 'sizes',
        receive(message, from, next) {
          if (message.topic.endsWith('news')) sizes[name] = message.payload.length
          return next(message, from)
        },
      },
    ],
  }))
  const text = Buffer.from('tea '.repeat(10_000))
  t.is((await settled(send(text))).outcome, 'met')
  t.deepEqual([sizes['b']! < 1_000, sizes['c']], [true, text.length])
  t.is((await write()).outcome, 'met')
  for (const bytes of [deflateRawSync(Buffer.alloc(MIB + 1)), Buffer.of(255, 255)]) {
    t.is(
      compress().receive?.({ topic: '~z:news', payload: bytes }, b.channel.local, () => 'applied'),
      'rejected',
    )
  }
  t.deepEqual([heard.b, heard.c], [[text], [text]])
})
