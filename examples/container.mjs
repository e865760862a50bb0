/**
 * A server for containers: its configuration is a secret, a DNS name and an optional folder, all from the environment.
 * Install: npm install ./tribeline-*.tgz express classic-level
 * Set CLUSTER_SECRET in both terminals to the same output of "openssl rand -base64 32", and CLUSTER_DNS to localhost:4000.
 * Start, in two terminals:
 *   node container.mjs node1 8080
 *   node container.mjs node2 8081
 * Then run "curl -c jar -b jar localhost:8080" and "curl -c jar -b jar localhost:8081" in turn: the counter goes on.
 */
import express from 'express'
import { createCluster, readSecrets } from 'tribeline'
import { clusterSession, readyHandler } from 'tribeline/http'

const { CLUSTER_DNS: dns, CLUSTER_ADDRESS: address = 'auto', CLUSTER_LOCATION: location, HOSTNAME } = process.env
const [name = HOSTNAME?.split('.')[0], port = '8080'] = process.argv.slice(2)
const cluster = await createCluster({
  name,
  // Encrypts the traffic between servers, and signs the cookies. To change it, set "old,fresh" first: see lib/docs/operations/security.md.
  secret: readSecrets(process.env.CLUSTER_SECRET),
  // The DNS of Kubernetes caches its answers. A pod that started alone on an old answer would form a group of its own.
  membership: { service: 'static', dns, awaitOwnAddress: process.env.KUBERNETES_SERVICE_HOST !== undefined },
  receiver: { address },
  // Keeps the sessions if all containers crash. Production requires the variable, or else `persist: false`.
  persist: process.env.SESSION_DIR,
  // Containers of one machine fail together. With `manager: 'backup'` in place of `persist`, the backups are at other locations.
  sessions: { location },
})

const app = express()
app.get('/ready', readyHandler(cluster))
app.use(clusterSession({ cluster }))
function countVisit({ session }, res) {
  session.visits = (session.visits ?? 0) + 1
  res.send(`${name}: visit ${session.visits}${session.principal ? ` of ${session.principal}` : ''}\n`)
}
app.get('/', countVisit)
app.get('/login', async (req, res) => {
  await req.session.login('ann', { keep: ['visits'] }) // after your password check
  countVisit(req, res)
})
app.get('/logout', async (req, res) => {
  await req.session.logout()
  res.send('bye\n')
})
const server = app.listen(Number(port))
server.on('listening', () => console.log(`${name}: http://localhost:${port}/`))

// Graceful shutdown. At SIGTERM it serves for 5 more seconds, so that a load balancer notices that /ready responds with 503.
cluster.drainOnSignal()
