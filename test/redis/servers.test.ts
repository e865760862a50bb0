import { spawn } from 'node:child_process'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { Cluster as IoRedisCluster, Redis } from 'ioredis'
import { createCluster as createRedisCluster, createSentinel } from 'redis'
import { RedisProcess } from '../../bench/harness/redis-process.js'
import { freePort } from '../../examples/demo/free-port.js'
import type { Cluster } from '../../lib/index.js'
import type { AnyRedisClient } from '../../lib/integrations/redis/clients/redis-client.js'
import { redisHome } from '../../lib/integrations/redis/index.js'
import { loopbackGroup, until } from '../helpers/loopback-cluster.js'
import { change, look } from '../postgres/postgres-group.js'
import { redisCluster } from './redis-cluster.js'
import { redisGroup } from './redis-group.js'

/** Otherwise a replica leaves a file that the next server reads. */
const DISKLESS = ['--repl-diskless-load', 'on-empty-db']

test.serial('a write can wait for replicas, and says how many have it', async t => {
  const { redis, member } = await redisGroup(t)
  const a = await member('a')
  const session = a.sessions.create({ attributes: [['n', 1]] })
  t.like(await a.sessions.commit(session.set('n', 2), { copies: 2, ackTimeoutMs: 100 }), {
    outcome: 'short',
    applied: 1,
  })
  const replica = await RedisProcess.start(undefined, [
    ...['--replicaof', '127.0.0.1', String(redis.port)],
    ...DISKLESS,
  ])
  t.teardown(() => replica?.stop())
  const admin = new Redis({ host: '127.0.0.1', port: redis.port })
  t.teardown(() => admin.disconnect())
  while (!(await admin.info('replication')).includes('state=online'))
    await new Promise(resolve => setImmediate(resolve))
  const receipt = await a.sessions.commit(session.set('n', 3), { copies: 2, ackTimeoutMs: 5_000 })
  t.like(receipt, { outcome: 'met', applied: 2 })
  // The first step of a planned failover with Sentinel. The old primary still takes writes.
  const promoted = new Redis({ host: '127.0.0.1', port: replica!.port })
  t.teardown(() => promoted.disconnect())
  await promoted.replicaof('NO', 'ONE')
  t.like(await a.sessions.commit(session.set('n', 4), { copies: 2 }), { outcome: 'short', applied: 1 })
})

test.serial('a write that the primary has does not fail because the wait for replicas hangs', async t => {
  const { admin, gate, member } = await redisGroup(t)
  const { sessions } = await member('a', { sessions: { copies: 2, ackTimeoutMs: 1_000 } })
  const ended = sessions.create({ deferred: true }).set('n', 1)
  await sessions.commit(ended, { copies: 1 })
  const receipts = Promise.all([sessions.commit(sessions.create({ deferred: true }).set('n', 1)), ended.invalidate()])
  const isWaiting = async (): Promise<boolean> => /blocked_clients:1/.test(await admin.info('clients'))
  await until(isWaiting)
  gate.swallow()
  t.like(await receipts, [{ applied: 1 }, { applied: 1 }])
})

const behindSentinel: Readonly<Record<string, (port: number) => AnyRedisClient>> = {
  redis: port => createSentinel({ name: 'shop', sentinelRootNodes: [{ host: '127.0.0.1', port }] }),
  ioredis: port => new Redis({ sentinels: [{ host: '127.0.0.1', port }], name: 'shop', lazyConnect: true }),
}

for (const [name, clientOf] of Object.entries(behindSentinel)) {
  test.serial(`${name}: when Sentinel replaces the primary, sessions go on`, t => replacePrimary(t, clientOf))
}

