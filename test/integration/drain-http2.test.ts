import { once } from 'node:events'
import { request } from 'node:http'
import http2, { type ClientHttp2Session, type Http2SecureServer, type Http2Server } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { serve } from '@hono/node-server'
import test, { type ExecutionContext } from 'ava'
import fastify from 'fastify'
import { Hono } from 'hono'
import Koa from 'koa'
import { fastifySession } from '../../lib/http/fastify.js'
import { honoSession } from '../../lib/http/hono.js'
import { clusterSession, readyHandler } from '../../lib/http/index.js'
import { koaSession } from '../../lib/http/koa.js'
import type { Cluster } from '../../lib/index.js'
import { loopbackGroup, until } from '../helpers/loopback-cluster.js'
import { patientRuntime } from '../helpers/patient-runtime.js'

const secret = 'keep it to yourself'
/** TLS without certificates: both sides know a key. */
const KEY = { ciphers: 'PSK', maxVersion: 'TLSv1.2' } as const
const psk = Buffer.from('a key for both sides')

type AnyHttp2Server = Http2Server | Http2SecureServer

const alone = (t: ExecutionContext, runtime = patientRuntime()): Promise<Cluster> =>
  loopbackGroup(t)('a', { runtime, membership: { service: 'static' } })

async function portOf(server: AnyHttp2Server): Promise<number> {
  if (!server.listening) {
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
  }
  return (server.address() as AddressInfo).port
}

/** A connected client. */
async function connect(t: ExecutionContext, server: AnyHttp2Server): Promise<ClientHttp2Session> {
  const port = await portOf(server)
  const client = http2.connect(`http://127.0.0.1:${port}`)
  t.teardown(() => client.destroy())
  await once(client, 'connect')
  return client
}

async function ask(client: ClientHttp2Session, path = '/'): Promise<string> {
  const stream = client.request({ ':path': path })
  let body = ''
  for await (const text of stream.setEncoding('utf8')) body += text
  return body
}

type App = (t: ExecutionContext, cluster: Cluster) => Promise<AnyHttp2Server> | AnyHttp2Server

const apps: Readonly<Record<string, App>> = {
  'node:http2': (_t, cluster) => {
    const handle = clusterSession({ cluster, secret })
    return http2.createServer((req, res) => handle(req as never, res as never, () => res.end('done')))
  },
  'readyHandler alone': (_t, cluster) => {
    const ready = readyHandler(cluster)
    return http2.createServer((req, res) => ready(req as never, res as never))
  },
  Fastify: async (t, cluster) => {
    const app = fastify({ http2: true })
    await app.register(fastifySession, { cluster, secret })
    app.get('/', async () => 'done')
    await app.listen({ port: 0, host: '127.0.0.1' })
    t.teardown(() => app.close())
    return app.server
  },
  Koa: (_t, cluster) => {
    const app = new Koa()
    app.use(koaSession({ cluster, secret }))
    app.use(ctx => {
      ctx.body = 'done'
    })
    return http2.createServer(app.callback())
  },
  Hono: async (_t, cluster) => {
    const app = new Hono()
    app.use(honoSession({ cluster, secret }))
    app.get('/', c => c.text('done'))
    const { createServer } = http2
    const server = serve({ fetch: app.fetch, port: 0, hostname: '127.0.0.1', createServer }) as Http2Server
    await once(server, 'listening')
    return server
  },
}

for (const [name, create] of Object.entries(apps)) {
  test(`${name}: idle HTTP/2 clients are told to go, and their connections end without being cut`, async t => {
    const cluster = await alone(t)
    const server = await create(t, cluster)
    const clients = [await connect(t, server), await connect(t, server)] as const
    t.truthy(await ask(clients[0]))
    // This connection opened after the first request and has carried no request.
    const later = await connect(t, server)
    t.truthy(await ask(clients[1]))
    const ended = [...clients, later].map(client => once(client, 'close'))
    const told = [...clients, later].map(client => once(client, 'goaway'))
    const report = await cluster.drain({ server, graceMs: 100, requestTimeoutMs: 60_000 })
    t.is(report.connectionsCut, 0)
    t.deepEqual(
      (await Promise.all(told)).map(([code]) => code),
      [0, 0, 0],
    )
    await Promise.all(ended)
  })
}

