/**
 * A server whose sessions survive a crash or restart of all processes, because they are also stored in the folder SESSION_DIR.
 * Install: npm install ./tribeline-*.tgz express classic-level
 * shop@.service and compose.yaml in this folder run it.
 */
import express from 'express'
import { createCluster, readSecrets } from 'tribeline'
import session from 'tribeline/express-session'
import { readyHandler } from 'tribeline/http'

const { PORT = '8080', SESSION_DIR = 'sessions' } = process.env
const name = `shop-${PORT}`
const cluster = await createCluster({
  name,
  group: 'shop',
  secret: readSecrets(process.env.CLUSTER_SECRET),
  membership: { service: 'multicast', bind: '127.0.0.1' },
  receiver: { address: '127.0.0.1' },
  // The same folder for all processes of this host.
  persist: SESSION_DIR,
})
// If all processes stop together, a grace period for the load balancer only delays the restart.
cluster.drainOnSignal({ graceMs: 0 })

const app = express()
app.get('/ready', readyHandler(cluster))
app.use(session({ cluster, saveUninitialized: false }))
app.get('/', (req, res) => {
  req.session.visits = (req.session.visits ?? 0) + 1
  res.send(`${name}: visit ${req.session.visits}\n`)
})
app.listen(Number(PORT))
