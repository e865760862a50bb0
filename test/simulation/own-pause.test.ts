import test, { type ExecutionContext } from 'ava'
import type { Clock, StreamHandlers } from '../../lib/base/runtime/runtime.js'
import { pollUntil, sleep } from '../../lib/base/runtime/time-limit.js'
import type { InterceptorContext } from '../../lib/channel/interceptor.js'
import { tcpFailureDetector } from '../../lib/channel/interceptors/tcp-failure-detector.js'
import { ChannelReceiver } from '../../lib/channel/transport/channel-receiver.js'
import { type Cluster, type ClusterOptions, createCluster } from '../../lib/index.js'
import { tomcatHome } from '../../lib/integrations/tomcat/index.js'
import { CatchUp } from '../../lib/replication/repair/catch-up.js'
import { StoredWrites } from '../../lib/replication/stored-writes.js'
import { LostLogins } from '../../lib/sessions/users/lost-logins.js'
import { Loader } from '../../lib/storage/placement/loader.js'
import { SimCluster } from '../../lib/testing/sim-cluster.js'
import { SimProcess } from '../../lib/testing/sim-process.js'
import { Simulator } from '../../lib/testing/simulator.js'
import { leave, settled } from './counters.js'

/** Each round draws anew whether timers or input come first after the pause. */
const ROUNDS = 6

async function group(t: ExecutionContext, optionsOf: (name: string) => ClusterOptions = () => ({})) {
  const sim = new SimCluster<Cluster>({
    seed: 1,
    launch: ({ name, runtime }) => createCluster({ name, runtime, ...optionsOf(name) }),
  })
  t.teardown(() => leave(sim))
  const [a, b] = (await sim.started('a', 'b')) as [Cluster, Cluster]
  /** Begins the work, and pauses member a. With `afterMs`, it runs for so long before. Returns the result of each round. */
  async function paused<T>(pauseMs: number, afterMs: number | undefined, work: () => T): Promise<Awaited<T>[]> {
    const results: Awaited<T>[] = []
    for (let round = 0; round < ROUNDS; round++) {
      await sim.run(500)
      const result = work()
      if (afterMs !== undefined) await sim.run(afterMs)
      sim.pause('a')
      await sim.run(pauseMs)
      sim.resume('a')
      results.push(await settled(sim, result))
    }
    return results
  }
  return { sim, a, b, paused }
}

function always<T>(value: T): T[] {
  return Array.from({ length: ROUNDS }, () => value)
}

/** Runs one part alone in a process that is paused right after the part has begun. */
async function pausedAlone<T>(pauseMs: number, work: (clock: Clock) => Promise<T>): Promise<T> {
  const sim = new Simulator({ seed: 1 })
  const process = new SimProcess(sim, { name: 'a', address: '10.0.0.1', wallOffsetMs: 0, dark: false })
  let isOver = false
  const result = work(process.clock).finally(() => (isOver = true))
  await sim.run(0)
  process.pause()
  await sim.run(pauseMs)
  process.resume()
  await sim.runUntil(() => isOver, { within: 120_000 })
  return await result
}

test('the seed decides whether timers or input come first after a pause', async t => {
  const orderOf = async (seed: number): Promise<string> => {
    const sim = new Simulator({ seed })
    const process = new SimProcess(sim, { name: 'a', address: '10.0.0.1', wallOffsetMs: 0, dark: false })
    const order: string[] = []
    for (const ms of [10, 20]) process.clock.setTimer(ms, () => order.push(`timer${ms}`))
    process.pause()
    for (const name of ['x', 'y']) process.enter(() => order.push(name))
    await sim.run(30)
    process.resume()
    return order.join(' ')
  }
  const seeds = [1, 2, 3, 4, 5, 6, 7, 8]
  const orders = await Promise.all(seeds.map(orderOf))
  t.deepEqual(new Set(orders), new Set(['x y timer10 timer20', 'timer10 timer20 x y']))
  t.deepEqual(await Promise.all(seeds.map(orderOf)), orders)
})

test('a request is complete after our own pause', async t => {
  const { a, b, paused } = await group(t)
  b.channel.rpc('double', number => Number(number) * 2)
  const rpc = a.channel.rpc('double')
  const request = async (): Promise<boolean> => (await rpc.request(21, { timeoutMs: 1_000 })).complete
  t.deepEqual(await paused(1_200, 0, request), always(true))
})

test('exact counters count after our own pause', async t => {
  const { sim, a, b, paused } = await group(t)
  const hits = a.counters('hits')
  await settled(sim, Promise.all([hits.ready, b.counters('hits').ready]))
  const failures = async (): Promise<number> => {
    const adds = Array.from({ length: 8 }, (_, key) => hits.add(`${key}`, 1, { windowMs: 3_600_000, exact: true }))
    return (await Promise.allSettled(adds)).filter(({ status }) => status === 'rejected').length
  }
  t.deepEqual(await paused(1_200, 0, failures), always(0))
})

test('an acknowledgement counts if it arrives during a pause at the end of its time', async t => {
  const { sim, a, b, paused } = await group(t)
  b.channel.topic('news', { receive: () => 'applied' })
  const topic = a.channel.topic('news', { receive: () => 'applied' })
  const send = (): Promise<string> =>
    new Promise(done =>
      topic.send(Buffer.from('x'), { ack: 'applied', timeoutMs: 400 }, ({ outcome }) => done(outcome)),
    )
  // This opens the connection.
  await settled(sim, send())
  sim.network.link(sim.host('a').address, sim.host('b').address).clogMs = 350
  t.deepEqual(await paused(500, 320, send), always('met'))
})

