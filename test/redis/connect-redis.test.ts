import test from 'ava'
import { RedisStore } from 'connect-redis'
import session, { type Store } from 'express-session'
import { createClient } from 'redis'
import { connectRedisLayout } from '../../lib/integrations/redis/index.js'
import { Browser } from '../conformance/adapter-suite.js'
import { SHOP_OPTIONS, SUCCESSORS, shop } from '../conformance/former-shop.js'
import { open, redisGroup } from './redis-group.js'

for (const [name, successor] of Object.entries(SUCCESSORS)) {
  test.serial(`${name}: sessions of connect-redis go on, and their logout is final`, async t => {
    const { redis, admin, member } = await redisGroup(t)
    const client = createClient({ url: `redis://127.0.0.1:${redis.port}` })
    await client.connect()
    t.teardown(() => client.destroy())
    const before = await shop(t, session({ ...SHOP_OPTIONS, store: new RedisStore({ client }) as Store }))
    const cluster = await member('a', { home: { reads: connectRedisLayout() } })
    const after = await shop(t, successor(cluster))
    const browser = new Browser(before)
    const look = async (port: number, path: string): Promise<string> => (await browser.at(port, path)).text
    t.is(await look(before, '/put/pear'), 'pear')
    // express-session reads the clock twice for this value, so it can store 59999.
    const [key = ''] = await admin.keys('sess:*')
    const stored = JSON.parse((await admin.get(key)) ?? '')
    const { originalMaxAge } = stored.cookie
    // As after a long time of reads, which renew only the key.
    const touched = JSON.stringify({ ...stored, cookie: { ...stored.cookie, expires: new Date(0) } })
    await Promise.all([
      admin.set(key, touched, 'KEEPTTL'),
      admin.set('sess:idle', touched, 'EX', 30),
      admin.set('sess:lasting', touched),
    ])
    for (const [id, seconds] of Object.entries({ idle: 30, lasting: 60 }))
      t.is(Math.ceil(Number((await open(cluster, id))?.maxInactiveInterval) / 10) * 10, seconds)
    t.is(await look(after, '/'), `pear ${originalMaxAge}`)
    t.is(await look(after, '/put/plum'), 'pear,plum')
    t.deepEqual(await admin.keys('sess:*'), [])
    t.is(await look(after, '/logout'), 'bye')
    t.regex(await look(after, '/'), /^undefined /)
    await admin.set('sess:broken', '{')
    t.is(await cluster.sessions.load?.('broken'), 'current')
    t.is(cluster.sessions.find('broken'), undefined)
  })
}
