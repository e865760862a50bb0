/** An account page with devices and a password change. See "Account page" in ../README.md. */
import { randomUUID } from 'node:crypto'
import express from 'express'
import { Server } from 'socket.io'
import { createCluster, readSecrets } from 'tribeline'
import session, { sessionOf, upgradeSession } from 'tribeline/express-session'
import { deviceName } from './device-name.mjs'
import { accountPage, confirmPage, loginPage, PASSWORD_LENGTH_MIN } from './pages.mjs'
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
/** Stands for a session on the page. Its id will not do, because that is a secret, and can change. */
const handleOf = createdAt => String(createdAt)
/** A random value that tells which logins have come from one browser. It gives no access. */
const browserOf = req => /(?:^|; )browser=([\w-]{36})/.exec(req.headers.cookie ?? '')?.[1]
const wrong = what => `The ${what} is wrong, or there were too many attempts.`

async function logIn(req, user, remembers) {
  // With a list, even the same user gets a new session, without the earlier lifetime and confirmation.
  await sessionOf(req).login(user, { keep: [] })
  req.session.device = deviceName(req.get('user-agent'))
  req.session.browser = browserOf(req)
  if (remembers) req.session.cookie.maxAge = REMEMBER_MS
}

const app = express()
app.use((req, res, next) => {
  res.set({ 'Cache-Control': 'no-store', 'Content-Security-Policy': "frame-ancestors 'none'" })
  if (req.method === 'GET' || isSameOrigin(req)) next()
  else res.sendStatus(403)
})
app.use(express.urlencoded(), sessions)

const loginPageAgain = ({ body }, error) =>
  loginPage({ error, user: String(body?.user ?? ''), remembers: body?.remember !== undefined })

app.post('/login', async (req, res) => {
  const { user, password, remember } = req.body ?? {}
  if (!(await passwords.check(user, password)))
    return res.status(401).send(loginPageAgain(req, wrong('name or password')))
  // The user has stopped the request, and may have repeated it on another member.
  if (req.socket.destroyed) return
  // Each login gets its own sign-on. Otherwise `endStoppedLogins` would end that of the current session too.
  if (sessionOf(req).principal !== undefined) await sessionOf(req).logout()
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
  if (browserOf(req) === undefined) res.cookie('browser', randomUUID(), { httpOnly: true, sameSite: 'lax' })
  res.status(401).send(loginPage())
})

async function accountOf(req, messages) {
  const { sessions, isComplete } = await cluster.users.listSessions(req.user)
  const describe = async ({ id, idleMs, createdAt }) => {
    // With `manager: 'backup'` or a database, this fetches the session. It does not count as a use.
    await cluster.sessions.peek(id)
    const found = cluster.sessions.find(id)
    const [name, browser] = [found?.get('device') ?? 'Another application', found?.get('browser')]
    return { id, name, browser, createdAt, idleMs, handle: handleOf(createdAt), isCurrent: id === sessionOf(req).id }
  }
  const devices = await endStoppedLogins(await Promise.all(sessions.map(describe)))
  return accountPage(req.user, devices, isComplete, messages)
}

/**
 * A login that the user has stopped leaves a session whose cookie has never arrived. Only a later request shows which of a
 * browser's sessions it has kept. Returns the remaining devices.
 */
async function endStoppedLogins(devices) {
  const { browser, createdAt } = devices.find(({ isCurrent }) => isCurrent) ?? {}
  // The cookie of a newer session may still be on its way.
  const stopped = devices.filter(
    device => browser !== undefined && device.browser === browser && device.createdAt < createdAt,
  )
  await Promise.all(stopped.map(({ id }) => cluster.users.end(id)))
  return devices.filter(device => !stopped.includes(device))
}

app.get('/', async (req, res) => {
  const { notice } = req.session
  delete req.session.notice
  res.send(await accountOf(req, { notice }))
})

// A form with an error has these addresses, so the user may open them again.
app.get(['/login', '/confirm', '/devices/end', '/password'], (_req, res) => res.redirect('/'))

app.post('/confirm', async (req, res) => {
  if (!(await passwords.check(req.user, req.body?.password)))
    return res.status(401).send(confirmPage(wrong('password')))
  // The session gets a new id, so a stolen copy of its cookie does not get the confirmation.
  await sessionOf(req).login(req.user)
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
  const device = sessions.find(({ createdAt }) => handleOf(createdAt) === req.body?.handle)
  if (device === undefined)
    return res
      .status(404)
      .send(await accountOf(req, { deviceError: 'That device was not found. Check the list again.' }))
  await cluster.users.end(device.id)
  res.redirect(303, '/')
})

app.post('/password', async (req, res) => {
  const { current, password } = req.body ?? {}
  const refuse = async (status, error) => res.status(status).send(await accountOf(req, { error }))
  if (typeof password !== 'string' || password.length < PASSWORD_LENGTH_MIN)
    return refuse(400, `The new password needs ${PASSWORD_LENGTH_MIN} or more characters.`)
  if (!(await passwords.check(req.user, current))) return refuse(401, wrong('current password'))
  const remembers = req.session.cookie.originalMaxAge !== null
  await passwords.set(req.user, password)
  // This ends the current session and its sign-on too, because somebody may have copied their cookies.
  const { outcome } = await cluster.users.endAll(req.user, { copies: 'all' })
  await logIn(req, req.user, remembers)
  const others =
    outcome === 'met' ? 'and your other devices are logged out' : 'but other devices may stay logged in for a while'
  req.session.notice = `Your password has changed, ${others}.`
  res.redirect(303, '/')
})

// While another member hangs, a call can fail, such as the count of the attempts at a password.
app.use((failure, req, res, next) => {
  if (failure.retriable !== true) return next(failure)
  const error = 'The server is busy. Please try again in a moment.'
  res.status(503)
  if (req.user === undefined) res.send(loginPageAgain(req, error))
  else if (req.path === '/confirm') res.send(confirmPage(error))
  else res.send(accountPage(req.user, [], false, req.path === '/password' ? { error } : { deviceError: error }))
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
