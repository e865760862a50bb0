import { once } from 'node:events'
import { createServer, get, type IncomingMessage, type RequestListener, ServerResponse } from 'node:http'
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import fastifyCookie from '@fastify/cookie'
import test, { type ExecutionContext } from 'ava'
import express, { type RequestHandler } from 'express'
import expressSession from 'express-session'
import fastify from 'fastify'
import Koa from 'koa'
import { TribelineStore } from '../../lib/http/express.js'
import dropIn from '../../lib/http/express-session.js'
import { FastifySessionStore } from '../../lib/http/fastify.js'
import { clusterSession } from '../../lib/http/index.js'
import { KoaSessionStore } from '../../lib/http/koa.js'
import { runningUses, startUse } from '../../lib/http/requests/use/running-accesses.js'
import { portWithoutTimeouts } from '../helpers/http-client.js'
import { type ManagerFixture, oneManager } from '../helpers/session-managers.js'
import { Browser, gate, type Reply } from './adapter-suite.js'
import { adapters } from './adapters.js'
import { type Bag, fastifySession, koaSession } from './session-libraries.js'

const secret = 'thirty-two characters at the very least'

type Handler = (url: string, bag: Bag) => Reply
type Serve = (t: ExecutionContext, cluster: ManagerFixture, handler: Handler) => Promise<number>

