/** An account page with devices and a password change. See "Account page" in ../README.md. */
import { hash } from 'node:crypto'
import express from 'express'
import { Server } from 'socket.io'
import { createCluster, readSecrets } from 'tribeline'
import session, { sessionOf, upgradeSession } from 'tribeline/express-session'
import { deviceName } from './device-name.mjs'
import { accountPage, confirmPage, loginPage } from './pages.mjs'
import { openPasswords } from './passwords.mjs'

const DAY_SECONDS = 86_400
const REMEMBER_MS = 14 * DAY_SECONDS * 1000
/** For so long after the user has entered the password again, sensitive actions are allowed. */
const CONFIRMED_MS = 5 * 60_000

const cluster = await createCluster({
  group: 'account',
  secret: readSecrets(process.env.CLUSTER_SECRET),
  sessions: { maxInactiveInterval: 20 * 60 },
  // These two lines keep the cluster on this machine. Leave them out to join servers on other machines.
  membership: { bind: '127.0.0.1' },
  receiver: { address: '127.0.0.1' },
})
cluster.drainOnSignal()
const passwords = await openPasswords(cluster)
const sessions = session({
  cluster,
  saveUninitialized: false,
  // Leave this out unless other applications share the login. The sign-on's cookie is one more that can be stolen.
  signOn: true,
  maxLifetime: 30 * DAY_SECONDS,
  cookie: { sameSite: 'lax' },
})

/** Prevents cross-site request forgery. Browsers send `Origin` with each POST and each WebSocket. */
const isSameOrigin = ({ headers }) => URL.parse(headers.origin ?? '')?.host === (headers.host ?? '')
/** A session id is a secret, so the page gets only its hash. */
const handleOf = id => hash('sha256', id)

async function logIn(req, user, remembers) {
  // With a list, nothing of an earlier user of this browser stays.
  await sessionOf(req).login(user, { keep: [] })
  req.session.device = deviceName(req.get('user-agent'))
  if (remembers) req.session.cookie.maxAge = REMEMBER_MS
}

const app = express()
app.use((req, res, next) => {
  res.set({ 'Cache-Control': 'no-store', 'Content-Security-Policy': "frame-ancestors 'none'" })
  if (req.method === 'GET' || isSameOrigin(req)) next()
  else res.sendStatus(403)
})
app.use(express.urlencoded(), sessions)

app.post('/login', async (req, res) => {
  const { user, password, remember } = req.body ?? {}
  if (!(await passwords.check(user, password))) return res.status(401).send(loginPage(true))
  await logIn(req, user, remember !== undefined)
  res.redirect(303, '/')
})

app.post('/logout', async (req, res) => {
  await sessionOf(req).logout()
  res.redirect(303, '/')
})

// All further routes need a user.
app.use((req, res, next) => {
  req.user = sessionOf(req).principal
  if (req.user !== undefined) return next()
  res.status(401).send(loginPage())
})

app.get('/', async (req, res) => {
  const { sessions, isComplete } = await cluster.users.listSessions(req.user)
  const describe = async ({ id, idleMs }) => {
    // With `manager: 'backup'` or a database, this fetches the session. It does not count as a use.
    await cluster.sessions.peek(id)
    const name = cluster.sessions.find(id)?.get('device') ?? 'Another application'
    return { name, idleMs, handle: handleOf(id), isCurrent: id === sessionOf(req).id }
  }
  res.send(accountPage(req.user, await Promise.all(sessions.map(describe)), isComplete))
})

app.post('/confirm', async (req, res) => {
  if (!(await passwords.check(req.user, req.body?.password))) return res.status(401).send(confirmPage(true))
  // The session gets a new id, so a stolen copy of its cookie does not get the confirmation.
  await sessionOf(req).login(req.user, { keep: true })
  req.session.confirmedAt = Date.now()
  res.redirect(303, '/')
})

function needsConfirmation(req, res, next) {
  if (Date.now() - req.session.confirmedAt < CONFIRMED_MS) next()
  else res.status(403).send(confirmPage())
}

app.post('/devices/end', needsConfirmation, async (req, res) => {
  // Only this user's sessions are searched, so the handle of somebody else's ends nothing.
  const { sessions } = await cluster.users.listSessions(req.user)
  const device = sessions.find(({ id }) => handleOf(id) === req.body?.handle)
  if (device !== undefined) await cluster.users.end(device.id)
  res.redirect(303, '/')
})

app.post('/password', async (req, res) => {
  const { current, password } = req.body ?? {}
  if (typeof password !== 'string' || password.length < 8) return res.status(400).send('Use 8 or more characters.')
  if (!(await passwords.check(req.user, current))) return res.status(401).send('The current password is wrong.')
  const remembers = req.session.cookie.originalMaxAge !== null
  await passwords.set(req.user, password)
  // This ends the current session and its sign-on too, because somebody may have copied their cookies.
  const { outcome } = await cluster.users.endAll(req.user, { copies: 'all' })
  await logIn(req, req.user, remembers)
  if (outcome === 'unknown') res.send('The password has changed. Some devices may stay logged in for a while.')
  else res.redirect(303, '/')
})

const server = app.listen(process.env.PORT ?? 8080)
server.on('listening', () => console.log(`Process ${process.pid}: http://localhost:${server.address().port}/`))

const io = new Server(server, { transports: ['websocket'], allowRequest: (req, done) => done(null, isSameOrigin(req)) })
const sessionAt = upgradeSession({ cluster })
io.use(async (socket, next) => {
  socket.session = await sessionAt(socket.request).catch(() => undefined)
  next(socket.session?.principal === undefined ? new Error('Log in first.') : undefined)
})
io.on('connection', socket => {
  const { signal } = socket.session
  const close = () => socket.disconnect(true)
  if (signal.aborted) return close()
  signal.addEventListener('abort', close)
  socket.on('disconnect', () => signal.removeEventListener('abort', close))
})
