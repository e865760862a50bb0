import { createSocket } from 'node:dgram'
import test from 'ava'
import { InvalidStateError, ListenError } from '../../lib/base/errors.js'
import { createNodeRuntime } from '../../lib/base/runtime/node-runtime.js'
import type { Runtime } from '../../lib/base/runtime/runtime.js'
import type { Channel } from '../../lib/channel/channel.js'
import { tcpFailureDetector } from '../../lib/channel/interceptors/tcp-failure-detector.js'
import { encodeDatagram } from '../../lib/channel/wire/datagram.js'
import { networkWith } from '../helpers/plain-runtime.js'
import { testWith } from '../helpers/platform.js'
import { channelRuntime, destroyAll, sees, testChannel, testGroup } from './channel-helpers.js'

test.after.always(destroyAll)

interface Watched {
  readonly runtime: Runtime
  /** Listeners and datagram sockets that are open. */
  readonly open: Set<string>
  /** Called before and after each of them is opened. */
  step: (what: string) => void
}

/** A runtime that knows what it has opened. */
function watched(): Watched {
  const runtime = createNodeRuntime()
  const { network } = runtime
  const open = new Set<string>()
  async function tracked<T extends { close(): void }>(what: string, opening: () => Promise<T>): Promise<T> {
    made.step(`before ${what}`)
    const opened = await opening()
    open.add(what)
    const close = opened.close.bind(opened)
    opened.close = () => {
      open.delete(what)
      close()
    }
    made.step(`after ${what}`)
    return opened
  }
  const tracking = networkWith(network, {
    listen: (endpoint, accept) => tracked('listener', () => network.listen(endpoint, accept)),
    bindDatagram: (options, handlers) => tracked('socket', () => network.bindDatagram(options, handlers)),
  })
  const made: Watched = { runtime: { ...runtime, network: tracking }, open, step() {} }
  return made
}

for (const moment of ['before listener', 'after listener', 'before socket', 'after socket']) {
  test(`stop during start, ${moment}: start rejects, nothing stays open`, async t => {
    const world = watched()
    const channel = testChannel(testGroup(), 'a', { runtime: world.runtime })
    let stopped: Promise<void> | undefined
    world.step = what => {
      if (what === moment) stopped = channel.stop()
    }
    await t.throwsAsync(channel.start(), { instanceOf: InvalidStateError })
    t.truthy(stopped)
    await stopped
    t.deepEqual([...world.open], [])
    await channel.stop()
    await t.throwsAsync(channel.start(), { instanceOf: InvalidStateError })
  })
}

test('a start that fails closes what it had opened', async t => {
  const noInterface = watched()
  const lost = testChannel(testGroup(), 'a', {
    runtime: noInterface.runtime,
    membership: { bind: '203.0.113.7' },
  })
  await t.throwsAsync(lost.start(), { instanceOf: ListenError })
  t.deepEqual([...noInterface.open], [])

  const failing = watched()
  const stops: string[] = []
  const broken = testChannel(testGroup(), 'b', {
    runtime: failing.runtime,
    interceptors: [
      {
        name: 'broken',
        start() {
          throw new RangeError('no such thing')
        },
        stop: () => stops.push('broken'),
      },
      tcpFailureDetector(),
    ],
  })
  await t.throwsAsync(broken.start(), { instanceOf: RangeError })
  t.deepEqual([...failing.open], [])
  t.deepEqual(stops, ['broken'])
})

testWith('multicast')('a forged goodbye removes no member, and a real one is noticed at once', async t => {
  const group = testGroup()
  const a = testChannel(group, 'a')
  const b = testChannel(group, 'b')
  await Promise.all([a.start(), b.start()])
  await Promise.all([sees(a, 'b'), sees(b, 'a')])
  const told: string[] = []
  a.on('memberDisappeared', ({ name }, reason) => told.push(`${name} ${reason}`))
  const before = a.stats()['verifications'] as number
  const forged = encodeDatagram({
    group: group.group,
    member: b.local,
    incarnation: 0,
    count: 1_000_000,
    view: b.group.viewHash(),
    leaving: true,
    clusterTime: b.clusterTime(),
    advertisements: [],
  })
  const socket = createSocket('udp4')
  await new Promise<void>(resolve => socket.bind(0, '127.0.0.1', resolve))
  socket.setMulticastInterface('127.0.0.1')
  socket.send(forged, group.multicastPort, '228.0.0.4')
  // Waits for the datagram to have been acted upon: each later message is a round trip of its own.
  const deadlineMs = channelRuntime.clock.monotonic() + 5_000
  while ((a.stats()['verifications'] as number) === before && channelRuntime.clock.monotonic() < deadlineMs) {
    await a.send('still there?', { ack: 'received' })
  }
  t.is(a.stats()['verifications'], before + 1)
  t.is((await a.send('still there', { ack: 'received' })).outcome, 'met')
  await sees(a, 'b')
  t.deepEqual(told, [])
  socket.close()

  const leftMs = channelRuntime.clock.monotonic()
  const gone = new Promise<void>(resolve => a.on('memberDisappeared', () => resolve()))
  await Promise.all([b.stop(), gone])
  t.deepEqual(told, ['b left'])
  t.true(channelRuntime.clock.monotonic() - leftMs < 1_000)
  await a.stop()
})

test('if members crash under load, all others notice at once', async t => {
  const group = testGroup()
  const names = ['a', 'b', 'c', 'd', 'e', 'f']
  const channels = names.map(name => testChannel(group, name))
  await Promise.all(channels.map(channel => channel.start()))
  await Promise.all(channels.map((channel, n) => sees(channel, ...names.filter((_, other) => other !== n))))
  let loaded = true
  const load = channels.slice(0, 3).map(async (channel: Channel) => {
    while (loaded) await channel.send(new Uint8Array(1_000), { ack: 'received' })
  })
  const delaysMs: number[] = []
  for (let count = names.length; count > 3; count--) {
    const victim = channels.pop() as Channel
    const survivors = channels.map(
      channel =>
        new Promise<string>(resolve => {
          channel.once('memberDisappeared', ({ name }, reason) => {
            delaysMs.push(channelRuntime.clock.monotonic() - startedMs)
            resolve(`${name} ${reason}`)
          })
        }),
    )
    const startedMs = channelRuntime.clock.monotonic()
    victim.destroy()
    const seen = await Promise.all(survivors)
    t.true(seen.every(what => what === `${names[count - 1]} dead`))
  }
  loaded = false
  await Promise.all(load)
  t.log(`noticed after ${delaysMs.map(Math.round).join(', ')} ms`)
  // Without the closed connections it would take more than `membership.dropTime`. A busy machine needs some of this.
  t.true(Math.max(...delaysMs) < 1_000)
  await Promise.all(channels.map(channel => channel.stop()))
})
