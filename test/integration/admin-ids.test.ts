import test from 'ava'
import { AdminService } from '../../lib/admin/index.js'
import { loopbackGroup } from '../helpers/loopback-cluster.js'
import { hidesIds } from '../helpers/session-ids.js'

test('the permission read learns no more of a session id than the list shows', async t => {
  const join = loopbackGroup(t)
  const [a, b] = await Promise.all([join('a'), join('b')])
  AdminService.of(b)
  await hidesIds(t, a)
})
