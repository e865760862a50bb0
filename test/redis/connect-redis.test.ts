import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import test, { type ExecutionContext } from 'ava'
import { RedisStore } from 'connect-redis'
import express, { type RequestHandler } from 'express'
import session, { type Store } from 'express-session'
import { createClient } from 'redis'
import { connectRedisLayout } from '../../lib/backends/redis/index.js'
import type { Cluster } from '../../lib/index.js'
import { TribelineStore } from '../../lib/web/http/express.js'
import dropIn from '../../lib/web/http/express-session.js'
import { Browser, secret } from '../conformance/adapter-suite.js'
import { gridGroup } from './grid-group.js'

declare module 'express-session' {
  interface SessionData {
    carts?: string[]
  }
}

const options = { secret, resave: false, saveUninitialized: false, cookie: { maxAge: 60_000 } }
const successors = {
  TribelineStore: (cluster: Cluster) => session({ ...options, store: new TribelineStore({ cluster }) }),
  'tribeline/express-session': (cluster: Cluster) => dropIn({ ...options, cluster }),
}

/** The same application, whatever keeps its sessions. */
async function shop(t: ExecutionContext, sessions: RequestHandler): Promise<number> {
  const app = express()
  app.use(sessions)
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

for (const [name, successor] of Object.entries(successors)) {
  test.serial(`${name}: sessions of connect-redis go on, and their logout is final`, async t => {
    const { redis, admin, member } = await gridGroup(t)
    const client = createClient({ url: `redis://127.0.0.1:${redis.port}` })
    await client.connect()
    t.teardown(() => client.destroy())
    const before = await shop(t, session({ ...options, store: new RedisStore({ client }) as Store }))
    const cluster = await member('a', { home: { reads: connectRedisLayout() } })
    const after = await shop(t, successor(cluster))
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
}
