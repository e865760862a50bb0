/**
 * A Fastify server. Its sessions are on all servers.
 * Install: npm install ./tribeline-*.tgz fastify
 * Set CLUSTER_SECRET in both terminals to the same output of "openssl rand -base64 32".
 * Start, in two terminals: node fastify.mjs node1 8080
 *                          node fastify.mjs node2 8081
 * Then run "curl -c jar -b jar localhost:8080" and "curl -c jar -b jar localhost:8081" in turn: the counter goes on.
 */
import fastify from 'fastify'
import { createCluster, readSecrets } from 'tribeline'
import { fastifySession } from 'tribeline/fastify'
import { readyAnswer } from 'tribeline/http'

const [name = 'node1', port = '8080'] = process.argv.slice(2)
const cluster = await createCluster({
  name,
  secret: readSecrets(process.env.CLUSTER_SECRET),
  // These two lines keep the cluster on this machine. Leave them out to join servers on other machines.
  membership: { bind: '127.0.0.1' },
  receiver: { address: '127.0.0.1' },
})

const app = fastify()
await app.register(fastifySession, { cluster })
app.get('/ready', (_request, reply) => {
  const { status, headers, body } = readyAnswer(cluster)
  return reply.code(status).headers(headers).send(body)
})
app.get('/', async request => {
  request.session.visits = (request.session.visits ?? 0) + 1
  return `${name}: visit ${request.session.visits}\n`
})
app.get('/logout', async request => {
  await request.session.logout()
  return 'bye\n'
})
console.log(`${name}: ${await app.listen({ port: Number(port) })}/`)

// Graceful shutdown. At SIGTERM it serves for 5 more seconds, so that a load balancer notices that /ready responds with 503.
cluster.drainOnSignal({ cleanup: () => app.close() })
