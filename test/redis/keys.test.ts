import { once } from 'node:events'
import test from 'ava'
import { Redis } from 'ioredis'
import { createClient } from 'redis'
import type { Cluster, Session } from '../../lib/index.js'
import { connectRedisLayout, redisHome } from '../../lib/integrations/redis/index.js'
import { until } from '../helpers/loopback-cluster.js'
import { open, redisGroup } from './redis-group.js'

async function login({ sessions, users }: Cluster, user: string, maxInactiveInterval = 600): Promise<Session> {
  const session = sessions.create({ deferred: true, maxInactiveInterval })
  await users.login(session, user)
  return session
}

const prefixed = {
  redis: (port: number) => createClient({ url: `redis://127.0.0.1:${port}`, keyPrefix: 'shop:' }),
  ioredis: (port: number) => new Redis({ host: '127.0.0.1', port, lazyConnect: true, keyPrefix: 'shop:' }),
}

for (const [name, clientOf] of Object.entries(prefixed)) {
  test.serial(
    `${name}: keyPrefix gives a warning, moves no key, and applies to the sessions of connect-redis`,
    async t => {
      const { redis, admin, member } = await redisGroup(t)
      const client = clientOf(redis.port)
      redisHome({ client })
      t.regex((await once(process, 'warning'))[0].message, /keyPrefix "shop:".*prefix: "shop:tl:"/)
      await admin.mset('shop:sess:first', '{"n":1}', 'shop:sess:second', '{"n":2}', 'sess:foreign', '{"n":3}')
      const [a, b] = await Promise.all([
        member('a', { home: { client, reads: connectRedisLayout() } }),
        member('b', { home: { client, reads: connectRedisLayout({ prefix: 'shop:sess:' }) } }),
      ])
      t.is((await open(a, 'first'))?.get('n'), 1)
      t.is((await open(b, 'second'))?.get('n'), 2)
      t.is(await open(a, 'foreign'), undefined)
      await until(() => [a, b].every(one => one.stats().database?.pending === 0))
      t.deepEqual((await admin.keys('*')).sort(), ['sess:foreign', 'tl:claim', 'tl:{cond}second', 'tl:{irst}first'])
    },
  )
}

test.serial('servers move to another prefix one after the other, and nobody is logged out', async t => {
  const { admin, member } = await redisGroup(t)
  const steps = [{}, { fallbackPrefix: 'shop:' }, { prefix: 'shop:', fallbackPrefix: 'tl:' }, { prefix: 'shop:' }]
  const servers = await Promise.all(steps.map((home, n) => member(`step${n}`, { home })))
  const [first, , third, last] = servers as [Cluster, Cluster, Cluster, Cluster]
  const [{ id }, idle, foreign] = [await login(first, 'ann'), await login(first, 'bob'), await login(first, 'eve')]
  for (const [n, step] of [0, 1, 0, 1, 2, 1, 2, 3, 2, 3].entries()) {
    const server = servers[step]!
    await until(async () => ((await open(server, id))?.get('n') ?? 0) === n)
    t.like(await server.sessions.commit(server.sessions.find(id)!.set('n', n + 1)), { outcome: 'met' })
  }
  t.deepEqual([...(await third.sessions.scan(''))].sort(), [id, idle.id, foreign.id].sort())
  t.is((await last.users.listSessions('ann')).sessions.length, 1)
  t.like(await third.users.endAll('bob'), { outcome: 'met' })
  await until(async () => (await open(first, idle.id)) === undefined)
  await third.sessions.peek(foreign.id)
  t.is((await admin.keys(`tl:*${foreign.id}`)).length, 1, 'a look moves no session')
})

test.serial('the keys of a user go with the last session, however it ends', async t => {
  const { admin, member } = await redisGroup(t)
  const [a, b] = await Promise.all([member('a'), member('b')])
  await login(a, 'stays')
  t.true((await admin.pttl('tl:users')) >= 660_000)
  await (await login(a, 'logs out', -1)).invalidate()
  await a.users.login(await login(a, 'changes', -1), 'is ended')
  await b.users.endAll('is ended')
  await Promise.all(Array.from({ length: 100 }, (_, n) => login(a, `expires ${n}`, 2)))
  await until(async () => (await admin.zcard('tl:users')) === 1, 30_000)
  t.deepEqual((await admin.keys('tl:user*')).sort(), ['tl:user:stays', 'tl:users'])
})
