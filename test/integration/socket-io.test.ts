import { EventEmitter, once } from 'node:events'
import { createServer, get } from 'node:http'
import type { AddressInfo } from 'node:net'
import { deserialize, serialize } from 'node:v8'
import test from 'ava'
import * as fc from 'fast-check'
import { Server, type ServerOptions, type Socket } from 'socket.io'
import { io as connect } from 'socket.io-client'
import dropIn from '../../lib/http/express-session.js'
import { clusterSession, sessionOf } from '../../lib/http/index.js'
import { createCluster } from '../../lib/index.js'
import { createAdapter } from '../../lib/integrations/socket-io/index.js'
import { fromPayload, toPayload } from '../../lib/integrations/socket-io/payload.js'
import { PATIENCE_MS, received, socketServer, visit } from '../conformance/socket-io-suite.js'
import { BROWSER } from '../helpers/http-client.js'
import { loopbackGroup, type Teardown, until } from '../helpers/loopback-cluster.js'
import { StateGroup } from '../helpers/state-group.js'

/** What the Redis adapter has no counterpart for. `test/redis/socket-io.test.ts` compares the two. */

test('Socket.IO: a client-mode worker emits before it has joined, fetches, and is not awaited', async t => {
  const join = loopbackGroup(t)
  const cluster = await join('a')
  const io = await socketServer(t, createAdapter(cluster))
  const visitor = await visit(t, io)
  const client = join('worker', { mode: 'client' })
  const worker = new Server({ adapter: createAdapter(() => client) })
  worker.emit('first')
  t.is((await worker.fetchSockets()).length, 1)
  t.deepEqual(await received(worker, [visitor]), [[['first']]])
  t.deepEqual(await io.serverSideEmitWithAck('unanswered'), [])
  t.is((await client).channel.pubsub('socket.io').listenerCount('gap'), 0, 'a worker does not warn of gaps')
  io.sockets.sockets.get(visitor.socket.id!)!.data = { big: 1n }
  await t.throwsAsync(worker.fetchSockets(), { code: 'SOCKET_IO_REQUEST', message: /on a: .*BigInt/ })
})

test('Socket.IO: two servers of one process reach each other, and drain closes their connections', async t => {
  const cluster = await createCluster({ mode: 'standalone' })
  const [one, two] = [await socketServer(t, createAdapter(cluster)), await socketServer(t, createAdapter(cluster))]
  const visitors = [await visit(t, one), await visit(t, two)]
  for (const { socket } of visitors) socket.on('ask', ack => ack(1))
  one.emit('news')
  t.deepEqual(await received(one, visitors), [[['news']], [['news']]])
  t.deepEqual(await one.timeout(PATIENCE_MS).emitWithAck('ask'), [1, 1])
  t.deepEqual(await one.timeout(PATIENCE_MS).local.emitWithAck('ask'), [1])
  const reasons = Promise.all(visitors.map(({ socket }) => new Promise(resolve => socket.on('disconnect', resolve))))
  const { connectionsCut } = await cluster.drain({ server: [one.httpServer, two.httpServer], graceMs: 0 })
  t.deepEqual([connectionsCut, await reasons], [0, ['transport close', 'transport close']])
  t.notThrows(() => one.emit('late'))
})

test.serial('Socket.IO: a request skips members without the adapter, and those that leave or die', async t => {
  const warnings: string[] = []
  const onWarning = ({ message }: Error): number => warnings.push(message)
  process.on('warning', onWarning)
  t.teardown(() => void process.off('warning', onWarning))
  const group = new StateGroup()
  const [a, b, c, d] = await group.inOrder('a', 'b', 'c', 'd', 'plain', 'store')
  const [io, answering] = [a, b, c, d].map(cluster => new Server({ adapter: createAdapter(cluster) })) as [
    Server,
    Server,
  ]
  answering.on('ask', ack => ack('b'))
  t.is(await group.within(200, io.sockets.adapter.serverCount()), 4)
  const error = await t.throwsAsync(group.within(5_100, io.serverSideEmitWithAck('ask')), {
    message: /waiting for c, d$/,
  })
  t.like(error, { responses: ['b'] })
  const asked = io.serverSideEmitWithAck('ask')
  void c.leave()
  group.crash('d')
  t.deepEqual(await group.within(500, asked), ['b'])
  io.emit('huge', 'x'.repeat(2 ** 24))
  await new Promise(setImmediate)
  t.is(a.channel.pubsub('socket.io').stats().gaps, 1)
  t.regex(warnings.join(), /Clients of a may have missed events of d.*An event does not reach/s)
})

