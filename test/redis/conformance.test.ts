import { randomUUID } from 'node:crypto'
import test from 'ava'
import { RedisProcess } from '../../bench/harness/redis-process.js'
import { redisHome } from '../../lib/integrations/redis/index.js'
import { adapterSuite } from '../conformance/adapter-suite.js'
import { adapters } from '../conformance/adapters.js'
import { reused } from '../conformance/session-places.js'
import { loopbackGroup } from '../helpers/loopback-cluster.js'
import { takeTurns } from '../helpers/take-turns.js'
import { clientOf } from './redis-group.js'

let redis: RedisProcess | undefined
test.before(async () => {
  redis = await RedisProcess.start()
  if (redis === undefined) throw new Error('redis-server is not installed')
})

/** All groups share a Redis. Each has keys of its own. */
const inRedis = reused(async (lifetime, count) => {
  const start = loopbackGroup(lifetime)
  const prefix = `${randomUUID()}:`
  const member = (name: string, client: 'redis' | 'ioredis') =>
    start(name, { sessions: { home: redisHome({ client: clientOf(client, redis?.port ?? 0), prefix }) } })
  const one = await member('node1', 'redis')
  return count === 1 ? [one] : [one, await member('node2', 'ioredis')]
})
// Hooks run side by side, unless they are serial. Redis must stop after the members.
test.serial.after.always(() => redis?.stop())
takeTurns(4)

for (const adapter of adapters) adapterSuite(test, adapter, inRedis)