async function replacePrimary(t: ExecutionContext, clientOf: (port: number) => AnyRedisClient): Promise<void> {
  const folder = await mkdtemp(path.join(tmpdir(), 'tribeline-'))
  t.teardown(() => rm(folder, { recursive: true }))
  const primary = await RedisProcess.start()
  t.teardown(() => primary?.stop())
  const { port = 0 } = primary ?? {}
  const replica = await RedisProcess.start(undefined, ['--replicaof', '127.0.0.1', String(port), ...DISKLESS])
  t.teardown(() => replica?.stop())
  const sentinelPort = await freePort()
  const settings = [
    `port ${sentinelPort}`,
    'bind 127.0.0.1',
    `sentinel monitor shop 127.0.0.1 ${port} 1`,
    'sentinel down-after-milliseconds shop 500',
    'sentinel failover-timeout shop 3000',
  ]
  const file = path.join(folder, 'sentinel.conf')
  await writeFile(file, settings.join('\n'))
  const sentinel = spawn('redis-server', [file, '--sentinel'], { stdio: 'ignore' })
  t.teardown(() => sentinel.kill('SIGKILL'))
  const admin = new Redis({ host: '127.0.0.1', port: sentinelPort })
  admin.on('error', () => {})
  t.teardown(() => admin.disconnect())
  const replicas = async (): Promise<string> => String(await admin.call('SENTINEL', 'REPLICAS', 'shop').catch(() => ''))
  while (!(await replicas()).includes('master-link-status,ok')) await new Promise(resolve => setTimeout(resolve, 50))
  const start = loopbackGroup(t)
  const home = redisHome({ client: clientOf(sentinelPort) })
  const [a, b] = [await start('a', { sessions: { home } }), await start('b', { sessions: { home } })]
  const session = a.sessions.create({ deferred: true }).set('n', 1)
  t.like(await a.sessions.commit(session, { copies: 2 }), { outcome: 'met', applied: 2 })
  await primary?.stop()
  await until(async () => (await change(a, session.id, 2)) === 'met', 30_000)
  await until(async () => (await look(b, session.id)) === 2)
}

const clients: Readonly<Record<string, (ports: readonly number[]) => AnyRedisClient>> = {
  redis: ports => createRedisCluster({ rootNodes: ports.map(port => ({ url: `redis://127.0.0.1:${port}` })) }),
  ioredis: ports => new IoRedisCluster(ports.map(port => ({ host: '127.0.0.1', port }), { lazyConnect: true })),
}

for (const [name, clientOf] of Object.entries(clients)) {
  test.serial(`${name}: sessions lie on all servers of a Redis Cluster`, async t => {
    const ports = (await redisCluster(t, 2)).map(({ port }) => port)
    const start = loopbackGroup(t)
    const home = (): ReturnType<typeof redisHome> => redisHome({ client: clientOf(ports) })
    const [a, b] = await Promise.all(['a', 'b'].map(one => start(one, { sessions: { home: home() } })))
    if (a === undefined || b === undefined) return t.fail()
    for (let n = 0; n < 20; n++) {
      const session = a.sessions.create({ attributes: [['n', n]] })
      t.like(await a.users.login(session, 'ann'), { outcome: 'met' })
      t.is(await b.sessions.load?.(session.id), 'current')
      const view = b.sessions.find(session.id)
      t.is(view?.get('n'), n)
      view?.set('m', n)
      if (view !== undefined) t.like(await b.sessions.commit(view), { outcome: 'met' })
      await a.sessions.load?.(session.id)
      t.is(a.sessions.find(session.id)?.get('m'), n)
    }
    t.is((await a.users.listSessions('ann')).sessions.length, 20)
    t.like(await b.users.endAll('ann'), { outcome: 'met' })
    await until(() => b.sessions.size === 0)
  })
}