test('Socket.IO: a failed start rejects requests, and wrong options throw', async t => {
  const io = new Server({ adapter: createAdapter(() => Promise.reject(new Error('no port'))) })
  io.emit('lost')
  await t.throwsAsync(io.fetchSockets(), { message: 'no port' })
  t.throws(() => createAdapter({} as never), { message: /cluster must be a cluster/ })
  t.throws(() => createAdapter({} as never, { parser: {} } as never), { message: /parser/ })
})

test('Socket.IO: binary data in a payload does not change how the rest is encoded', async t => {
  const values = fc.anything({ withDate: true, withMap: true, withSparseArray: true, withNullPrototype: true })
  const bytes = Uint8Array.of(0, 1, 2).subarray(1)
  await fc.assert(
    fc.property(values, value => {
      t.deepEqual(fromPayload(toPayload([value, bytes])), [...fromPayload(toPayload([value])), Buffer.of(1, 2)])
    }),
  )
})

/** Two servers with a client each, with options that servers and clients share. */
async function pair(t: Teardown, options: Partial<ServerOptions>) {
  const join = loopbackGroup(t)
  const serve = async (name: string) => {
    const [cluster, http] = [await join(name), createServer().listen(0, '127.0.0.1')]
    const io = new Server(http, { ...options, adapter: createAdapter(cluster, { requestsTimeout: PATIENCE_MS }) })
    const url = `http://127.0.0.1:${(await once(http, 'listening').then(() => http.address() as AddressInfo)).port}`
    const client = connect(url, { ...(options as object), forceNew: true, reconnection: false })
    t.teardown(() => Promise.all([client.close(), io.close()]).then(() => {}))
    await once(client as never, 'connect')
    return { cluster, io, client }
  }
  const [a, b] = [await serve('a'), await serve('b')]
  await until(async () => (await a.io.fetchSockets()).length === 2)
  return [a, b] as const
}

test('Socket.IO: drain runs the disconnect handlers of polling clients while they can still emit', async t => {
  const [a, b] = await pair(t, { transports: ['polling'] })
  const [socket] = a.io.sockets.sockets.values()
  socket!.on('disconnect', () => a.io.emit('left', a.cluster.state))
  const heard = once(b.client as never, 'left')
  // Between two polls, the connection cannot take the packet that closes it.
  a.cluster.on('stateChanged', () => socket!.emit('notice'))
  await a.cluster.drain({ server: a.io.httpServer, graceMs: 0 })
  t.true(socket!.disconnected)
  t.deepEqual(await heard, ['draining'])
})

test('Socket.IO: allSockets covers all servers, and an unanswered acknowledgement is forgotten on each', async t => {
  const [a, b] = await pair(t, { transports: ['websocket'] })
  const [remote] = b.io.sockets.sockets.values()
  remote!.data = { notJson: 1n }
  t.deepEqual(await a.io.allSockets(), new Set([a.client.id, b.client.id]))
  t.deepEqual(await a.io.in(remote!.id).allSockets(), new Set([b.client.id]))
  const acks = (): number => Object(remote).acks.size
  const asked = once(b.client as never, 'ignored')
  a.io.timeout(1_000).emit('ignored', () => {})
  await asked
  await until(() => acks() === 0)
})

class Money {
  readonly cents: bigint
  constructor(cents: bigint) {
    this.cents = cents
  }
}

