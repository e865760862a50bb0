import test from 'ava'
import { Redis } from 'ioredis'
import { createClient } from 'redis'
import { AdminService } from '../../lib/admin/index.js'
import { sleep } from '../../lib/base/runtime/time-limit.js'
import { connectRedisLayout } from '../../lib/integrations/redis/index.js'
import { hostedSuite, servesAll } from '../conformance/hosted-suite.js'
import { fasterRuntime } from '../helpers/faster-runtime.js'
import { until } from '../helpers/loopback-cluster.js'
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

for (const client of PACKAGES) {
  test(`${client}: service resumes after a pause that outlasts several attempts to connect`, async t => {
    const { redis, member } = await redisGroup(t)
    const runtime = fasterRuntime(5)
    const a = await member('a', { mode, client, runtime })
    process.kill(redis.pid as number, 'SIGSTOP')
    await t.throwsAsync(begin(a, { n: 1 }), { code: 'SESSION_UNAVAILABLE' })
    await sleep(runtime.clock, 10_000)
    process.kill(redis.pid as number, 'SIGCONT')
    await until(() => a.stats().database?.problem === undefined, 10_000)
    t.is(await look(a, await begin(a, { n: 2 })), 2)
  })

  test(`${client}: a connection that was only closed fails no request`, async t => {
    const { gate, member } = await redisGroup(t)
    const a = await member('a', { mode, client, home: { tracking: false } })
    const id = await begin(a, { n: 1 })
    gate.shut()
    gate.open()
    t.is((await Promise.all([look(a, id), begin(a, { n: 2 })]))[0], 1)
  })
}

test('logout --all does not report a success while the option reads imports sessions', async t => {
  const a = await (await redisGroup(t)).member('a', { home: { reads: connectRedisLayout() } })
  const [result] = await AdminService.of(a).ask('endAllSessions', {})
  t.regex(String(result?.answer?.problems), /option reads/)
})
