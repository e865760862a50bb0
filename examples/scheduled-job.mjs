/**
 * A job that runs every second, on one of several servers.
 * Install: npm install ./tribeline-*.tgz
 * Set CLUSTER_SECRET in all terminals to the same output of "openssl rand -base64 32".
 * Start, in three terminals: node scheduled-job.mjs node1 8080 (and node2 8081, node3 8082)
 * Then kill the one that runs the job: another one takes over.
 */
import { createServer } from 'node:http'
import { createCluster, readSecrets } from 'tribeline'

const [name = 'node1', port = '8080'] = process.argv.slice(2)
// Keeps the cluster on this machine. Leave it out to join servers on other machines.
const here = { membership: { bind: '127.0.0.1' }, receiver: { address: '127.0.0.1' } }
const cluster = await createCluster({ name, secret: readSecrets(process.env.CLUSTER_SECRET), ...here })

const leader = cluster.leader('report')
const runs = cluster.map('runs')
// A scheduler such as node-cron can take the place of the interval.
setInterval(() => {
  if (!leader.isLeader) return
  console.log(`${name} runs the job`)
  runs.set('report', name)
}, 1000)

const server = createServer((_req, res) => res.end(`last run: ${runs.get('report') ?? 'none yet'}\n`))
server.listen(port, () => console.log(`${name}: http://localhost:${port}/`))
cluster.drainOnSignal()
