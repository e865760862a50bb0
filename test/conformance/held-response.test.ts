import { once } from 'node:events'
import { createServer } from 'node:http'
import fastifyCookie from '@fastify/cookie'
import test, { type ExecutionContext } from 'ava'
import fastify, { type FastifyInstance } from 'fastify'
import type { SessionRequest } from '../../lib/http/adapters/node.js'
import { FastifySessionStore, fastifySession } from '../../lib/http/fastify.js'
import { clusterSession } from '../../lib/http/index.js'
import type { Cluster } from '../../lib/index.js'
import { portWithoutTimeouts } from '../helpers/http-client.js'
import { loopbackGroup, until } from '../helpers/loopback-cluster.js'
import { Browser, SID, secret } from './adapter-suite.js'
import { compareCarelessHandlers } from './careless-handlers.js'
import { fastifySession as libraryPlugin } from './session-libraries.js'

async function oneOfTwo(t: ExecutionContext): Promise<Cluster> {
  const start = loopbackGroup(t)
  const cluster = await start('a', { replication: { joinTimeoutMs: 0 } })
  await start('b')
  await until(() => cluster.members.length === 1)
  return cluster
}

test('careless handlers have the same results as with express-session', t => compareCarelessHandlers(t, 1, 10))

test('a response that waits has a fixed body, and further writes fail as in Node', async t => {
  const handle = clusterSession({ cluster: await oneOfTwo(t), secret })
  const errors: unknown[] = []
  const server = createServer((req, res) =>
    handle(req, res, () => {
      ;(req as SessionRequest).session.n = 1
      res.on('error', (error: NodeJS.ErrnoException) => errors.push(error.code))
      const body = Buffer.from('first')
      res.end(body)
      t.deepEqual([res.headersSent, res.writableEnded], [true, true])
      body.fill('x')
      res.write('second')
      res.end('third')
    }),
  ).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => void server.close().closeAllConnections())
  t.is((await new Browser(portWithoutTimeouts(server)).get('/')).text, 'first')
  t.deepEqual(errors, ['ERR_STREAM_WRITE_AFTER_END', 'ERR_STREAM_WRITE_AFTER_END'])
})

test('a response that waits leaves before its connection is closed, also if earlier middleware ends it later', async t => {
  const handle = clusterSession({ cluster: await oneOfTwo(t), secret })
  let closed: Promise<unknown> | undefined
  const server = createServer((req, res) => {
    // As compression does.
    const end = res.end.bind(res)
    res.end = ((body: string) => setImmediate(() => end(body))) as never
    closed = once(req.socket, 'close')
    handle(req, res, () => {
      ;(req as SessionRequest).session.n = 1
      res.end('whole')
      req.socket[req.url === '/end' ? 'end' : 'destroy']()
    })
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => void server.close().closeAllConnections())
  for (const path of ['/end', '/destroy']) {
    t.is((await new Browser(portWithoutTimeouts(server)).get(path)).text, 'whole')
    await closed
  }
})

const ON_FASTIFY: Record<string, (app: FastifyInstance, cluster: Cluster) => PromiseLike<unknown>> = {
  fastifySession: (app, cluster) => app.register(fastifySession, { cluster, secret }),
  '@fastify/session': (app, cluster) =>
    app.register(fastifyCookie).register(libraryPlugin, {
      secret: secret.repeat(2),
      cookieName: SID,
      cookie: { secure: false },
      store: new FastifySessionStore({ cluster }),
    }),
}

for (const [name, mount] of Object.entries(ON_FASTIFY)) {
  test(`${name}: Fastify ignores what a handler does after a reply that waits`, async t => {
    const app = fastify({ forceCloseConnections: true })
    await mount(app, await oneOfTwo(t))
    app.get('/:slip', async (request, reply) => {
      ;(request as unknown as SessionRequest).session.set('n', request.url)
      reply.code(401).header('set-cookie', 'early=1').send('wrong password')
      if (request.url === '/send') reply.code(200).type('text/html').header('set-cookie', 'late=1').send('hello')
      if (request.url === '/redirect') reply.redirect('/home')
      if (request.url === '/end') process.nextTick(() => reply.raw.end('late'))
      if (request.url === '/throw') throw new Error('the mail could not be sent')
    })
    await app.listen({ port: 0, host: '127.0.0.1' })
    t.teardown(() => app.close())
    for (const path of ['/send', '/redirect', '/throw', '/end', '/no-return']) {
      const browser = new Browser(portWithoutTimeouts(app.server))
      const { status, text, headers } = await browser.get(path)
      t.deepEqual(
        [status, text, headers.get('content-type'), headers.get('location'), [...browser.cookies.keys()].slice(0, 2)],
        [401, 'wrong password', 'text/plain; charset=utf-8', null, ['early', 'tribeline.sid']],
        path,
      )
    }
  })

  test(`${name}: Fastify also ignores a second reply if the client has hung up`, async t => {
    const app = fastify({ forceCloseConnections: true })
    await mount(app, await oneOfTwo(t))
    const sent: unknown[] = []
    app.addHook('onSend', (_request, _reply, payload, next) => void (sent.push(payload) && next()))
    app.get('/', async (request, reply) => {
      ;(request as unknown as SessionRequest).session.set('n', 1)
      request.socket.destroy()
      await once(reply.raw, 'close')
      reply.send('first')
      return reply.send('second')
    })
    await app.listen({ port: 0, host: '127.0.0.1' })
    t.teardown(() => app.close())
    await t.throwsAsync(new Browser(portWithoutTimeouts(app.server)).get('/'))
    await until(() => sent.length > 0)
    t.deepEqual(sent, ['first'])
  })
}
