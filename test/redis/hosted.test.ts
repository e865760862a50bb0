import test from 'ava'
import { Redis } from 'ioredis'
import { createClient } from 'redis'
import { AdminService } from '../../lib/admin/index.js'
import { connectRedisLayout } from '../../lib/backends/redis/index.js'
import type { Cluster } from '../../lib/index.js'
import { UNNAMED } from '../../lib/sessions/session/write-token.js'
import { hostedSuite, servesAll } from '../conformance/hosted-suite.js'
import { fasterRuntime } from '../helpers/faster-runtime.js'
import { until } from '../helpers/loopback-cluster.js'
import { patientRuntime } from '../helpers/patient-runtime.js'
import { begin, look } from '../postgres/postgres-group.js'
import { clientOf, PACKAGES, redisGroup } from './redis-group.js'

const mode = 'standalone'

hostedSuite(async t => {
  const { redis, gate, admin, member } = await redisGroup(t)
  const url = `redis://127.0.0.1:${gate.port}`
  return {
    gate,
    member: (options, timeout) =>
      member('a', { ...options, home: timeout ? { client: createClient({ url, commandOptions: { timeout } }) } : {} }),
    direct: options => member('b', { ...options, home: { client: clientOf('ioredis', redis.port) } }),
    pause: ms => admin.call('CLIENT', 'PAUSE', ms),
  }
})

test('commandTimeout of ioredis allows a longer pause', async t => {
  const { gate, admin, member } = await redisGroup(t)
  const client = new Redis({ host: '127.0.0.1', port: gate.port, lazyConnect: true, commandTimeout: 20_000 })
  await servesAll(t, await member('a', { mode, home: { client } }), await member('b', { mode }), () =>
    admin.call('CLIENT', 'PAUSE', 6_500),
  )
})

/** A copy is current only if it was written or read while Redis tracks it. On a busy machine, tracking can begin after a first write. */
async function beginTracked(member: Cluster): Promise<string> {
  const id = await begin(member, { n: 1 })
  await until(() => member.stats().database?.isTracked === true)
  await look(member, id)
  return id
}

test('a current copy is shown as stale before a slow read has ended', async t => {
  const { admin, member } = await redisGroup(t)
  const a = await member('a', { mode })
  const id = await beginTracked(a)
  await admin.call('CLIENT', 'PAUSE', 4_000)
  await until(() => a.stats().database?.isTracked === false)
  t.is(await a.sessions.load?.(id), 'stale')
})

test('reads that bypass the cache wait only briefly for a Redis that stalls, even behind a running read', async t => {
  const { admin, member } = await redisGroup(t)
  const a = await member('a', { mode, sessions: { ackTimeoutMs: 60_000 } })
  const id = await beginTracked(a)
  await admin.call('CLIENT', 'PAUSE', 8_000)
  const reads = [1, 2, 3].map(() => a.sessions.load?.(id, [UNNAMED]))
  t.deepEqual(await Promise.all(reads), ['stale', 'stale', 'stale'])
})

for (const client of PACKAGES) {
  test(`${client}: a write arrives after a pause that outlasts several attempts to connect`, async t => {
    const { admin, member } = await redisGroup(t)
    const a = await member('a', { mode, client, runtime: fasterRuntime(5) })
    await admin.call('CLIENT', 'PAUSE', 3_000)
    await begin(a, { n: 1 })
    await t.notThrowsAsync(until(() => a.stats().database?.pending === 0, 10_000))
  })

  test(`${client}: a connection that was only closed fails no request`, async t => {
    const { gate, member } = await redisGroup(t)
    const a = await member('a', { mode, client, home: { tracking: false }, sessions: { onShortfall: 'throw' } })
    const id = await begin(a, { n: 1 })
    gate.shut()
    gate.open()
    t.is((await Promise.all([look(a, id), begin(a, { n: 2 })]))[0], 1)
  })
}

test('an access during an outage reaches Redis afterwards, counts from its own time, and recreates no session', async t => {
  const { admin, gate, member } = await redisGroup(t)
  const runtime = patientRuntime()
  const a = await member('a', { runtime, sessions: { maxInactiveInterval: 30 } })
  const [used, deleted] = [await begin(a, { n: 1 }), await begin(a, { n: 2 })]
  const keyOf = (id: string): string => `tl:{${id.slice(-4)}}${id}`
  const idleFor = (ms: number): Promise<void> => until(() => Number(a.sessions.find(used)?.idleMs) > ms)
  const views = [used, deleted].map(id => a.sessions.find(id)!)
  await idleFor(3_500)
  gate.shut()
  await until(() => a.stats().database?.problem !== undefined)
  for (const view of views) view.touch()
  await Promise.all([admin.del(keyOf(deleted)), admin.pexpire(keyOf(used), 20_000)])
  await idleFor(3_000)
  gate.open()
  await until(async () => (await admin.pttl(keyOf(used))) > 20_000)
  t.true((await admin.pttl(keyOf(used))) <= 30_000)
  t.is(await admin.exists(keyOf(deleted)), 0)
})

test('logout --all does not report a success while the option reads imports sessions', async t => {
  const a = await (await redisGroup(t)).member('a', { home: { reads: connectRedisLayout() } })
  const [result] = await AdminService.of(a).ask('endAllSessions', {})
  t.regex(String(result?.answer?.problems), /option reads/)
})
