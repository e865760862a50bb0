import { readFileSync } from 'node:fs'
import { Ajv2020 } from 'ajv/dist/2020.js'
import test from 'ava'
import { AdminService, metricsText } from '../../../lib/admin/index.js'
import { aboutTomcats } from '../../../lib/cli/doctor/diagnosis.js'
import { foreignLines } from '../../../lib/cli/foreign-lines.js'
import type { SessionHome } from '../../../lib/index.js'
import { tomcatHome } from '../../../lib/integrations/tomcat/index.js'
import { Browser, counting, secret } from '../../conformance/adapter-suite.js'
import { adapters } from '../../conformance/adapters.js'
import { logIn, usersAt } from '../../conformance/backend-suite.js'
import { type Group, TOMCAT } from '../../conformance/set-ups.js'

const ajv = new Ajv2020({ strict: false }).addSchema(JSON.parse(readFileSync('lib/admin/openapi.json', 'utf8')), 'api')

async function restart(group: Group, at: number): Promise<number> {
  const member = group.web[at]!
  const { undelivered } = await group.settled(member.drain({ graceMs: 0 }))
  group.kill(member)
  await group.settled(group.join(member.name))
  return undelivered
}

test.serial('members that meet no Tomcat say so in the report, the metrics, the events and the commands', async t => {
  const { web, settled, elapse } = await TOMCAT.start(t)
  const admin = AdminService.of(web[0])
  web[1].sessions.create()
  await elapse(20_000)
  const report = await settled(admin.report())
  t.regex(report.problems.join(), /a has a problem with Tomcat: No Tomcat is found/)
  t.true(
    ajv.validate('api#/components/schemas/Report', JSON.parse(JSON.stringify({ ...report, permissions: [] }))),
    ajv.errorsText(),
  )
  t.deepEqual(foreignLines(report), ['Tomcat servers: none'])
  t.is(aboutTomcats(report).length, 3)
  t.regex(JSON.stringify(await settled(admin.events())), /No Tomcat is found/)
  t.regex((await settled(metricsText(admin))).text, /foreign_up\S+ 0$.*foreign_sessions\S+ 1$/ms)
})

test.serial('a session is listed once and without passwords, and any member ends it, also after a new id', async t => {
  const {
    web: [a, b, c],
    settled,
  } = await TOMCAT.start(t)
  const login = { name: 'ann', password: 'sesame\'"`\nsesame'.repeat(20), credentials: "it's sesame" }
  const session = a.sessions.create({ attributes: [['login', login]] })
  await settled(a.users.login(session, 'ann'))
  const list = await settled(AdminService.of(b).sessions({ attributes: true }))
  t.like(list, { more: false, problems: undefined })
  t.deepEqual(
    list.sessions.map(({ members }) => members.toSorted()),
    [['a', 'b', 'c']],
  )
  t.regex(JSON.stringify(list), /name: 'ann'/)
  t.notRegex(JSON.stringify(list), /sesame/)
  await settled(session.changeId())
  t.true(await settled(AdminService.of(c).endSession(list.sessions[0]!.ref)))
  t.is(a.sessions.size, 0)
  await settled(a.users.login(a.sessions.create(), 'bob'))
  t.deepEqual(await settled(AdminService.of(c).endUser('bob')), { sessions: 1, confirmed: true })
})

test.serial('a member without the home is a problem, and cannot take over', async t => {
  const sessions: { home?: SessionHome } = {}
  const group = await TOMCAT.start(t, { sessions })
  await logIn(group, group.web[0], ['one', 'two'])
  Object.assign(sessions, { home: undefined })
  for (const at of [1, 2]) await restart(group, at)
  const admin = AdminService.of(group.web[1])
  t.regex((await group.settled(admin.report())).problems.join(), /b is not in the Tomcat cluster/)
  await t.throwsAsync(group.settled(admin.drain('a', { ifSafe: true })), { message: /a would lose 2 sessions/ })
  t.deepEqual(
    await group.settled(admin.endUser('ann')),
    { sessions: 2, confirmed: false },
    'no other member can confirm',
  )
  t.deepEqual(await usersAt(group, group.web[0], ['one', 'two']), ['nobody'])
})

test.serial('after a long network failure a logout is missing, the status says so, and a restart mends it', async t => {
  const group = await TOMCAT.start(t)
  const [a, , c] = group.web
  await logIn(group, a, ['one'])
  group.isolate(c)
  t.not((await group.settled(a.users.endAll('ann'))).outcome, 'met')
  await group.elapse(90_000)
  group.heal()
  await group.elapse(10_000)
  t.deepEqual(await usersAt(group, c, ['one']), ['ann'])
  t.regex(String(c.stats().foreign?.problem), /Restart the member that was cut off/)
  await restart(group, 2)
  t.deepEqual(await usersAt(group, group.web[2], ['one']), ['nobody'])
})

test.serial('the steps that leave Tomcat log nobody out', async t => {
  const sessions = { maxInactiveInterval: 300 }
  const group = await TOMCAT.start(t, { sessions })
  const report = () => group.settled(AdminService.of(group.web[0]).report())
  const visitors: { browser: Browser; views: number }[] = []
  /** A new visitor logs in at one member, and then all visit every member. */
  const visit = async (at: number): Promise<void> => {
    const ports = await Promise.all(
      group.web.map(cluster =>
        adapters[0]!.serve(t, { cluster, secret, routing: 'tomcat' }, async one => {
          if (one.url === '/login') await one.session.login('ann')
          return `${one.session.principal} ${counting(one)} ${one.session.stale}`
        }),
      ),
    )
    const browser = new Browser(ports[at]!)
    await group.settled(browser.get('/login'))
    visitors.push({ browser, views: 1 })
    for (const one of visitors)
      for (const port of ports) t.is((await group.settled(one.browser.at(port, '/'))).text, `ann ${++one.views} false`)
  }
  const restartAll = async (home: SessionHome | undefined): Promise<void> => {
    Object.assign(sessions, { home })
    for (const at of [0, 1, 2]) {
      t.is(await restart(group, at), 0)
      await visit(at)
      const { sessions: listed, problems } = await group.settled(AdminService.of(group.web[at]!).sessions())
      t.deepEqual([listed.length, problems], [visitors.length, undefined])
      if (home === undefined) t.notRegex((await report()).problems.join(), /Tomcat/)
    }
  }

  await visit(0)
  await restartAll(tomcatHome({ context: '', leaving: true }))
  t.regex(foreignLines(await report()).join(), /Leaving Tomcat: 1 old session left/)
  visitors.shift()
  for (const at of [0, 1]) {
    await group.elapse(160_000)
    await visit(at)
  }
  t.regex(foreignLines(await report()).join(), /no old session is left/)
  await restartAll(undefined)
  t.is((await report()).foreign, undefined)
})
