import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import express from 'express'
import Keyv from 'keyv'
import { type LoopbackGroup, loopbackOptions } from '../../bench/harness/loopback.js'
import { serve } from '../../bench/harness/worker.js'
import session from '../../lib/http/express-session.js'
import { type Cluster, createCluster } from '../../lib/index.js'
import { KeyvTribeline } from '../../lib/integrations/keyv/keyv.js'

/** The orders of a web server with a cache. `GET /KEY` writes the session, and responds with the cached value. */
export interface CacheOrders {
  /** Resolves to its port, once it has copied the cache. */
  open(config: { name: string; group: LoopbackGroup; secret: string }): Promise<number>
  set(keys: string[]): Promise<unknown>
  size(_: null): number
}

let cluster: Cluster
let cache: Keyv

serve<CacheOrders>({
  async open({ name, group, secret }) {
    cluster = await createCluster({ ...loopbackOptions(name, group), secret })
    cache = new Keyv({ store: new KeyvTribeline({ cluster }), namespace: 'shop', throwOnErrors: true })
    await cluster.map('keyv').ready
    const app = express().use(session({ cluster, secret, saveUninitialized: false }))
    app.get('/:key', async (req, res) => {
      Object.assign(req.session, { key: req.params.key })
      res.send((await cache.get(req.params.key)) ?? 'miss')
    })
    const server = Object.assign(app.listen(0, '127.0.0.1'), { keepAliveTimeout: 0 })
    await once(server, 'listening')
    return (server.address() as AddressInfo).port
  },
  set: keys => Promise.all(keys.map(key => cache.set(key, 'hit'))).then(() => null),
  size: () => cluster.map('keyv').size,
})
