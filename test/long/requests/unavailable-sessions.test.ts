import test from 'ava'
import { Browser, secret, type VisitHandler } from '../../conformance/adapter-suite.js'
import { adapters } from '../../conformance/adapters.js'
import { libraries } from '../../conformance/session-libraries.js'
import { loopbackGroup, until } from '../../helpers/loopback-cluster.js'

const count: VisitHandler = ({ session }) => {
  session['n'] = Number(session['n'] ?? 0) + 1
  return `"n":${session['n']}`
}

test('if no session server answers, clients with a session get a 503 and keep their cookies', async t => {
  const start = loopbackGroup(t)
  const holder = await start('holder', { sessions: { manager: 'backup' } })
  const webs = [
    await start('web1', { sessions: { manager: 'backup', weight: 0 } }),
    await start('web2', { sessions: { manager: 'backup', weight: 0 } }),
  ]
  const ours = adapters.map(adapter => ({
    name: adapter.name,
    ports: Promise.all(webs.map(cluster => adapter.serve(t, { cluster, secret }, count))),
  }))
  const others = libraries.map(library => ({
    name: library.name,
    ports: Promise.all(
      webs.map(cluster =>
        library.serve(t, cluster, async (_, bag) => {
          bag['n'] = Number(bag['n'] ?? 0) + 1
          return undefined
        }),
      ),
    ),
  }))
  const clients = await Promise.all(
    [...ours, ...others].map(async ({ name, ports }) => {
      const [here = 0, there = 0] = await ports
      const browser = new Browser(here)
      t.regex((await browser.get('/')).text, /"n":1/, name)
      return { name, browser, there }
    }),
  )
  await holder.leave()
  await until(() => webs.every(({ members }) => members.length === 1))
  await Promise.all(
    clients.map(async ({ name, browser, there }) => {
      const { status, set } = await browser.at(there, '/')
      t.is(status, 503, name)
      t.deepEqual(set, [], name)
    }),
  )
  // A client without a session gets no cookie for one that nobody has stored.
  await Promise.all(
    ours.map(async ({ name, ports }) => {
      const [here = 0] = await ports
      const { status, set } = await new Browser(here).get('/')
      t.is(status, 503, name)
      t.deepEqual(set, [], name)
    }),
  )
})
