import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import test, { type ExecutionContext } from 'ava'
import { RedisStore } from 'connect-redis'
import express from 'express'
import session, { type Store } from 'express-session'
import { createClient } from 'redis'
import { connectRedisLayout } from '../../lib/grid/index.js'
import { TribelineStore } from '../../lib/http/express.js'
import { Browser, secret } from '../conformance/adapter-suite.js'
import { gridGroup } from './grid-group.js'

declare module 'express-session' {
  interface SessionData {
    carts?: string[]
  }
}

/** The same application, whatever store it has. */
async function shop(t: ExecutionContext, store: Store): Promise<number> {
  const app = express()
  app.use(session({ secret, store, resave: false, saveUninitialized: false, cookie: { maxAge: 60_000 } }))
  app.get('/put/:what', (req, res) => {
    req.session.carts = [...(req.session.carts ?? []), req.params.what]
    res.send(req.session.carts.join())
  })
  app.get('/logout', (req, res) => void req.session.destroy(() => res.send('bye')))
  app.get('/', (req, res) => void res.send(`${req.session.carts?.join()} ${req.session.cookie.originalMaxAge}`))
  const server = createServer(app)
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => {
    server.close()
    server.closeAllConnections()
  })
  return (server.address() as AddressInfo).port
}

test.serial('sessions of connect-redis go on, and their logout is final', async t => {
  const { redis, admin, member } = await gridGroup(t)
  const client = createClient({ url: `redis://127.0.0.1:${redis.port}` })
  await client.connect()
  t.teardown(() => client.destroy())
  const before = await shop(t, new RedisStore({ client }) as Store)
  const cluster = await member('a', { home: { reads: connectRedisLayout() } })
  const after = await shop(t, new TribelineStore({ cluster }))
  const browser = new Browser(before)
  const look = async (port: number, path: string): Promise<string> => (await browser.at(port, path)).text
  t.is(await look(before, '/put/pear'), 'pear')
  // express-session reads the clock twice for this value, so it can store 59999.
  const [key = ''] = await admin.keys('sess:*')
  const { originalMaxAge } = JSON.parse((await admin.get(key)) ?? '').cookie
  t.is(await look(after, '/'), `pear ${originalMaxAge}`)
  t.is(await look(after, '/put/plum'), 'pear,plum')
  t.deepEqual(await admin.keys('sess:*'), [])
  t.is(await look(after, '/logout'), 'bye')
  t.regex(await look(after, '/'), /^undefined /)
  await admin.set('sess:broken', '{')
  t.is(await cluster.sessions.load?.('broken'), 'current')
  t.is(cluster.sessions.find('broken'), undefined)
})
