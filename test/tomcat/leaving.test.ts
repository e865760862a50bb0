import test from 'ava'
import { checkDrain } from '../../lib/admin/drain-check.js'
import { AdminService } from '../../lib/admin/index.js'
import { foreignLines } from '../../lib/cli/foreign-lines.js'
import type { Cluster } from '../../lib/index.js'
import { Browser, secret } from '../conformance/adapter-suite.js'
import { adapters } from '../conformance/adapters.js'
import { until } from '../helpers/loopback-cluster.js'
import { errorsOf, mixedGroup } from './mixed-group.js'

test('one cookie works in Java and Node, the status shows the Tomcat, and its stop logs nobody out', async t => {
  const group = await mixedGroup(t, 9)
  const java = await group.tomcat('java1')
  const one = await group.node('node1')
  const serve = (cluster: Cluster): Promise<number> =>
    adapters[0]!.serve(t, { cluster, secret, routing: 'tomcat' }, async ({ url, session }) => {
      if (url === '/shop/login') await session.login('bob', { roles: ['seller'] })
      return `${session.principal} ${cluster.users.rolesOf(session)}`
    })
  const port = await serve(one)
  const [ann, bob] = [new Browser(java.httpPort), new Browser(java.httpPort)]
  await ann.get('/shop/login')
  // The second login changes the id of a session that has the Tomcat's route.
  for (let n = 0; n < 2; n++) {
    await bob.at(port, '/shop/login')
    t.regex((await bob.get('/shop/')).text, /=bob/)
  }
  const usersAt = (at: number) => Promise.all([ann, bob].map(async user => (await user.at(at, '/shop')).text))
  t.deepEqual(await usersAt(port), ['ann buyer', 'bob seller'])

  const admin = AdminService.of(one)
  const report = await admin.report()
  t.regex(foreignLines(report).join(), /^Tomcat servers: 127\.0\.0\.1:\d+$/)
  t.notThrows(() => checkDrain(one.channel.local, [report.members[0]!.status!], []))
  t.notRegex(JSON.stringify([report, await admin.sessions({ attributes: true })]), /password-of-ann/)
  const two = await group.node('node2', { leaving: true })
  t.regex(String(two.stats().foreign?.problem), /still runs/)
  t.deepEqual(errorsOf(java), [])

  await java.stop('SIGTERM')
  await until(() => two.stats().foreign?.members.length === 0)
  await one.drain({ graceMs: 0 })
  await t.throwsAsync(AdminService.of(two).drain('node2', { ifSafe: true }), { message: /would lose 2 sessions/ })
  t.deepEqual(await usersAt(await serve(two)), ['ann buyer', 'bob seller'])
})