test('in a Tomcat cluster, a write right after our own pause waits for the other members', async t => {
  const { sim, a, paused } = await group(t, () => ({ sessions: { home: tomcatHome({ context: '' }) } }))
  const session = a.sessions.create()
  const write = async (): Promise<string | undefined> =>
    (await a.sessions.commit(session.set('at', sim.sim.now), { ack: 'applied' }))?.outcome
  const soon = (): Promise<string | undefined> =>
    new Promise(done => void sim.member('a').runtime.clock.setTimer(10, () => done(write())))
  t.deepEqual(await paused(4_000, 0, soon), always('met'))
})

test('an echo and a probe find a member alive after our own pause', async t => {
  const contexts = new Map<string, InterceptorContext>()
  const { a, paused } = await group(t, name => ({
    interceptors: [{ name: 'spy', start: context => void contexts.set(name, context) }],
  }))
  const [context, other] = [contexts.get('a')!, a.members[0]!]
  t.deepEqual(await paused(1_200, 0, () => new Promise(done => context.echo(other, 1_000, done))), always(true))
  t.deepEqual(await paused(1_200, 0, () => new Promise(done => context.probe(other, 1_000, done))), always('alive'))
})

test('a member without a copy repeats its write after its own pause', async t => {
  const { sim, a, paused } = await group(t, name => ({
    sessions: { manager: 'backup', location: name, partitions: 2, ...(name === 'a' && { weight: 0 }) },
  }))
  const write = async (): Promise<number | undefined> => {
    // The owner responds too late for the first attempt.
    sim.pause('b')
    sim.sim.schedule(3_000, 'resume', '', () => sim.resume('b'))
    return (await a.sessions.commit(a.sessions.create().set('count', 1), { ack: 'applied' }))?.applied
  }
  t.deepEqual(await paused(2_600, undefined, write), always(1))
})

test('a load asks the owners again after our own pause', async t => {
  const kinds = ['later', 'gone']
  const rpc = { request: async () => ({ replies: [{ value: { kind: kinds.shift() } }] }) }
  const partitions = {
    topic: { clusterTime: () => 0 },
    hasOwners: true,
    owners: () => [{ id: 'b' }],
    copies: new Map(),
  }
  const load = (clock: Clock): Promise<unknown> =>
    new Loader(
      clock,
      partitions as never,
      rpc as never,
      () => undefined,
      () => false,
    ).load(0, 'id', [], false)
  t.deepEqual(await pausedAlone(3_000, load), { kind: 'gone' })
})

test('a write that must be on disks is asked for again after our own pause', async t => {
  const replies = [{ error: 'Some writes are not here' }, { member: { id: 'b' } }]
  const parts = {
    persistence: { stored: async () => true },
    copy: { written: { origin: 'a', seq: 1 }, awaited: { present: { own: [], others: ['b'] } } },
    openRpc: () => ({ request: async () => ({ replies: [replies.shift()] }) }),
  }
  const applied = { outcome: 'met', wanted: 1, received: 1, applied: 1, faulty: [] } as const
  const store = (clock: Clock): Promise<unknown> =>
    new StoredWrites({ ...parts, clock } as never).receipt(applied, 1, 1_000)
  t.deepEqual(await pausedAlone(1_200, store), applied)
})

test('a poll goes on after our own pause', async t => {
  let polls = 0
  await pausedAlone(1_200, clock => pollUntil(clock, () => ++polls === 5, 1_000))
  t.is(polls, 5)
})

test('a lost login is still looked for after our own pause', async t => {
  let loads = 0
  await pausedAlone(70_000, clock => {
    const load = async (): Promise<string> => {
      if (++loads === 3) logins.stop()
      return 'stale'
    }
    const logins = new LostLogins({ clock, sessions: { load } } as never)
    return logins.rollBack({ id: 'id' } as never)
  })
  t.is(loads, 3)
})

test('the wait for a write that the client has seen outlasts a pause that is too short for the fence', async t => {
  const isHere = await pausedAlone(600, async clock => {
    let hasArrived = false
    const copy = { seen: { has: () => hasArrived }, options: { tickMs: 100 }, env: { ...clock, send() {} } }
    const catchUp = new CatchUp(copy as never, { present: () => [{ id: 'b' }], writer() {} } as never)
    const result = new Promise(done => catchUp.wait({ origin: 'b', seq: 1 }, 250, done))
    for (hasArrived of [false, true]) {
      await sleep(clock, 100)
      catchUp.tick()
    }
    return await result
  })
  t.true(isHere)
})

test('a probe that is cut is repeated after our own pause', async t => {
  const verdicts = ['hung', 'alive']
  const verify = (clock: Clock): Promise<unknown> =>
    new Promise(done => {
      const detector = tcpFailureDetector()
      const probe: InterceptorContext['probe'] = (_member, _ms, end) =>
        clock.setTimer(5, () => end(verdicts.shift() as never))
      detector.start?.({ clock, probe } as never)
      detector.memberSuspected?.({ why: 'leaving' } as never, done, () => {})
    })
  t.is(await pausedAlone(1_200, verify), 'alive')
})

test('a connection still has time for its hello after our own pause', async t => {
  const isDropped = await pausedAlone(60_000, async clock => {
    let wasDestroyed = false
    const listen = async (endpoint: unknown, accept: (stream: unknown) => StreamHandlers): Promise<unknown> => {
      accept({ destroy: () => (wasDestroyed = true), reset: () => (wasDestroyed = true) })
      return { endpoint }
    }
    const options = { address: '127.0.0.1', port: 4_000, autoBind: 1, maxFrameBytes: 1_000 }
    await new ChannelReceiver({ clock, network: { listen } as never }, options, {} as never).start()
    await sleep(clock, 60_000)
    await sleep(clock, 10)
    return wasDestroyed
  })
  t.false(isDropped)
})