/** Passes upgrades through the application with a response that never ends, as express-ws and @fastify/websocket do. */
async function listen(t: ExecutionContext, listener: RequestListener): Promise<number> {
  const server = createServer(listener).on('upgrade', (req, socket) => {
    socket.resume().on('end', () => socket.destroy())
    listener(req, new ServerResponse(req))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => void server.close().closeAllConnections())
  return portWithoutTimeouts(server)
}

const bodyOf = (reply: Reply): string | Readable => (typeof reply === 'string' ? reply : Readable.from(reply))

function accept({ url, socket }: IncomingMessage): Promise<never> | undefined {
  if (url !== '/socket') return undefined
  socket.write('HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n')
  return new Promise(() => {})
}

function onExpress(middleware: (cluster: ManagerFixture) => unknown): Serve {
  return (t, cluster, handler) => {
    const app = express().use(middleware(cluster) as RequestHandler)
    app.use(async (req, res) => {
      const reply = handler(req.url, req.session as never)
      await accept(req)
      if (typeof reply !== 'string') for await (const piece of reply) res.write(piece)
      res.end(typeof reply === 'string' ? reply : undefined)
    })
    return listen(t, app)
  }
}

/** `writesLate`: whether the library saves a change that follows the headers. */
const WITH_SOCKETS: readonly (readonly [name: string, serve: Serve, writesLate: boolean])[] = [
  ['clusterSession', onExpress(cluster => clusterSession({ cluster, secret })), true],
  ['tribeline/express-session', onExpress(cluster => dropIn({ cluster, secret, saveUninitialized: false })), true],
  [
    'express-session',
    onExpress(cluster =>
      expressSession({ store: new TribelineStore({ cluster }), secret, resave: false, saveUninitialized: false }),
    ),
    true,
  ],
  [
    '@fastify/session',
    async (t, cluster, handler) => {
      const app = fastify({ pluginTimeout: 0 })
      await app.register(fastifyCookie)
      const store = new FastifySessionStore({ cluster })
      await app.register(fastifySession, { secret, store, cookie: { secure: false }, saveUninitialized: false })
      app.get('/*', async request => {
        const reply = handler(request.url, (request as unknown as { session: Bag }).session)
        return (await accept(request.raw)) ?? bodyOf(reply)
      })
      await app.ready()
      return listen(t, app.routing)
    },
    false,
  ],
  [
    'koa-session',
    (t, cluster, handler) => {
      const app = new Koa({ keys: [secret] })
      app.use(koaSession({ store: new KoaSessionStore({ cluster }), maxAge: 'session' }, app))
      app.use(async ctx => {
        const reply = handler(ctx.url, (ctx as unknown as { session: Bag }).session)
        ctx.body = (await accept(ctx.req)) ?? bodyOf(reply)
      })
      return listen(t, app.callback())
    },
    false,
  ],
]

const ALL: typeof WITH_SOCKETS = [
  ...WITH_SOCKETS,
  ...adapters.map(({ name, serve }): (typeof WITH_SOCKETS)[number] => [
    `the middleware for ${name}`,
    (t, cluster, handler) => serve(t, { cluster, secret }, ({ url, session }) => handler(url, session)),
    true,
  ]),
]

/** Lets time pass, and waits until the running requests have been checked twice. */
function elapse({ clock }: ManagerFixture, ms: number): Promise<void> {
  clock.nowMs += ms
  let checks = 0
  return new Promise(resolve => {
    const keepAlive = (): boolean => ++checks < 2 || Boolean(resolve())
    startUse({ runningAt: -1, keepAlive })
  })
}

/** Ann has logged in, and has been idle for 30 of her 60 seconds. Her stream ends, perhaps with a write, when the test says so. */
async function visit(t: ExecutionContext, serve: Serve) {
  const [cluster, ending] = [oneManager({ maxInactiveInterval: 60 }), gate()]
  async function* stream(url: string, bag: Bag): AsyncIterable<string> {
    yield 'open'
    await ending.opened
    if (url === '/write') bag.late = true
  }
  const port = await serve(t, cluster, (url, bag) => {
    if (url === '/login') bag.user = 'ann'
    const user = String(bag.user)
    if (url === '/block') {
      cluster.clock.nowMs += 64_000
      bag.late = true
    }
    return url === '/stream' || url === '/write' ? stream(url, bag) : user
  })
  const browser = new Browser(port)
  await browser.get('/login')
  cluster.clock.nowMs += 30_000
  const cookie = [...browser.cookies].map(pair => pair.join('=')).join('; ')
  const [id = ''] = cluster.sessions.ids()
  const open = async (path: string, event: string, headers = {}): Promise<IncomingMessage> =>
    (await once(get({ host: '127.0.0.1', port, path, headers: { cookie, ...headers }, agent: false }), event))[0]
  return { cluster, ending, open, id, find: () => cluster.sessions.find(id) }
}

for (const [name, serve, writesLate] of ALL) {
  test(`${name}: a handler that blocks the event loop beyond the timeout keeps its session and its write`, async t => {
    const { open, find } = await visit(t, serve)
    t.is(await text(await open('/block', 'response')), 'ann')
    t.deepEqual([find()?.get('user'), find()?.get('late')], ['ann', true])
  })

  for (const path of writesLate ? ['/stream', '/write'] : ['/stream']) {
    test(`${name}: an open stream does not extend its session, and ${path} revives nothing at its end`, async t => {
      const { cluster, ending, open, find } = await visit(t, serve)
      const response = await open(path, 'response')
      await elapse(cluster, 40_000)
      t.is(find()?.idleMs, 40_000)
      await elapse(cluster, 24_000)
      t.is(find(), undefined)
      ending.open()
      t.is(await text(response), 'open')
      await elapse(cluster, 0)
      t.is(find(), undefined)
    })

    test(`${name}: the end of ${path} counts as an access`, async t => {
      const { cluster, ending, open, find } = await visit(t, serve)
      const response = await open(path, 'response')
      await elapse(cluster, 40_000)
      ending.open()
      await text(response)
      await elapse(cluster, 1_000)
      t.deepEqual([find()?.idleMs, find()?.has('late')], [1_000, path === '/write'])
    })
  }
}

for (const [name, serve] of WITH_SOCKETS) {
  test(`${name}: an upgrade counts once, and is forgotten when its socket closes`, async t => {
    const { cluster, open, find } = await visit(t, serve)
    const { socket } = await open('/socket', 'upgrade', { connection: 'Upgrade', upgrade: 'websocket' })
    const port = socket.localPort
    await elapse(cluster, 40_000)
    t.is(find()?.idleMs, 40_000)
    const [use] = runningUses().filter(({ res }) => res?.req.socket.remotePort === port)
    socket.destroy()
    do await elapse(cluster, 0)
    while (use !== undefined && use.runningAt !== -1)
    t.is(find()?.idleMs, 40_000)
  })
}

test('touch extends the session of an open socket, but not after its timeout', async t => {
  const { sessions, clock } = oneManager({ maxInactiveInterval: 60 })
  const session = sessions.create({ attributes: [['user', 'ann']] })
  for (const [idleMs, lives] of [
    [50_000, true],
    [50_000, true],
    [64_000, false],
  ] as const) {
    clock.nowMs += idleMs
    session.touch()
    await sessions.commit(session.set('at', clock.nowMs))
    t.is(sessions.find(session.id) !== undefined, lives)
  }
})
