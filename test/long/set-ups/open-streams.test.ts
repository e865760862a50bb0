import test from 'ava'
import { AccountSite, type Handler } from '../../conformance/account-site.js'
import { gate } from '../../conformance/adapter-suite.js'
import { EMBEDDED, EXTERNAL } from '../../conformance/set-ups.js'

/** What the handler of a stream does before it ends. */
const LATE: Readonly<Record<string, Handler>> = {
  write: session => session().set('late', true),
  touch: session => session().touch(),
}

for (const setUp of [...EMBEDDED, ...EXTERNAL]) {
  for (const mount of ['drop-in', 'middleware'] as const) {
    for (const isActive of [true, false]) {
      const title = isActive
        ? 'is stored if the user is active on other members'
        : 'revives no session that has timed out'
      test(`${setUp.name}, ${mount}: the end of a long stream ${title}`, async t => {
        const group = await setUp.start(t, { sessions: { maxInactiveInterval: 40 } })
        const site = new AccountSite(group, mount)
        const ending = gate()
        const visits: { name: string; at: number; jar: Map<string, string>; ended: Promise<unknown> }[] = []
        for (const [name, late] of Object.entries(LATE)) {
          // With partitions, some of these members own the session, and some only cache it.
          for (const at of [0, 1, 2]) {
            const jar = new Map<string, string>()
            await site.visit(jar, session => session().login(`${name}-${at}`))
            const stream: Handler = async (session, req) => {
              const { signal } = session()
              req.res?.flushHeaders()
              await ending.opened
              return signal.aborted || late(session, req)
            }
            visits.push({ name, at, jar, ended: site.send(new Map(jar), stream, at) })
          }
        }
        // A database keeps a session for 10 % longer than its timeout. The members hide it after 5 %, and remove it after 10 %.
        const half = EXTERNAL.includes(setUp) ? 22_500 : 21_200
        await group.elapse(half)
        for (const { jar, at } of isActive ? visits : [])
          await group.settled(site.send(jar, session => session().id, (at + 1) % 3))
        await group.elapse(half)
        ending.open()
        await group.settled(Promise.all(visits.map(({ ended }) => ended)))
        await group.elapse(2_000)
        for (const { name, at, jar } of visits) {
          const found = await site.visit(jar, session => [session().principal, session().has('late')])
          t.deepEqual(found, isActive ? [`${name}-${at}`, name === 'write'] : [undefined, false], `${name} at ${at}`)
        }
      })
    }
  }
}
