import { createAdapter as createRedisAdapter } from '@socket.io/redis-adapter'
import { createClient } from 'redis'
import { RedisProcess } from '../../bench/harness/redis-process.js'
import { createAdapter } from '../../lib/integrations/socket-io/index.js'
import { PATIENCE_MS, socketIoSuite } from '../conformance/socket-io-suite.js'
import { loopbackGroup } from '../helpers/loopback-cluster.js'

const NAMES = ['a', 'b', 'c']
const OPTIONS = { requestsTimeout: PATIENCE_MS }

socketIoSuite('@socket.io/redis-adapter', async t => {
  const redis = (await RedisProcess.start())!
  t.teardown(() => redis.stop())
  const connect = async () => {
    const client = await createClient({ socket: { host: '127.0.0.1', port: redis.port } }).connect()
    t.teardown(() => client.close())
    return client
  }
  return await Promise.all(NAMES.map(async () => createRedisAdapter(await connect(), await connect(), OPTIONS)))
})

socketIoSuite('tribeline/socket.io', async t => {
  const join = loopbackGroup(t)
  return NAMES.map(name => createAdapter(join(name), OPTIONS))
})
