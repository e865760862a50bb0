import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { type LoopbackGroup, loopbackOptions } from '../../bench/harness/loopback.js'
import { serve, tell } from '../../bench/harness/worker.js'
import session, { sessionOf } from '../../lib/http/express-session.js'
import { readyHandler } from '../../lib/http/index.js'
import { type Cluster, createCluster } from '../../lib/index.js'
import { portWithoutTimeouts } from '../helpers/http-client.js'
import { until } from '../netns/host.js'

/** The orders of a web server with `backup`. It tells its parent its warnings. */
export interface SmallOrders {
  /** Resolves to its port. */
  open(config: { name: string; group: LoopbackGroup }): Promise<number>
  create(ids: string[]): Promise<void>
  /** Resolves when all partitions have their copies. */
  settle(_: null): Promise<unknown>
  /** Resolves to the number of these sessions that exist. */
  count(ids: string[]): Promise<number>
}

const CART = 'x'.repeat(1_000)
let cluster: Cluster

async function respond(req: IncomingMessage, res: ServerResponse): Promise<unknown> {
  const own = sessionOf(req)!
  if (req.url === '/user') return res.end(own.principal ?? 'nobody')
  if (req.url === '/logout') await own.logout()
  else if (req.url!.startsWith('/login/')) await own.login(req.url!.slice('/login/'.length))
  else return res.end(`visit ${(own.visits = (own.visits ?? 0) + 1)}`)
  return res.end('done')
}

serve<SmallOrders>({
  async open({ name, group }) {
    process.on('warning', warning => tell(`${(warning as { code?: string }).code}: ${warning.message}`))
    const secret = 'a secret that all servers of the site share'
    cluster = await createCluster({ ...loopbackOptions(name, group), secret, sessions: { manager: 'backup' } })
    cluster.drainOnSignal()
    const [ready, sessions] = [readyHandler(cluster), session({ cluster })]
    const server = createServer((req, res) => {
      if (req.url === '/ready') return ready(req, res)
      sessions(req, res, () => respond(req, res))
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    return portWithoutTimeouts(server)
  },
  async create(ids) {
    const { sessions } = cluster
    await Promise.all(ids.map(id => sessions.commit(sessions.create({ id, deferred: true }).set('cart', CART))))
  },
  settle: () => until('all copies exist', 100_000, async () => cluster.stats().placement?.incomplete === 0),
  async count(ids) {
    const { sessions } = cluster
    await Promise.allSettled(ids.map(id => sessions.load?.(id)))
    return ids.filter(id => sessions.find(id)?.get('cart') === CART).length
  },
})