for (const [name, clientOf] of Object.entries(clients)) {
  test.serial(`${name}: when a server of a Redis Cluster dies, its replica has the sessions`, async t => {
    const servers = await redisCluster(t, 3, true)
    const ports = servers.map(({ port }) => port)
    const start = loopbackGroup(t)
    const home = (): ReturnType<typeof redisHome> => redisHome({ client: clientOf(ports) })
    const [a, b] = [await start('a', { sessions: { home: home() } }), await start('b', { sessions: { home: home() } })]
    const ids = Array.from({ length: 30 }, () => a.sessions.create({ attributes: [['n', 0]] }).id)
    /** Writes as often as a client would try. */
    const write = async (cluster: Cluster, id: string, n: number, copies: number): Promise<void> => {
      let tries = 0
      const isDone = async (): Promise<boolean> => {
        await cluster.sessions.load?.(id)?.catch(() => {})
        // If an unconfirmed try has stored the value, the same value would be no change and get no receipt.
        const session = cluster.sessions.find(id)?.set('tries', ++tries)
        const receipt = await (session && cluster.sessions.commit(session.set('n', n), { copies }))?.catch(() => {})
        return receipt?.outcome === 'met'
      }
      await until(isDone, 30_000)
    }
    for (const id of ids) await write(a, id, 1, 2)
    await servers[0]?.redis.stop()
    // The new primary has no replica.
    for (const id of ids) await write(b, id, 2, 1)
    for (const id of ids) {
      await until(async () => (await a.sessions.load?.(id)?.catch(() => {})) === 'current')
      t.is(a.sessions.find(id)?.get('n'), 2)
    }
  })
}

test.serial('a scan covers every primary of a Redis Cluster, and fails if one is away', async t => {
  const servers = await redisCluster(t, 3)
  const port = servers[0]?.port ?? 0
  const start = loopbackGroup(t)
  const clients = [
    createRedisCluster({ rootNodes: [{ url: `redis://127.0.0.1:${port}` }] }),
    new IoRedisCluster([{ host: '127.0.0.1', port }], { lazyConnect: true }),
  ]
  const members = await Promise.all(
    clients.map((client, n) => start(`m${n}`, { sessions: { home: redisHome({ client }) } })),
  )
  const ids = Array.from({ length: 60 }, (_, n) => `session-${n}`).sort()
  for (const id of ids)
    await members[0]?.sessions.commit(members[0].sessions.create({ id, deferred: true }).set('n', 1))
  for (const { sessions } of members) t.deepEqual([...(await sessions.scan(''))].sort(), ids)
  await servers[2]?.redis.stop()
  for (const { sessions } of members) await t.throwsAsync(sessions.scan(''), { code: 'SESSION_UNAVAILABLE' })
})

test.serial('Sentinels that were set up anew count, although their epoch is lower', async t => {
  const folder = await mkdtemp(path.join(tmpdir(), 'tribeline-'))
  t.teardown(() => rm(folder, { recursive: true }))
  const start = async (...args: Parameters<typeof RedisProcess.start>) => {
    const server = (await RedisProcess.start(...args))!
    const admin = new Redis({ host: '127.0.0.1', port: server.port }).on('error', () => {})
    t.teardown(() => server.stop())
    t.teardown(() => admin.disconnect())
    return { server, admin }
  }
  const [primary, next] = [await start(), await start()]
  const sentinelOf = async (epoch: number, port?: number) => {
    const file = path.join(folder, `${epoch}.conf`)
    const lines = [`monitor shop 127.0.0.1 ${primary.server.port} 1`, `config-epoch shop ${epoch}`]
    await writeFile(file, lines.map(line => `sentinel ${line}\n`).join(''))
    return await start(port, ['--sentinel'], [file])
  }
  const old = await sentinelOf(3)
  const home = redisHome({ client: behindSentinel.ioredis!(old.server.port) })
  const { sessions } = await loopbackGroup(t)('a', { sessions: { home } })
  await old.server.stop()
  const { admin } = await sentinelOf(0, old.server.port)
  await until(async () => /cmd=sentinel\|(get-master|sentinels)/.test(String(await admin.client('LIST'))))
  // The old primary goes on taking writes, as in the first seconds of a planned failover.
  await Promise.all([
    admin.call('SENTINEL', 'REMOVE', 'shop'),
    admin.call('SENTINEL', 'MONITOR', 'shop', '127.0.0.1', next.server.port, 1),
  ])
  await until(async () => {
    await sessions.commit(sessions.create({ deferred: true }).set('n', 1))
    return (await next.admin.dbsize()) > 0
  }, 5_000)
  t.is((await primary.admin.role())[0], 'master')
})
