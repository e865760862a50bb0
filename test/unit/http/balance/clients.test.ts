import test from 'ava'
import * as fc from 'fast-check'
import { Clients } from '../../../../lib/http/balance/clients.js'

const MINUTE_MS = 60_000

/** The clients of server a, and what it told of them. */
function clientsOfA(): { clients: Clients; news: string[] } {
  const news: string[] = []
  const clients = new Clients('a', {
    sent: (id, server) => news.push(`${id} sent to ${server}`),
    arrived: (id, server) => news.push(`${id} arrived from ${server}`),
    returned: server => news.push(`returned from ${server}`),
  })
  return { clients, news }
}

test('a client counts for a minute after its last request', t => {
  const { clients } = clientsOfA()
  clients.use('x', 'a', 0)
  clients.use('y', 'a', 0)
  clients.use('x', 'a', 30_000)
  t.is(clients.count(MINUTE_MS - 1), 2)
  t.is(clients.count(MINUTE_MS), 1)
  t.is(clients.count(30_000 + MINUTE_MS), 0)
})

test('as many clients are sent as another server should get', t => {
  const { clients, news } = clientsOfA()
  for (const id of ['x', 'y', 'z']) clients.use(id, 'a', 0)
  t.false(clients.move('x', 'a', 0))
  clients.want([{ from: 'a', to: 'b', clients: 2 }])
  t.deepEqual(
    ['x', 'y', 'z'].map(id => clients.move(id, 'a', 0)),
    [true, true, false],
  )
  t.deepEqual(news, ['x sent to b', 'y sent to b'])
  t.is(clients.count(0), 1)
})

test('a client without a route cookie stays, and so does one that has just come', t => {
  const { clients, news } = clientsOfA()
  clients.want([{ from: 'a', to: 'b', clients: 9 }])
  clients.use('new', undefined, 0)
  t.false(clients.move('new', undefined, 0))
  clients.use('x', 'c', 0)
  t.false(clients.move('x', 'c', 0))
  t.deepEqual(news, ['x arrived from c'])
  t.false(clients.move('x', 'a', MINUTE_MS - 1))
  t.true(clients.move('x', 'a', MINUTE_MS))
})

test('a client that was sent here stays for a minute', t => {
  const { clients } = clientsOfA()
  clients.want([{ from: 'a', to: 'b', clients: 9 }])
  clients.expect('x', 0)
  t.is(clients.count(0), 1)
  t.is(clients.use('x', 'a', 10), 'a')
  t.false(clients.move('x', 'a', MINUTE_MS - 1))
  t.true(clients.move('x', 'a', MINUTE_MS))
})

test('requests that were on their way during a move lead the client to its new server', t => {
  const { clients, news } = clientsOfA()
  clients.want([{ from: 'a', to: 'b', clients: 9 }])
  t.true(clients.move('x', 'a', 0))
  t.is(clients.use('x', 'a', 10), 'b')
  t.false(clients.move('x', 'a', 10))
  t.deepEqual(news, ['x sent to b'])
  t.is(clients.count(10), 0)
})

test('a client that comes back stays', t => {
  const { clients, news } = clientsOfA()
  clients.want([{ from: 'a', to: 'b', clients: 9 }])
  clients.move('x', 'a', 0)
  t.is(clients.use('x', 'b', 100), 'a')
  t.deepEqual(news, ['x sent to b', 'returned from b', 'x arrived from b'])
  for (let nowMs = 30_000; nowMs < 600_000; nowMs += 30_000) {
    clients.use('x', 'a', nowMs)
    t.false(clients.move('x', 'a', nowMs))
  }
})

test('a client that keeps its old cookie stays, and is not the fault of the load balancer', t => {
  const { clients, news } = clientsOfA()
  clients.want([{ from: 'a', to: 'b', clients: 9 }])
  clients.move('x', 'a', 0)
  t.is(clients.use('x', 'a', 20_000), 'a')
  t.false(clients.move('x', 'a', 20_000))
  t.deepEqual(news, ['x sent to b'])
})

test('a client that comes back long after it was sent away is no sign of a wrong load balancer', t => {
  const { clients, news } = clientsOfA()
  clients.want([{ from: 'a', to: 'b', clients: 9 }])
  clients.move('x', 'a', 0)
  t.is(clients.use('x', 'b', MINUTE_MS), 'a')
  t.false(news.includes('returned from b'))
})

test('nobody is sent to a server that has left', t => {
  const { clients, news } = clientsOfA()
  clients.want([{ from: 'a', to: 'b', clients: 9 }])
  clients.move('x', 'a', 0)
  clients.lose('b')
  t.false(clients.move('y', 'a', 0))
  t.is(clients.use('x', 'b', 100), 'a')
  t.false(news.includes('returned from b'))
})

test('a session with a new id is the same client', t => {
  const { clients } = clientsOfA()
  clients.want([{ from: 'a', to: 'b', clients: 9 }])
  clients.expect('x', 0)
  clients.rename('x', 'y')
  t.is(clients.count(0), 1)
  t.false(clients.move('y', 'a', 10))
})

test('a client that both servers have sent back and forth stays for a minute', t => {
  const { clients } = clientsOfA()
  clients.want([{ from: 'a', to: 'b', clients: 9 }])
  clients.expect('x', 0)
  // It went back to b and kept its old cookie, which leads here again.
  clients.forget('x', 'b', 0)
  t.is(clients.use('x', 'a', 10_000), 'a')
  t.false(clients.move('x', 'a', 10_000))
})

test('no client is moved twice within a minute, whatever it does and wherever its requests go', async t => {
  const step = fc.record({ client: fc.nat(1), at: fc.nat(2), forgets: fc.boolean(), pauseMs: fc.nat(40_000) })
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), steps => {
      const names = ['a', 'b', 'c']
      const moved = new Map<string, number>()
      let nowMs = 0
      const servers = new Map<string, Clients>()
      for (const name of names) {
        const others = names.filter(other => other !== name)
        const clients = new Clients(name, {
          sent(id, server) {
            if (nowMs - (moved.get(id) ?? -MINUTE_MS) < MINUTE_MS) throw new Error(`${id} moved again at ${nowMs}`)
            moved.set(id, nowMs)
            servers.get(server)?.expect(id, nowMs)
          },
          arrived: (id, server) => servers.get(server)?.forget(id, name, nowMs),
          returned: () => {},
        })
        clients.want(others.map(to => ({ from: name, to, clients: 100 })))
        servers.set(name, clients)
      }
      const routes = new Map<string, string>()
      for (const { client, at, forgets, pauseMs } of steps) {
        nowMs += pauseMs
        const id = `client ${client}`
        const name = names[at] as string
        const route = routes.get(id)
        const server = servers.get(name) as Clients
        const first = server.use(id, route, nowMs)
        const next = first === name && server.move(id, route, nowMs) ? server.use(id, route, nowMs) : first
        if (!forgets) routes.set(id, next)
      }
    }),
    { numRuns: 1_000 },
  )
  t.pass()
})
