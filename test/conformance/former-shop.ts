import { createServer } from 'node:http'
import type { ExecutionContext } from 'ava'
import express, { type RequestHandler } from 'express'
import session from 'express-session'
import { TribelineStore } from '../../lib/http/express.js'
import dropIn from '../../lib/http/express-session.js'
import type { Cluster } from '../../lib/index.js'
import { portWithoutTimeouts } from '../helpers/http-client.js'
import { secret } from './adapter-suite.js'

declare module 'express-session' {
  interface SessionData {
    carts?: string[]
  }
}

/** The options of express-session, before and after the change of the store. */
export const SHOP_OPTIONS: Omit<session.SessionOptions, 'store'> = {
  secret,
  resave: false,
  saveUninitialized: false,
  cookie: { maxAge: 60_000 },
}
/** The ways to go on with the sessions of another store. */
export const SUCCESSORS: Record<string, (cluster: Cluster) => RequestHandler> = {
  TribelineStore: (cluster: Cluster) => session({ ...SHOP_OPTIONS, store: new TribelineStore({ cluster }) }),
  'tribeline/express-session': (cluster: Cluster) => dropIn({ ...SHOP_OPTIONS, cluster }),
}

/** The same application, whatever keeps its sessions. */
export async function shop(t: ExecutionContext, sessions: RequestHandler): Promise<number> {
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
  return portWithoutTimeouts(server)
}
