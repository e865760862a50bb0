// What the request queue must not break. All members of a process share the queue, so these tests run one at a time.

import { AsyncLocalStorage } from 'node:async_hooks'
import { tracingChannel } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { createServer, IncomingMessage, type RequestListener, request, ServerResponse } from 'node:http'
import { connect, createServer as createHttp2Server } from 'node:http2'
import { type AddressInfo, Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import { TLSSocket } from 'node:tls'
import test, { type ExecutionContext } from 'ava'
import sinon from 'sinon'
import { mustNotWait } from '../../lib/base/load/waiting-request.js'
import { ServerSocket } from '../../lib/base/runtime/node-socket.js'
import { routeCookie, TribelineStore } from '../../lib/http/express.js'
import session, { sessionOf } from '../../lib/http/express-session.js'
import { FastifySessionStore } from '../../lib/http/fastify.js'
import { type Cluster, type ClusterOptions, createCluster, type Interceptor } from '../../lib/index.js'
import { KeyvTribeline } from '../../lib/integrations/keyv/keyv.js'
import { RateLimitStore } from '../../lib/integrations/limiters/rate-limit.js'
import { Browser, secret } from '../conformance/adapter-suite.js'
import { mounts } from '../conformance/mounts.js'
import { libraries } from '../conformance/session-libraries.js'
import { httpGet, portWithoutTimeouts, serverAt } from '../helpers/http-client.js'
import { loopbackGroup, until } from '../helpers/loopback-cluster.js'

const BURST = 12

async function start(t: ExecutionContext, options: ClusterOptions = {}): Promise<Cluster> {
  const cluster = await createCluster({
    membership: { service: 'static', members: [] },
    receiver: { address: '127.0.0.1', port: 0 },
    replication: { joinTimeoutMs: 10, stallFenceMs: 60_000 },
    ...options,
  })
  t.teardown(() => cluster.leave())
  return cluster
}

async function listen(t: ExecutionContext, listener: RequestListener): Promise<number> {
  const server = createServer(listener)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  return portWithoutTimeouts(server)
}

function block(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
}

/** Puts pages of 100 ms ahead of the request that is arriving. Resolves when they are served. */
function backlog(cluster: Cluster, length: number): Promise<unknown> {
  const queue = cluster.requestQueue!
  queue.engage()
  return Promise.all(Array.from({ length }, () => queue.enter('new', { headers: {} } as never)?.then(() => block(100))))
}

/** Sends a burst of requests for pages of 60 ms. Returns the most that one turn of the event loop has served. */
async function mostPerTurn(serve: (page: (url: string) => undefined) => Promise<number>): Promise<number> {
  let [inTurn, most] = [0, 0]
  const port = await serve(url => {
    if (url !== '/slow') return
    if (inTurn++ === 0) setTimeout(() => (inTurn = 0))
    most = Math.max(most, inTurn)
    block(60)
  })
  const browser = new Browser(port)
  await browser.get('/?cart=1')
  // The first burst opens the connections.
  for (const url of ['/', '/slow']) await Promise.all(Array.from({ length: BURST }, () => browser.get(url)))
  return most
}

const isSplit = (most: number): boolean => most > 0 && most <= 7

for (const { name, serve } of mounts) {
  test.serial(`${name} serves a burst in several turns`, async t => {
    const cluster = await start(t)
    t.true(isSplit(await mostPerTurn(page => serve(t, { cluster }, page))))
  })
}

for (const { name, serve } of libraries) {
  test.serial(`${name} without routeCookie serves a burst in several turns`, async t => {
    const cluster = await start(t)
    const most = await mostPerTurn(page =>
      serve(t, cluster, async (url, bag) => page(Object.assign(bag, { url }).url), { cookie: { secure: false } }),
    )
    t.true(isSplit(most))
  })
}

for (const store of ['cache', 'limiter']) {
  test.serial(`a ${store} serves a burst in several turns`, async t => {
    const cluster = await start(t)
    const [cache, limiter] = [new KeyvTribeline({ cluster }), new RateLimitStore({ cluster })]
    const call = (): Promise<unknown> => (store === 'cache' ? cache.get('key') : limiter.increment('key'))
    t.true(isSplit(await mostPerTurn(page => listen(t, (req, res) => call().then(() => res.end(page(req.url!)))))))
  })
}

test.serial('requestQueue: false serves a burst in one turn', async t => {
  const cluster = await start(t, { requestQueue: false })
  t.is(await mostPerTurn(page => mounts[0]!.serve(t, { cluster }, page)), BURST)
  await t.throwsAsync(start(t, { requestQueue: 'off' as never }), { message: /requestQueue/ })
})

test.serial('a queued request keeps its context and its body, also under fake timers', async t => {
  const cluster = await start(t)
  const [sessions, context] = [session({ cluster, secret }), new AsyncLocalStorage<string>()]
  const port = await listen(t, (req, res) => {
    const timers = sinon.useFakeTimers({ toFake: ['setTimeout', 'setImmediate'] })
    let hasWaited = false
    void backlog(cluster, 5).then(() => (hasWaited = true))
    context.run('tenant', sessions, req, res, async () => {
      timers.restore()
      res.end(`${hasWaited} ${context.getStore()} ${(await text(req)).length}`)
    })
  })
  const [response] = await once(request({ host: '127.0.0.1', port, method: 'POST' }).end('x'.repeat(1e6)), 'response')
  t.is(await text(response), 'true tenant 1000000')
})

for (const [title, headers] of [
  ['a WebSocket upgrade', { connection: 'upgrade', upgrade: 'WebSocket' }],
  ['a request whose body is already flowing', { 'content-length': 1 }],
] as const) {
  test.serial(`${title} waits neither at the middleware nor at a store behind it`, async t => {
    const cluster = await start(t)
    const [route, store] = [routeCookie({ cluster, secret }), new TribelineStore({ cluster })]
    const enter = sinon.spy(cluster.requestQueue!, 'enter')
    t.teardown(() => enter.restore())
    const handle = (req: IncomingMessage): void => {
      cluster.requestQueue!.engage()
      route(req.resume(), new ServerResponse(req), () => store.get('unknown', () => req.socket.destroy()))
    }
    const port = await listen(t, handle)
    serverAt(port).on('upgrade', handle)
    const sent = request({ host: '127.0.0.1', port, headers })
    sent.flushHeaders()
    await once(sent, 'error')
    t.deepEqual([...new Set(enter.returnValues)], [undefined])
  })
}

for (const [title, options, body, runs, pages = 12] of [
  ['GET without a cookie', {}, '', false],
  ['GET with a cookie', { headers: { cookie: 'a=b' } }, '', true],
  ['GET with a cookie, after 5 s,', { headers: { cookie: 'a=b' } }, '', false, 62],
  ['POST', { method: 'POST' }, '', true],
  ['POST with a body', { method: 'POST' }, 'csrf=token', true],
] as const) {
  test.serial(`a queued ${title} ${runs ? 'runs' : 'is dropped'} if its client hangs up`, async t => {
    const cluster = await start(t)
    const sessions = session({ cluster, secret })
    const bodies: unknown[] = []
    const port = await listen(t, (req, res) => {
      void backlog(cluster, pages)
      sessions(req, res, async () => res.end(String(bodies.push(body && (await text(req))))))
      sent.destroy()
    })
    const sent = request({ host: '127.0.0.1', port, ...options }).end(body)
    await once(sent, 'error')
    await until(() => cluster.requestQueue!.waitMs === 0)
    t.deepEqual(bodies, runs ? [body] : [])
  })
}

type Step = (req: IncomingMessage, res: ServerResponse, next: () => void) => unknown

const STEPS: Record<string, (cluster: Cluster) => Step> = {
  'the middleware': cluster => session({ cluster, secret }),
  'a session store': cluster => (_req, _res, next) => new TribelineStore({ cluster }).get('unknown', next),
  'a cache': cluster => {
    const cache = new KeyvTribeline({ cluster })
    return (_req, _res, next) => cache.get('key').then(next)
  },
  'the middleware and then for another member': cluster => (req, res, next) =>
    session({ cluster, secret })(req, res, () => sessionOf(req)!.login('ann').then(next)),
}

for (const [title, stepOf] of Object.entries(STEPS)) {
  for (const hangUp of ['destroy', 'resetAndDestroy'] as const) {
    test.serial(`a handler that has waited for ${title} gets close and the address after ${hangUp}`, async t => {
      const cluster = await start(t)
      await start(t, { membership: { service: 'static', members: [`127.0.0.1:${cluster.channel.local.port}`] } })
      await until(() => cluster.members.length > 0)
      const step = stepOf(cluster)
      await cluster.map('keyv').ready
      const seen: unknown[] = []
      const port = await listen(t, (req, res) => {
        void backlog(cluster, 9)
        step(req, res, () => {
          seen.push(req.socket.remoteAddress)
          for (const stream of [req, res]) stream.on('close', () => seen.push('close'))
        })
        sent.socket![hangUp]()
      })
      const sent = request({ host: '127.0.0.1', port, headers: { cookie: 'a=b' } }).end()
      await once(sent, 'error')
      await until(() => seen.length === 3)
      t.deepEqual(seen, ['127.0.0.1', 'close', 'close'])
    })
  }
}

for (const when of ['before', 'after']) {
  test.serial(`a call that is not awaited, ${when} the response has ended, leaves its connection usable`, async t => {
    const cluster = await start(t)
    const cache = new KeyvTribeline({ cluster })
    await cache.get('key')
    let read: Promise<unknown> | undefined
    const listeners = new Set<number>()
    const port = await listen(t, (req, res) => {
      listeners.add(req.socket.listenerCount('resume'))
      const call = (): unknown => (read ??= Promise.all([backlog(cluster, 25), cache.get('key')]))
      if (when === 'before') call()
      res.end(String(cluster.requestQueue!.waitMs > 0))
      call()
    })
    const socket = new Socket().connect(port, '127.0.0.1')
    await once(socket, 'connect')
    for (const isQueued of [when === 'before', true]) {
      socket.write('GET / HTTP/1.1\r\nHost: localhost\r\n\r\n')
      t.is(String(await once(socket, 'data')).split('\r\n\r\n')[1], String(isQueued))
    }
    t.is(listeners.size, 1)
    await read
  })
}

test.serial('over HTTP/2, a request waits only if it has no unread body and is no event stream', async t => {
  const cluster = await start(t)
  const sessions = session({ cluster, secret })
  const server = createHttp2Server(async (req, res) => {
    if (req.url === '/parsed') await text(req)
    let hasWaited = false
    void backlog(cluster, 1)
    sessions(req as never, res as never, () => res.end(String(hasWaited)))
    hasWaited = true
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const client = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  t.teardown(() => client.close(() => server.close()))
  const post = (path: string): Promise<string> => text(client.request({ ':method': 'POST', ':path': path }).end('body'))
  t.deepEqual([await text(client.request()), await post('/'), await post('/parsed')], ['true', 'false', 'true'])
  t.is(await text(client.request({ accept: 'text/event-stream' })), 'false')
})

test.serial('an event stream does not wait with TLS or AJP', t => {
  const mustNot = (socket: object): boolean =>
    mustNotWait({ headers: { accept: 'text/event-stream' }, socket } as never)
  t.deepEqual([new Socket(), new TLSSocket(new Socket()), new ServerSocket({ encrypted: false })].map(mustNot), [
    false,
    true,
    true,
  ])
})

test.serial('a queued request continues while process.nextTick is faked', async t => {
  const cluster = await start(t)
  const req = new IncomingMessage(new Socket())
  void backlog(cluster, 1)
  const timers = sinon.useFakeTimers({ toFake: ['nextTick'] })
  const passed = new Promise(resolve => session({ cluster, secret })(req, new ServerResponse(req), resolve))
  t.is(await passed.finally(() => timers.restore()), undefined)
})

test.serial('pages that render after their login is acknowledged run in several turns', async t => {
  const cluster = await start(t)
  await start(t, { membership: { service: 'static', members: [`127.0.0.1:${cluster.channel.local.port}`] } })
  await until(() => cluster.members.length > 0)
  const most = await mostPerTurn(page =>
    listen(t, (req, res) => {
      delete req.headers.cookie
      cluster.requestQueue!.engage()
      session({ cluster, secret })(req, res, () =>
        sessionOf(req)!
          .login('ann')
          .then(() => res.end(page(req.url!))),
      )
    }),
  )
  t.true(isSplit(most))
})

test.serial('queued reads of a cache see the writes of the requests ahead of them', async t => {
  const cluster = await start(t)
  const cache = new KeyvTribeline({ cluster })
  await cache.set('count', 0)
  const queries: (() => void)[] = []
  // All requests continue in one tick, as after the pipelined replies of a Redis connection.
  const query = (): Promise<void> =>
    new Promise(resolve => queries.push(resolve) === 50 && queries.map(reply => reply()))
  const port = await listen(t, async (req, res) => {
    cluster.requestQueue!.engage()
    if (req.url === '/query') await query()
    if (req.url !== '/') await cache.set('count', (await cache.get<number>('count'))! + 1)
    res.end()
  })
  const browser = new Browser(port)
  for (const url of ['/', '/add', '/query']) await Promise.all(Array.from({ length: 50 }, () => browser.get(url)))
  t.is(await cache.get('count'), 100)
})

for (const call of ['read', 'write', 'hit'] as const) {
  test.serial(`100 ${call}s that a request starts in one tick continue in one tick`, async t => {
    const cluster = await start(t)
    const [cache, limiter] = [new KeyvTribeline({ cluster }), new RateLimitStore({ cluster })]
    const calls = {
      read: (key: string) => cache.get(key),
      write: (key: string) => cache.set(key, 1),
      hit: (key: string) => limiter.increment(key),
    }
    await calls[call]('first')
    const port = await listen(t, async (req, res) => {
      if (req.url === '/later') await delay(1)
      cluster.requestQueue!.engage()
      let [batches, isOpen] = [0, false]
      // DataLoader collects its keys in this way.
      const load = (): void => {
        if (isOpen) return
        batches++
        isOpen = true
        queueMicrotask(() => process.nextTick(() => (isOpen = false)))
      }
      await Promise.all(Array.from({ length: 100 }, (_, key) => calls[call](`${key}`).then(load)))
      res.end(`${batches}`)
    })
    for (const path of ['/', '/later']) t.is((await httpGet(port, path, {})).text, '1')
  })
}

test.serial('a drain waits for queued requests, even if it does not know their server', async t => {
  const cluster = await start(t)
  const sessions = session({ cluster, secret })
  const port = await listen(t, (req, res) => {
    void backlog(cluster, 12)
    sessions(req, res, () => res.end('served'))
    void cluster.drain({ graceMs: 0, handOverTimeoutMs: 0 })
  })
  t.is((await httpGet(port, '/', {})).text, 'served')
})

test.serial('direct calls take effect at once and in their order', async t => {
  const cluster = await start(t)
  const cache = new KeyvTribeline({ cluster })
  await cache.set('key', 1)
  await delay(0)
  void backlog(cluster, 1)
  const calls = [cache.get('key'), cache.set('key', 2), cache.get('key'), cache.delete('key'), cache.get('key')]
  t.is(cluster.map('keyv').size, 0)
  const loaded = sinon.spy()
  new FastifySessionStore({ cluster }).get('unknown', loaded)
  t.true(loaded.calledOnce)
  t.deepEqual(await Promise.all(calls), [1, undefined, 2, true, undefined])
})

test.serial('the wait in the queue lowers the weight for rebalancing', async t => {
  const cluster = await start(t, { rebalance: { waitMs: 1_000 } })
  const before = cluster.rebalancer!.stats().weight
  // The wait must exceed its limit for longer than a round of 5 s, wherever that begins.
  await backlog(cluster, 70)
  t.true(cluster.rebalancer!.stats().weight < before)
})

test.serial('stale sessions cause one warning, which names the remedy', async t => {
  const warnings: string[] = []
  process.on('warning', ({ message }) => warnings.push(message))
  let isLosing = false
  const loss: Interceptor = {
    name: 'loss',
    receive: (message, from, next) => (isLosing ? 'applied' : next(message, from)),
  }
  const join = loopbackGroup(t)
  const members = [await join('a'), await join('b', { interceptors: [loss] })]
  const [atA, atB] = await Promise.all(members.map(cluster => mounts[0]!.serve(t, { cluster, catchUpMs: 250 })))
  const browser = new Browser(atA!)
  await browser.get('/?cart=1')
  isLosing = true
  await browser.get('/?cart=2')
  for (const _ of [1, 2]) t.is((await browser.at(atB!, '/')).text, '{"cart":1}')
  isLosing = false
  t.is(warnings.filter(message => /may lack its last change.*Add servers/.test(message)).length, 1)
})

test.serial('the wait in the queue is traced in the context of its request', async t => {
  const cluster = await start(t)
  const context = new AsyncLocalStorage<string>()
  const [cache, limiter] = [new KeyvTribeline({ cluster }), new RateLimitStore({ cluster })]
  const store = new TribelineStore({ cluster })
  const middleware = session({ cluster, secret })
  const calls: Record<string, (req: IncomingMessage, res: ServerResponse) => Promise<unknown>> = {
    '/middleware': (req, res) => new Promise(resolve => middleware(req as never, res as never, resolve)),
    '/store': () => new Promise(resolve => store.get('id', resolve)),
    '/cache': () => cache.get('key'),
    '/limiter': () => limiter.increment('key'),
  }
  await Promise.all([cache.get('key'), limiter.increment('key')])
  const waits = tracingChannel('tribeline.wait')
  const traced: string[] = []
  const note = (message: unknown): unknown =>
    traced.push(`${context.getStore()} ${(message as { cause: string }).cause}`)
  waits.asyncEnd.subscribe(note)
  t.teardown(() => void waits.asyncEnd.unsubscribe(note))
  const port = await listen(t, (req, res) => {
    void backlog(cluster, 1)
    void context.run(req.url!, () => calls[req.url!]!(req, res).then(() => res.end()))
  })
  for (const url of Object.keys(calls)) {
    await httpGet(port, url, {})
    t.true(traced.includes(`${url} queue`), url)
  }
})
