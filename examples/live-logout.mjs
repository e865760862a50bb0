/**
 * A logout on one server closes the open connections of that user on all servers.
 * Install: npm install ./tribeline-*.tgz express
 * Set CLUSTER_SECRET in both terminals to the same output of "openssl rand -base64 32".
 * Start, in two terminals: node live-logout.mjs node1 8080
 *                          node live-logout.mjs node2 8081
 * Then: curl -c jar -b jar localhost:8080/login/ann
 *       curl -b jar localhost:8081/events &
 *       curl localhost:8080/end-all/ann
 */
import express from 'express'
import { createCluster, readSecrets } from 'tribeline'
import { clusterSession } from 'tribeline/http'

const [name = 'node1', port = '8080'] = process.argv.slice(2)
const cluster = await createCluster({
  name,
  secret: readSecrets(process.env.CLUSTER_SECRET),
  // A third login of the same user ends the first one.
  users: { maxSessions: 2 },
  // These two lines keep the cluster on this machine. Leave them out to join servers on other machines.
  membership: { bind: '127.0.0.1' },
  receiver: { address: '127.0.0.1' },
})
cluster.users.on('ended', ({ principal, why }) => console.log(`${name}: a session of ${principal} ended (${why})`))

const app = express()
app.use(clusterSession({ cluster }))
app.get('/login/:user', async (req, res) => {
  await req.session.login(req.params.user, { keep: [] })
  res.send(`${name}: hello ${req.params.user}\n`)
})
app.get('/end-all/:user', async (req, res) => {
  await cluster.users.endAll(req.params.user)
  res.send(`${name}: ${req.params.user} is logged out everywhere\n`)
})

/** Server-sent events. They end with the session, or when this server stops. */
app.get('/events', ({ session }, res) => {
  if (session.principal === undefined) return res.status(401).send(`${name}: log in first\n`)
  res.writeHead(200, { 'Content-Type': 'text/event-stream', 'Cache-Control': 'no-store' })
  const beat = setInterval(() => {
    // An open connection does not count as use of the session. Without this line the session would expire.
    session.touch()
    res.write(`data: ${name}: ${session.principal} is logged in\n\n`)
  }, 1_000)
  const over = AbortSignal.any([session.signal, cluster.signal])
  const end = () => res.end(`event: end\ndata: ${over.reason.why ?? 'this server stops'}\n\n`)
  over.addEventListener('abort', end, { once: true })
  res.once('close', () => {
    clearInterval(beat)
    over.removeEventListener('abort', end)
  })
})
const server = app.listen(Number(port))
server.on('listening', () => console.log(`${name}: http://localhost:${port}/`))

cluster.drainOnSignal()
