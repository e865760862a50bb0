/**
 * Logins with express-session: each user has at most two, and one request logs a user out on all servers.
 * It keeps express-session and replaces only its store. With tribeline/express-session, logins are simpler: see account/.
 * Install: npm install ./tribeline-*.tgz express express-session
 * Set CLUSTER_SECRET in both terminals to the same output of "openssl rand -base64 32".
 * Start, in two terminals: node express-users.mjs node1 8080
 *                          node express-users.mjs node2 8081
 * Then: curl -c jar -b jar localhost:8080/login/ann
 *       curl -b jar localhost:8081
 *       curl localhost:8081/end-all/ann
 */
import { promisify } from 'node:util'
import express from 'express'
import session from 'express-session'
import { createCluster, readSecrets } from 'tribeline'
import { routeCookie, sessionOf, TribelineStore } from 'tribeline/express'

const [name = 'node1', port = '8080'] = process.argv.slice(2)
const cluster = await createCluster({
  name,
  secret: readSecrets(process.env.CLUSTER_SECRET),
  users: { maxSessions: 2 },
  // These two lines keep the cluster on this machine. Leave them out to join servers on other machines.
  membership: { bind: '127.0.0.1' },
  receiver: { address: '127.0.0.1' },
})
const { users } = cluster

const app = express()
app.use(routeCookie({ cluster }))
app.use(
  session({
    secret: cluster.cookieSecrets,
    store: new TribelineStore({ cluster }),
    resave: false,
    saveUninitialized: false,
  }),
)
app.get('/', (req, res) => {
  const user = sessionOf(req)?.principal
  res.send(user === undefined ? `${name}: not logged in\n` : `${name}: ${user}, ${users.count(user)} logins\n`)
})
app.get('/login/:user', async (req, res) => {
  const { user } = req.params
  // A login needs a new session id. express-session chooses it here, so `keepId` tells the cluster to keep that id.
  await promisify(done => req.session.regenerate(done))()
  await promisify(done => req.session.save(done))()
  await users.login(sessionOf(req), user, { keepId: true })
  res.send(`${name}: hello ${user}\n`)
})
app.get('/logout', (req, res, next) => {
  req.session.destroy(error => (error ? next(error) : res.send(`${name}: bye\n`)))
})
app.get('/end-all/:user', async (req, res) => {
  await users.endAll(req.params.user)
  res.send(`${name}: ${req.params.user} is logged out everywhere\n`)
})
const server = app.listen(Number(port))
server.on('listening', () => console.log(`${name}: http://localhost:${port}/`))

cluster.drainOnSignal()
