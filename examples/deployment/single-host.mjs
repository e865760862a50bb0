/**
 * A server whose sessions survive a restart of all processes, because each one also stores them on its disk.
 * Install: npm install ./tribeline-*.tgz express classic-level
 * shop@.service and compose.yaml in this folder run it.
 */
import express from 'express'
import { readSecrets, sharedCluster } from 'tribeline'
import { diskStorage } from 'tribeline/disk'
import session from 'tribeline/express-session'
import { readyHandler } from 'tribeline/http'

const { PORT = '8080', STATE_DIRECTORY = 'sessions' } = process.env
// Each process needs a name and a folder of its own, and keeps both across restarts.
const name = `shop-${PORT}`
const cluster = sharedCluster({
  name,
  group: 'shop',
  secret: readSecrets(process.env.CLUSTER_SECRET),
  membership: { bind: '127.0.0.1' },
  receiver: { address: '127.0.0.1' },
  sessions: { storage: diskStorage({ path: `${STATE_DIRECTORY}/${name}` }) },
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
