import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import express from 'express'
import session from '../../lib/http/express-session.js'
import { type ClusterOptions, createCluster } from '../../lib/index.js'
import { KeyvTribeline } from '../../lib/integrations/keyv/keyv.js'
import { RateLimiterTribeline } from '../../lib/integrations/limiters/rate-limiter-flexible.js'
import { type LoopbackGroup, loopbackOptions } from '../harness/loopback.js'
import { serve } from '../harness/worker.js'
import { siteRoutes } from '../http/site-app.js'

/** How one process takes part. */
export interface Role extends Pick<ClusterOptions, 'mode' | 'sessions'> {
  readonly hasStores?: false
}

/** The orders of a web server with sessions, a cache and an exact limiter. */
export interface SickOrders {
  /** Resolves to its port. */
  open(config: Role & { name: string; group: LoopbackGroup }): Promise<number>
  set(key: string): Promise<void>
  get(key: string): Promise<unknown>
  hit(key: string): Promise<number>
  /** Computes for 800 ms of each second. */
  work(config: { seconds: number; inThread: boolean }): Promise<void>
}

const JOB_MS = 800

let cache: KeyvTribeline
let limiter: RateLimiterTribeline

function compute(ms: number): void {
  for (const endMs = Date.now() + ms; Date.now() < endMs;);
}

serve<SickOrders>({
  async open({ name, group, hasStores, ...role }) {
    const secret = group.group.repeat(2)
    const cluster = await createCluster({ ...loopbackOptions(name, group), ...role, secret })
    if (hasStores !== false) {
      cache = new KeyvTribeline({ cluster })
      limiter = new RateLimiterTribeline({ cluster, points: 100, duration: 3_600 })
    }
    const app = express().use(session({ cluster, secret, saveUninitialized: false }), siteRoutes(1_000))
    const server = Object.assign(app.listen(0, '127.0.0.1'), { keepAliveTimeout: 0 })
    await once(server, 'listening')
    return (server.address() as AddressInfo).port
  },
  set: key => cache.set(key, key),
  get: key => cache.get(key),
  hit: async key => (await limiter.consume(key)).consumedPoints,
  async work({ seconds, inThread }) {
    const code = `require('node:worker_threads').parentPort.on('message', ${compute})`
    const thread = inThread ? new Worker(code, { eval: true }) : undefined
    for (let second = 0; second < seconds; second++) {
      if (thread === undefined) compute(JOB_MS)
      else thread.postMessage(JOB_MS)
      await delay(inThread ? 1_000 : 1_000 - JOB_MS)
    }
    await thread?.terminate()
  },
})
