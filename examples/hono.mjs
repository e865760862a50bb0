/**
 * A Hono server. Its sessions are on all servers.
 * Install: npm install ./tribeline-*.tgz hono @hono/node-server
 * Set CLUSTER_SECRET in both terminals to the same output of "openssl rand -base64 32".
 * Start, in two terminals: node hono.mjs node1 8080
 *                          node hono.mjs node2 8081
 * Then run "curl -c jar -b jar localhost:8080" and "curl -c jar -b jar localhost:8081" in turn: the counter goes on.
 */
import { serve } from '@hono/node-server'
import { Hono } from 'hono'
import { createCluster, readSecrets } from 'tribeline'
import { honoSession } from 'tribeline/hono'
import { readyAnswer } from 'tribeline/http'

const [name = 'node1', port = '8080'] = process.argv.slice(2)
const cluster = await createCluster({
  name,
  secret: readSecrets(process.env.CLUSTER_SECRET),
  // These two lines keep the cluster on this machine. Leave them out to join servers on other machines.
  membership: { bind: '127.0.0.1' },
  receiver: { address: '127.0.0.1' },
})

const app = new Hono()
app.get('/ready', c => {
  const { status, headers, body } = readyAnswer(cluster)
  return c.body(body, status, headers)
})
app.use(honoSession({ cluster }))
app.get('/', c => {
  const session = c.get('session')
  session.visits = (session.visits ?? 0) + 1
  return c.text(`${name}: visit ${session.visits}\n`)
})
app.get('/logout', async c => {
  await c.get('session').logout()
  return c.text('bye\n')
})
serve({ fetch: app.fetch, port: Number(port) }, () => console.log(`${name}: http://localhost:${port}/`))

// Graceful shutdown. At SIGTERM it serves for 5 more seconds, so that a load balancer notices that /ready responds with 503.
cluster.drainOnSignal()