// Serial, because it would hear the warnings of other tests.
test.serial('over HTTP/2, requests under way end well and new clients are served until the grace is over', async t => {
  const runtime = patientRuntime()
  const cluster = await alone(t, runtime)
  const slow: (() => void)[] = []
  const handle = clusterSession({ cluster, secret })
  const server = http2.createServer((req, res) =>
    handle(req as never, res as never, () => {
      if (req.url === '/slow') slow.push(() => res.end('slow'))
      else res.end('quick')
    }),
  )
  const warnings: string[] = []
  const warned = (warning: Error): unknown => warnings.push(warning.message)
  process.on('warning', warned)
  t.teardown(() => process.off('warning', warned))
  const first = await connect(t, server)
  const underWay = ask(first, '/slow')
  await until(() => slow.length === 1)
  runtime.pause()
  const drain = cluster.drain({ server, graceMs: 100, requestTimeoutMs: 60_000 })
  const newcomer = await connect(t, server)
  const told = once(newcomer, 'goaway')
  t.is(await ask(newcomer), 'quick')
  await told
  runtime.resume()
  await until(() => !server.listening)
  for (const end of slow) end()
  t.is(await underWay, 'slow')
  t.is((await drain).connectionsCut, 0)
  t.deepEqual(warnings, [])
})

test('requests that hang are cut and counted after requestTimeoutMs, over HTTP/2 and HTTP/1', async t => {
  const cluster = await alone(t)
  const ready = readyHandler(cluster)
  let hanging = 0
  const server = http2.createSecureServer({ ...KEY, allowHTTP1: true, pskCallback: () => psk } as never, (req, res) => {
    if (req.url === '/ready') return ready(req as never, res as never)
    hanging++
  })
  const port = await portOf(server)
  const options = { ...KEY, pskCallback: () => ({ psk, identity: 'test' }), checkServerIdentity: () => undefined }
  const client = http2.connect(`https://127.0.0.1:${port}`, options as never)
  t.teardown(() => client.destroy())
  t.is(await ask(client, '/ready'), '{"ready":true}')
  const createConnection = (): never => connectTls({ ...options, host: '127.0.0.1', port } as never) as never
  const over = Promise.allSettled([
    ask(client, '/hangs'),
    once(request({ path: '/hangs', createConnection }).end(), 'response'),
  ])
  await until(() => hanging === 2)
  const report = await cluster.drain({ server, graceMs: 0, requestTimeoutMs: 200 })
  t.is(report.connectionsCut, 2)
  await over
})

test('a server that answers streams, not requests, is ended as well and its streams are left alone', async t => {
  const runtime = patientRuntime()
  const cluster = await alone(t, runtime)
  const server = http2.createServer()
  let body = ''
  server.on('stream', async (stream: http2.ServerHttp2Stream) => {
    stream.respond({ ':status': 200 })
    for await (const text of stream.setEncoding('utf8')) body += text
    stream.end('done')
  })
  await portOf(server)
  runtime.pause()
  const drain = cluster.drain({ server, graceMs: 100, requestTimeoutMs: 60_000 })
  const client = await connect(t, server)
  const stream = client.request({ ':method': 'POST' })
  stream.end('a body')
  let answer = ''
  for await (const text of stream.setEncoding('utf8')) answer += text
  runtime.resume()
  t.deepEqual([body, answer], ['a body', 'done'])
  t.is(server.listenerCount('request'), 0)
  t.is((await drain).connectionsCut, 0)
})
