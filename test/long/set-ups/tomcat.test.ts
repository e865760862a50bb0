import { readFileSync } from 'node:fs'
import test from 'ava'
import { tomcatHome } from '../../../lib/integrations/tomcat/index.js'
import { adapterSuite, type Register, SID } from '../../conformance/adapter-suite.js'
import { adapters } from '../../conformance/adapters.js'
import { backendSuite } from '../../conformance/backend-suite.js'
import type { SessionPlace } from '../../conformance/session-places.js'
import { type Group, TOMCAT } from '../../conformance/set-ups.js'

const NO_STORE = "Other session libraries would replace Tomcat's cookie"
const NO_SIGNATURE = "Tomcat's cookie has no signature"

/** The cases of the suites that Tomcat's protocol cannot meet, and why. `tomcat-routing.test.ts` checks what holds instead. */
const UNMET: Readonly<Record<string, string>> = {
  'all sessions: length, all and clear reach more than a page of them': NO_STORE,
  'all sessions: listing them does not keep them alive': NO_STORE,
  'all sessions: clear fails while a member may be cut off, but not for ever': NO_STORE,
  'unsigned, forged and oversized cookies lead to no session': NO_SIGNATURE,
  'a cookie signed with an older secret of the list is accepted': NO_SIGNATURE,
  'a request to another member finds the session, and the route cookie then names that member':
    'Tomcat finds a session only under its present route',
}

const cases = new Set<string>()
const register: Register = (title, body) => {
  const name = title.slice(title.indexOf(': ') + 2)
  cases.add(name)
  if (!(name in UNMET)) test.serial(title, body)
}

backendSuite(register, TOMCAT)

const home = tomcatHome({ context: '', cookie: { name: SID } })
/** The cases share a group, because none of them has a fault. Each finds it without sessions. */
let group: Group
const place: SessionPlace = { members: async (_t, count) => [group.web[0], group.web[count - 1]!] }
const onSimulatedTime: Register = (title, body) =>
  register(title, async t => {
    group ??= await TOMCAT.start(t, { sessions: { home } })
    await group.elapse(100)
    for (const session of [...group.web[0].sessions]) await group.settled(session.invalidate())
    await group.elapse(100)
    // An assertion here would hide a case that has none.
    if (group.web.some(({ sessions }) => sessions.size > 0)) throw new Error('An earlier case has left sessions')
    await group.settled(body(t))
  })
for (const adapter of adapters) adapterSuite(onSimulatedTime, adapter, place)

test('each unmet case is in a suite, and its reason is in the manual', t => {
  const manual = readFileSync('lib/docs/tomcat.md', 'utf8')
  for (const [name, reason] of Object.entries(UNMET)) t.true(cases.has(name) && manual.includes(reason), name)
})
