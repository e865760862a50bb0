import test from 'ava'
import { workerName } from '../../../lib/channel/membership/worker-name.js'
import { resolveClusterOptions } from '../../../lib/cluster/cluster-options.js'

test('the number of a process is that of PM2, or the place of its port', t => {
  const name = 'web-{worker}'
  t.teardown(() => void delete process.env['NODE_APP_INSTANCE'])
  t.is(resolveClusterOptions({ name }, '').channel.name, name)
  t.is(workerName(name, 4_003, 4_000), 'web-3')
  process.env['NODE_APP_INSTANCE'] = '2'
  t.is(resolveClusterOptions({ name }, '').channel.name, 'web-2')
  t.is(resolveClusterOptions({ name: 'web' }, '').channel.name, 'web')
})
