/** A chat on several processes, without Redis. See "Chat" in ../README.md. */
import express from 'express'
import { Server } from 'socket.io'
import { createCluster, readSecrets } from 'tribeline'
import { clusterSession, readyHandler, upgradeSession } from 'tribeline/http'
import { createAdapter } from 'tribeline/socket.io'

const ROOMS = ['general', 'help', 'random']
const MESSAGES_PER_MINUTE = 20

const cluster = await createCluster({
  group: 'chat',
  secret: readSecrets(process.env.CLUSTER_SECRET),
  // These two lines keep the cluster on this machine. Leave them out to join servers on other machines.
  membership: { bind: '127.0.0.1' },
  receiver: { address: '127.0.0.1' },
})
cluster.drainOnSignal()
const online = cluster.presence('online')
const sent = cluster.counters('sent')
await Promise.all([online.ready, sent.ready])

const isText = (value, max) => typeof value === 'string' && value.trim() !== '' && value.length <= max

const app = express()
app.get('/ready', readyHandler(cluster))
app.use(express.static(`${import.meta.dirname}/public`), express.urlencoded(), clusterSession({ cluster }))
app.post('/login', async (req, res) => {
  if (!isText(req.body?.name, 24)) return res.status(400).send('A name has 1 to 24 characters.')
  // A real application checks a password first.
  await req.session.login(req.body.name.trim(), { keep: [] })
  res.redirect(303, '/')
})
app.post('/logout', async (req, res) => {
  await req.session.logout()
  res.redirect(303, '/')
})
const server = app.listen(process.env.PORT ?? 8080)
server.on('listening', () => console.log(`Process ${process.pid}: http://localhost:${server.address().port}/`))

// Long polling would need sticky sessions.
const io = new Server(server, { adapter: createAdapter(cluster), transports: ['websocket'] })
const sessionOf = upgradeSession({ cluster })

io.use(async (socket, next) => {
  socket.session = await sessionOf(socket.request)
  next(socket.session?.principal === undefined ? new Error('Log in first.') : undefined)
})

io.on('connection', socket => {
  const { session } = socket
  const user = session.principal
  const room = ROOMS.find(name => name === socket.handshake.auth.room) ?? ROOMS[0]

  // The signal aborts at a logout on any server.
  const close = () => socket.disconnect(true)
  if (session.signal.aborted) return close()
  session.signal.addEventListener('abort', close)
  socket.on('disconnect', () => session.signal.removeEventListener('abort', close))
  // An open connection alone does not keep its session alive.
  socket.conn.on('heartbeat', () => session.touch())

  socket.join(room)
  try {
    const entry = online.track(room, user)
    socket.on('disconnect', () => entry.end())
  } catch (error) {
    // This server is full. The client reconnects, perhaps to another one.
    console.error(error.message)
    return socket.conn.close()
  }
  socket.emit('welcome', { user, room, rooms: ROOMS, pid: process.pid })

  socket.on('say', text => {
    if (!isText(text, 500)) return socket.emit('refused', 'A message has 1 to 500 characters.')
    const { count } = sent.add(user, 1, { windowMs: 60_000, window: 'first-hit' })
    if (count > MESSAGES_PER_MINUTE) return socket.emit('refused', 'Too many messages. Try again in a minute.')
    io.to(room).emit('said', { user, text, pid: process.pid })
  })
})

/** Every server gets the presence events, so each tells only its own clients. */
function showOnline(room) {
  const users = new Set(online.list(room).map(({ value }) => value))
  io.local.to(room).emit('online', [...users].sort())
}
online.on('join', showOnline)
online.on('leave', showOnline)
