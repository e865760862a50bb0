/**
 * A Socket.IO adapter: broadcasts reach the clients of all servers. It has no connection state recovery.
 * Install: npm install ./tribeline-*.tgz socket.io socket.io-adapter
 * Set CLUSTER_SECRET in both terminals to the same output of "openssl rand -base64 32".
 * Start, in two terminals: node socket-io.mjs node1 8080 (and node2 8081). Then "curl localhost:8080" greets all clients.
 */
import { createServer } from 'node:http'
import { Server } from 'socket.io'
import { ClusterAdapterWithHeartbeat, MessageType } from 'socket.io-adapter'
import { createCluster, readSecrets } from 'tribeline'

const [name = 'node1', port = '8080'] = process.argv.slice(2)
// Keeps the cluster on this machine. Leave it out to join servers on other machines.
const here = { membership: { bind: '127.0.0.1' }, receiver: { address: '127.0.0.1' } }
const cluster = await createCluster({ name, secret: readSecrets(process.env.CLUSTER_SECRET), ...here })
const { channel } = cluster

class TribelineAdapter extends ClusterAdapterWithHeartbeat {
  /** The other adapters, by the id of their member. */
  others = new Map()
  async doPublish(message) {
    // The base class would swallow the error.
    await channel.send({ socketIo: message }).catch(console.error)
    return ''
  }
  doPublishResponse(_requester, response) {
    return this.doPublish(response)
  }
}

const server = createServer(async (_req, res) => {
  io.emit('hello', name, Buffer.of(1))
  const sockets = await io.fetchSockets().catch(() => [])
  res.end(`${name}: ${await io.of('/').adapter.serverCount()} servers, ${sockets.length} clients\n`)
})
const io = new Server(server, { adapter: TribelineAdapter })
const namespaces = new Map([['/', io.of('/')]])
io.on('new_namespace', namespace => namespaces.set(namespace.name, namespace))
channel.on('message', (value, from) => {
  const adapter = namespaces.get(value?.socketIo?.nsp)?.adapter
  adapter?.others.set(from.id, value.socketIo.uid)
  adapter?.onMessage(value.socketIo)
})
channel.on('memberAdded', () => {
  for (const { adapter } of namespaces.values()) adapter.init()
})
channel.on('memberDisappeared', ({ id }) => {
  for (const [nsp, { adapter }] of namespaces) {
    adapter.onMessage({ type: MessageType.ADAPTER_CLOSE, nsp, uid: adapter.others.get(id) })
    adapter.others.delete(id)
  }
})
server.listen(port, () => console.log(`${name}: http://localhost:${port}/`))
process.once('SIGINT', () => io.close(() => cluster.leave().finally(() => process.exit(0))))