/** It has more types than JSON, and even restores a class. */
const PARSER = {
  Encoder: class {
    encode(packet: { data?: unknown }): unknown[] {
      const data = Array.isArray(packet.data)
        ? packet.data.map(one => (one instanceof Money ? one.cents : one))
        : packet.data
      return [serialize({ ...packet, data })]
    }
  },
  Decoder: class extends EventEmitter {
    add(bytes: ArrayBuffer): void {
      const packet = deserialize(new Uint8Array(bytes))
      if (Array.isArray(packet.data))
        packet.data = packet.data.map((one: unknown) => (typeof one === 'bigint' ? new Money(one) : one))
      this.emit('decoded', packet)
    }
    destroy(): void {}
  },
}

test('Socket.IO: with a custom parser, events and acknowledgements have the same values on all servers', async t => {
  const servers = await pair(t, { transports: ['websocket'], parser: PARSER })
  for (const value of [{ at: new Date(0), limit: Infinity, tags: new Set(['a']) }, new Money(250n)]) {
    const heard = servers.map(({ client }) => once(client as never, 'bid'))
    servers[0].io.emit('bid', value)
    t.deepEqual(await Promise.all(heard), [[value], [value]])
    for (const { client } of servers) client.once('echo', (given, ack) => ack(given))
    t.deepEqual(await servers[0].io.timeout(PATIENCE_MS).emitWithAck('echo', value), [value, value])
  }
})

test.serial('Socket.IO: connectionStateRecovery causes a warning', async t => {
  const cluster = await createCluster({ mode: 'standalone' })
  t.teardown(() => cluster.leave())
  const warned = once(process, 'warning')
  new Server({ adapter: createAdapter(cluster), connectionStateRecovery: {} })
  t.regex(String(await warned), /no connectionStateRecovery/)
})

for (const transports of [['websocket'], ['polling', 'websocket']]) {
  test(`Socket.IO: clusterSession on the engine gives a socket its session, with ${transports.join(' and ')}`, async t => {
    const join = loopbackGroup(t)
    const [a, b] = [await join('a'), await join('b')]
    const [ofA, ofB] = [a, b].map(cluster => clusterSession({ cluster, secret: 'of this test', rolling: true }))
    const server = createServer((req, res) =>
      ofA!(req, res, () =>
        sessionOf(req)
          ?.login('ann')
          .then(() => res.end()),
      ),
    )
    const io = new Server(server)
    io.engine.use(ofB!)
    t.teardown(() => io.close())
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    const open = async (cookie: string) => {
      const client = connect(url, { transports, extraHeaders: { cookie }, forceNew: true })
      t.teardown(() => void client.close())
      const socket = await new Promise<Socket>(resolve => io.once('connection', resolve))
      if (socket.conn.transport.name !== 'websocket') await once(socket.conn, 'upgrade')
      return sessionOf(socket.request)!
    }
    t.is((await open('')).principal, undefined)

    const cookies = (await fetch(url)).headers.getSetCookie().map(one => one.split(';')[0])
    const session = await open(cookies.join('; '))
    t.is(session.principal, 'ann')
    session.set('room', 'tea')
    await session.save()
    t.is(a.sessions.find(session.id)?.get('room'), 'tea')
    const ended = once(session.signal, 'abort')
    await a.users.endAll('ann')
    await ended
  })
}

for (const [name, middleware] of Object.entries({ clusterSession, 'the drop-in': dropIn })) {
  test(`Socket.IO: with ${name}, a session that begins at a WebSocket handshake gets one intact cookie`, async t => {
    const cluster = await loopbackGroup(t)('a')
    const server = createServer()
    const io = new Server(server)
    io.engine.use(middleware({ cluster, secret: 'of this test' }))
    io.engine.use((req: { session: object }, _res: unknown, next: () => void) => {
      Object.assign(req.session, { room: 'tea' })
      next()
    })
    t.teardown(() => io.close())
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/socket.io/?EIO=4&transport=websocket`
    const key = { 'sec-websocket-version': '13', 'sec-websocket-key': btoa('sixteen letters.') }
    const handshake = get(url, { headers: { ...BROWSER, ...key, connection: 'upgrade', upgrade: 'websocket' } })
    const [{ headers }, socket] = await once(handshake, 'upgrade')
    socket.destroy()
    t.regex(String(headers['set-cookie']), /^\w+\.sid=[^;]+; Path=\/; HttpOnly(; SameSite=Lax)?$/)
  })
}
