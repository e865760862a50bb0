/**
 * Two applications that share a session: both know the user, and each has a counter of its own.
 * Install: npm install ./tribeline-*.tgz express
 * Set CLUSTER_SECRET in both terminals to the same output of "openssl rand -base64 32".
 * Start, in two terminals: node two-applications.mjs shop 8080
 *                          node two-applications.mjs forum 8081
 * Then: curl -c jar -b jar localhost:8080/login/ann
 *       curl -c jar -b jar localhost:8081
 */
import express from 'express'
import { createCluster, readSecrets } from 'tribeline'
import { clusterSession } from 'tribeline/http'

const [application = 'shop', port = '8080'] = process.argv.slice(2)
const cluster = await createCluster({
  name: `${application}-1`,
  secret: readSecrets(process.env.CLUSTER_SECRET),
  // These two lines keep the cluster on this machine. Leave them out to join servers on other machines.
  membership: { bind: '127.0.0.1' },
  receiver: { address: '127.0.0.1' },
})

const app = express()
app.use(
  clusterSession({
    cluster,
    // Both applications need the same cookie. On different subdomains, set `cookie.domain` as well.
    // Each application has its own attributes. Only the attributes named in `shared` are common to both.
    application,
    shared: ['user'],
  }),
)
app.get('/', ({ session }, res) => {
  session.visits = (session.visits ?? 0) + 1
  res.send(`${application}: ${session.user ?? 'a guest'}, visit ${session.visits}\n`)
})
app.get('/login/:user', (req, res) => {
  req.session.user = req.params.user
  res.send(`${application}: hello ${req.params.user}\n`)
})
const server = app.listen(Number(port))
server.on('listening', () => console.log(`${application}: http://localhost:${port}/`))

cluster.drainOnSignal()
