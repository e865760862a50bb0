import { setTimeout as delay } from 'node:timers/promises'
import test from 'ava'
import { createNodeRuntime } from '../../lib/base/runtime/node-runtime.js'
import type { Cluster } from '../../lib/cluster/cluster.js'
import { TribelineStore } from '../../lib/http/stores/express-session.js'
import { Browser } from '../conformance/adapter-suite.js'
import { backendSuite } from '../conformance/backend-suite.js'
import { compareClientsOnRealTime } from '../conformance/client-comparison.js'
import { cartAt, frontEnds } from '../conformance/front-ends.js'
import { sessionStoreSuite } from '../conformance/session-store-suite.js'
import type { SetUp } from '../conformance/set-ups.js'
import { Gate } from '../helpers/gate.js'
import { plainClock } from '../helpers/plain-runtime.js'
import { clientOf, redisGroup } from './redis-group.js'

const inRedis: SetUp = {
  name: 'Redis',
  kind: 'redis',
  isDurable: true,
  async start(t, options) {
    const { redis, admin, member } = await redisGroup(t)
    const members = new Map<string, Cluster>()
    const gates = new Map<Cluster, Gate>()
    const join = async (name: string): Promise<Cluster> => {
      const gate = await Gate.to(redis.port)
      t.teardown(() => gate.close())
      const cluster = await member(name, {
        ...options,
        home: { client: clientOf(name === 'b' ? 'ioredis' : 'redis', gate.port) },
      })
      members.set(name, cluster)
      gates.set(cluster, gate)
      return cluster
    }
    await Promise.all(['a', 'b', 'c'].map(join))
    return {
      get web() {
        return [members.get('a')!, members.get('b')!, members.get('c')!] as const
      },
      get all() {
        return [...members.values()]
      },
      settled: async promise => await promise,
      elapse: delay,
      isolate: cluster => gates.get(cluster)?.shut(),
      heal() {
        for (const gate of gates.values()) gate.open()
      },
      kill(cluster) {
        gates.get(cluster)?.close()
        cluster.channel.destroy()
      },
      join,
      // The gate delays both directions.
      lag: (cluster, ms) => void (gates.get(cluster)!.delayMs = ms / 2),
      stall: ms => void admin.call('CLIENT', 'PAUSE', ms),
    }
  },
}

backendSuite(test.serial, inRedis)
compareClientsOnRealTime(test.serial, inRedis)

sessionStoreSuite(test.serial, 'Redis, store', async t => {
  const { admin, member } = await redisGroup(t)
  const { clock, ...host } = createNodeRuntime()
  let aheadMs = 0
  const wall = (): number => clock.wall() + aheadMs
  const ahead = plainClock({
    wall,
    monotonic: () => clock.monotonic() + aheadMs,
    setTimer: (ms, run) => clock.setTimer(ms, run),
    soon: run => clock.soon(run),
  })
  const cluster = await member('a', {
    runtime: { ...host, clock: ahead },
    replication: { joinTimeoutMs: 0, stallFenceMs: 600_000 },
  })
  return {
    store: new TribelineStore({ cluster }),
    now: wall,
    slackMs: 3_000,
    // The clock of Redis cannot be set, so its keys age by command.
    async elapse(ms) {
      await cluster.sessions.scan('')
      aheadMs += ms
      for (const key of await admin.keys('tl:{*')) await admin.pexpire(key, (await admin.pttl(key)) - ms)
    },
  }
})

test.serial(
  'Redis: memory: if Redis is full, new sessions and logins get 503, and existing ones can be read',
  async t => {
    const { admin, member } = await redisGroup(t)
    const a = await member('a')
    for (const front of frontEnds) {
      const port = await front.serve(t, a)
      const browser = new Browser(port)
      await admin.config('SET', 'maxmemory', '0')
      await cartAt(browser, port, '/?cart=old')
      await admin.config('SET', 'maxmemory', '1')
      t.is(await cartAt(new Browser(port), port, '/?cart=new'), front.breaks ? 'broken' : '503', front.name)
      t.is(await cartAt(browser, port), 'old', front.name)
    }
    await t.throwsAsync(async () => a.users.login(a.sessions.create({ deferred: true }), 'ann'), {
      code: 'SESSION_UNAVAILABLE',
    })
    await t.throwsAsync(member('b', { sessions: { maxActiveSessions: 10 } }), {
      message: /maxActiveSessions must be left out/,
    })
  },
)

test.serial('Redis: dropped change: a write to a Redis that hangs fails', async t => {
  const { redis, member } = await redisGroup(t)
  const { sessions } = await member('a')
  const session = sessions.create({ deferred: true })
  await sessions.commit(session.set('n', 1))
  process.kill(redis.pid as number, 'SIGSTOP')
  const writes = [session, sessions.create({ deferred: true })].map(async one => sessions.commit(one.set('n', 2)))
  await Promise.all(writes.map(write => t.throwsAsync(write, { code: 'SESSION_UNAVAILABLE' })))
})
