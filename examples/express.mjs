/**
 * An Express server with tribeline/express-session, the drop-in replacement for express-session. Its sessions are on all servers.
 * Install: npm install ./tribeline-*.tgz express
 * Set CLUSTER_SECRET in both terminals to the same output of "openssl rand -base64 32".
 * Start, in two terminals: node express.mjs node1 8080
 *                          node express.mjs node2 8081
 * Then run "curl -c jar -b jar localhost:8080" and "curl -c jar -b jar localhost:8081" in turn: the counter goes on.
 */
import express from 'express'
import { createCluster, readSecrets } from 'tribeline'
import session, { sessionOf } from 'tribeline/express-session'
import { readyHandler } from 'tribeline/http'

const [name = 'node1', port = '8080'] = process.argv.slice(2)
const cluster = await createCluster({
  name,
  secret: readSecrets(process.env.CLUSTER_SECRET),
  // These two lines keep the cluster on this machine. Leave them out to join servers on other machines.
  membership: { bind: '127.0.0.1' },
  receiver: { address: '127.0.0.1' },
})

const app = express()
app.get('/ready', readyHandler(cluster))
// Takes the options of express-session. Without `secret`, the cookie's key is derived from the cluster's secret.
app.use(session({ cluster, saveUninitialized: false }))
app.get('/', (req, res) => {
  req.session.visits = (req.session.visits ?? 0) + 1
  res.send(`${name}: visit ${req.session.visits}\n`)
})
app.get('/logout', async (req, res) => {
  await sessionOf(req).logout()
  res.send('bye\n')
})
const server = app.listen(Number(port))
server.on('listening', () => console.log(`${name}: http://localhost:${port}/`))

// Graceful shutdown. At SIGTERM it serves for 5 more seconds, so that a load balancer notices that /ready responds with 503.
cluster.drainOnSignal()
