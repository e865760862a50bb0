/** A web server with `persist`, in a process of its own. It listens before it has joined, and `/bug` ends it. */
import type { AddressInfo } from 'node:net'
import express from 'express'
import { sharedCluster } from 'tribeline'
import session from 'tribeline/express-session'

const { group, port, persist, secret } = JSON.parse(process.argv[2]!)
const cluster = sharedCluster({
  ...{ group, persist, secret },
  membership: { bind: '127.0.0.1', port },
  receiver: { address: '127.0.0.1', port: 0 },
})
process.on('disconnect', () => process.exit())
process.on(
  'warning',
  (warning: NodeJS.ErrnoException) => warning.code === 'TRIBELINE_DISK' && process.send?.(warning.message),
)
cluster.drainOnSignal()

const app = express()
app.get('/bug', () => process.nextTick(() => JSON.parse('{')))
app.get('/ready', async (_req, res) => res.send((await cluster()).name))
app.use(session({ cluster, secret, saveUninitialized: false }))
app.get('/login', (req, res) => res.send(Object.assign(req.session, { user: 'ann' }).user))
app.get('/logout', (req, res) => req.session.destroy(() => res.end()))
app.get('/', (req, res) => res.send(Reflect.get(req.session, 'user') ?? 'nobody'))
const server = app.listen(0, '127.0.0.1', () => process.send?.((server.address() as AddressInfo).port))
