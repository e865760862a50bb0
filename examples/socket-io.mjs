/**
 * Socket.IO without Redis: broadcasts reach the clients of all servers.
 * Install: npm install ./tribeline-*.tgz socket.io
 * Set CLUSTER_SECRET in both terminals to the same output of "openssl rand -base64 32".
 * Start, in two terminals: node socket-io.mjs node1 8080 (and node2 8081). Then "curl localhost:8080" greets all clients.
 */
import { createServer } from 'node:http'
import { Server } from 'socket.io'
import { createCluster, readSecrets } from 'tribeline'
import { createAdapter } from 'tribeline/socket.io'

const [name = 'node1', port = '8080'] = process.argv.slice(2)
// Keeps the cluster on this machine. Leave it out to join servers on other machines.
const here = { membership: { bind: '127.0.0.1' }, receiver: { address: '127.0.0.1' } }
const cluster = await createCluster({ name, secret: readSecrets(process.env.CLUSTER_SECRET), ...here })

const server = createServer(async (_req, res) => {
  io.emit('hello', name, Buffer.of(1))
  const sockets = await io.fetchSockets().catch(() => [])
  res.end(`${name}: ${await io.of('/').adapter.serverCount()} servers, ${sockets.length} clients\n`)
})
const io = new Server(server, { adapter: createAdapter(cluster) })
server.listen(port, () => console.log(`${name}: http://localhost:${port}/`))
cluster.drainOnSignal()
