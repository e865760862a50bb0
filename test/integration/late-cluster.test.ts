/** What takes a cluster that is still starting, apart from the middleware and the stores for sessions. */
import { createServer } from 'node:http'
import test from 'ava'
import { stub } from 'sinon'
import supertest from 'supertest'
import { adminHandler } from '../../lib/admin/index.js'
import type { Cluster } from '../../lib/index.js'
import { KeyvTribeline } from '../../lib/integrations/keyv/keyv.js'
import { RateLimitStore } from '../../lib/integrations/limiters/rate-limit.js'
import { loopbackGroup } from '../helpers/loopback-cluster.js'

function usersOf(cluster: Promise<Cluster> | (() => Promise<Cluster>)) {
  const admin = createServer(adminHandler(cluster, { authorize: () => ['read'] }))
  return {
    cache: new KeyvTribeline({ cluster }),
    limits: new RateLimitStore({ cluster }),
    adminStatus: async () => (await supertest(admin).get('/api/events')).status,
  }
}

test.serial('calls wait for the start, in their order', async t => {
  const { cache, limits, adminStatus } = usersOf(loopbackGroup(t)('a'))
  const [, value, { totalHits }, status] = await Promise.all([
    cache.set('key', 1),
    cache.get('key'),
    limits.increment('ann'),
    adminStatus(),
  ])
  t.deepEqual([value, totalHits, status], [1, 1, 200])
})

test.serial('a failed start is reported without a call, fails the calls, and is tried again', async t => {
  const warn = stub(process, 'emitWarning')
  t.teardown(() => warn.restore())
  const error = new Error('no port')
  let started: Cluster | undefined
  const { cache, limits, adminStatus } = usersOf(async () => started ?? Promise.reject(error))
  await new Promise(setImmediate)
  t.is(warn.args.filter(([text]) => String(text).endsWith('because the start failed: no port')).length, 3)
  await t.throwsAsync(cache.get('key'), { is: error })
  await t.throwsAsync(limits.increment('ann'), { is: error })
  t.is(await adminStatus(), 503)
  started = await loopbackGroup(t)('a')
  t.deepEqual([await cache.has('key'), await limits.get('ann'), await adminStatus()], [false, undefined, 200])
})
