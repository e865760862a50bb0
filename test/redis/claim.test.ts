import test from 'ava'
import { createClient } from 'redis'
import { redisHome } from '../../lib/integrations/redis/index.js'
import { claimSuite, memberOf } from '../helpers/claim-suite.js'
import { until } from '../helpers/loopback-cluster.js'
import { Deployment } from './deployment.js'
import { redisGroup } from './redis-group.js'

claimSuite('prefix', 'tl:', async t => {
  const { gate, admin } = await redisGroup(t)
  await admin.call('ACL', 'SETUSER', 'app', 'on', '>word', '~tl:*', '&__redis__:invalidate', '+@all', '-@dangerous')
  const client = createClient({ url: `redis://app:word@127.0.0.1:${gate.port}` })
  return {
    gate,
    home: options => redisHome({ client, ...options }),
    run: command => admin.call(...(command.split(' ') as [string, ...string[]])),
  }
})

test.serial('a running member claims again if Redis returns without its data', async t => {
  const { gate, admin, member } = await redisGroup(t)
  await member('a')
  gate.shut()
  await admin.flushall()
  gate.open()
  await t.notThrowsAsync(until(async () => (await admin.exists('tl:claim')) === 1))
})

for (const kind of ['sentinel', 'cluster'] as const) {
  test.serial(`${kind}: a second group is refused with each client`, async t => {
    const redis = await Deployment.plan(kind)
    t.teardown(() => redis.stop())
    await redis.start()
    await redis.each('ACL', 'SETUSER', 'shop', '~tl:*')
    const clients = Object.values(redis.clients())
    for (const client of clients) await memberOf(t, 'shop', { home: redisHome({ client }) })
    for (const client of clients)
      await t.throwsAsync(memberOf(t, 'blog', { home: redisHome({ client }) }), { message: /group shop already/ })
  })
}
