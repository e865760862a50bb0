import test from 'ava'
import { adapters } from '../conformance/adapters.js'
import { visitTwoServers } from '../conformance/two-servers.js'
import { redisGroup } from './redis-group.js'

test.serial('all frameworks serve sessions that lie in Redis', async t => {
  const { member } = await redisGroup(t)
  const [near, far] = await Promise.all([member('near'), member('far', { client: 'ioredis' })])
  for (const adapter of adapters) await visitTwoServers(t, adapter, [near, far])
})
