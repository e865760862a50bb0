import test from 'ava'
import { RedisStore } from 'connect-redis'
import { createClient } from 'redis'
import { checkStore } from '../conformance/migration-suite.js'
import { redisGroup } from './redis-group.js'

test('migrate: from connect-redis into Redis', async t => {
  const { redis, member } = await redisGroup(t)
  const client = await createClient({ url: `redis://127.0.0.1:${redis.port}` }).connect()
  t.teardown(() => client.destroy())
  await checkStore(t, new RedisStore({ client }), true, member)
})
