import test from 'ava'
import { createCluster } from '../../lib/index.js'
import { SimCluster } from '../../lib/testing/sim-cluster.js'
import { settled } from './counters.js'
import { get, type HttpResponse, type Jar } from './http/memory-http.js'
import { loginSite, type Order } from './ids/login-site.js'

const ROUND_TRIP_MS = 10

test('a login with regenerate takes one round trip', async t => {
  const group = new SimCluster({
    seed: 1,
    network: { quality: { minDelayMs: ROUND_TRIP_MS / 2, maxDelayMs: ROUND_TRIP_MS / 2 } },
    launch: async ({ name, runtime }) =>
      loginSite(await createCluster({ name, runtime }), 'middleware', async () => {}),
  })
  await group.started('a', 'b', 'c')
  const request = (order: Order, jar: Jar) => {
    const path = `/?order=${encodeURIComponent(JSON.stringify(order))}`
    const sinceMs = group.sim.now
    const response = new Promise<HttpResponse & { roundTrips: number }>(resolve =>
      get(group.node('a'), path, jar, one =>
        resolve({ ...one, roundTrips: Math.round((group.sim.now - sinceMs) / ROUND_TRIP_MS) }),
      ),
    )
    return settled(group, response)
  }
  const { jar } = await request({ action: 'write' }, new Map())
  t.like(await request({ action: 'passport', user: 'ann' }, jar), { status: 200, roundTrips: 1 })
})
