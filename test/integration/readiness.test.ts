import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import test, { type ExecutionContext } from 'ava'
import express from 'express'
import request from 'supertest'
import { createNodeRuntime } from '../../lib/base/runtime/node-runtime.js'
import { probeLiveness } from '../../lib/channel/membership/discovery/liveness-probe.js'
import session from '../../lib/http/express-session.js'
import { readyHandler } from '../../lib/http/index.js'
import { type Cluster, type ClusterOptions, createCluster } from '../../lib/index.js'
import { until } from '../netns/host.js'

const SECRET = { secret: 'the secret of the running members' }

async function member(t: ExecutionContext, members: string[], options: ClusterOptions): Promise<Cluster> {
  const cluster = await createCluster({
    membership: { service: 'static', members },
    receiver: { address: '127.0.0.1', port: 0 },
    replication: { joinTimeoutMs: 0, discoveryTimeoutMs: 60_000 },
    ...options,
  })
  t.teardown(() => cluster.leave())
  return cluster
}

/** Its cookies are signed with keys of the cluster, if that has a secret. */
function siteOf(cluster: Cluster): ReturnType<typeof request> {
  const app = express().get('/ready', readyHandler(cluster))
  app.use(session({ cluster, saveUninitialized: true, ...(cluster.cookieSecrets.length === 0 && SECRET) }))
  return request(app.get('/', (_req, res) => void res.end()))
}

for (const [title, before, after] of [
  ['another secret', SECRET, { secret: 'the secret of another environment' }],
  ['a secret that the others lack', {}, SECRET],
  ['no secret', SECRET, {}],
] as const) {
  test(`a new member with ${title} is not ready, and leaves cookies alone`, async t => {
    const old = await member(t, [], before)
    const cookie = (await siteOf(old).get('/')).get('Set-Cookie')![0]!.split(';')[0]!
    const fresh = await member(t, [`127.0.0.1:${old.channel.local.port}`], after)
    await until('rejected', 60_000, async () => fresh.startupProblem?.reason === 'rejected')
    const site = siteOf(fresh)
    const ready = await site.get('/ready')
    t.deepEqual([ready.status, Object.keys(ready.body)], [503, ['ready', 'reason', 'remedy']])
    t.regex(ready.body.remedy, /same secret/)
    const page = await site.get('/').set('Cookie', cookie)
    t.deepEqual([page.status, page.get('Set-Cookie')], [503, undefined])
    t.is((await site.get('/')).status, 200)
  })
}

for (const [title, accept] of [
  ['a proxy without a backend', (socket: Socket) => socket.destroy()],
  ['a proxy that sniffs the protocol first', (socket: Socket) => socket.once('data', () => socket.destroy()).resume()],
  ['a process that does not read', () => {}],
] as const) {
  test(`the liveness probe does not take ${title} for a running member`, async t => {
    const server = createServer({ pauseOnConnect: true }, socket => {
      t.teardown(() => void socket.destroy())
      accept(socket)
    }).listen(0, '127.0.0.1')
    t.teardown(() => void server.close())
    await once(server, 'listening')
    const endpoint = { host: '127.0.0.1', port: (server.address() as AddressInfo).port }
    t.false(await new Promise(done => probeLiveness(createNodeRuntime(), endpoint, done)))
  })
}
