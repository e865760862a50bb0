import { setImmediate as nextTurn } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import type { Cluster } from '../../lib/index.js'
import { loopbackGroup, until } from '../helpers/loopback-cluster.js'
import { Browser, secret } from './adapter-suite.js'
import { adapters } from './adapters.js'
import { call, serveDropIn } from './drop-in.js'
import { type Bag, libraries } from './session-libraries.js'

type Serve = (t: ExecutionContext, cluster: Cluster) => Promise<number>

function logIn(url: string, bag: Bag): undefined {
  if (url === '/login') bag.user = 'ann'
}

const SITES: readonly (readonly [string, Serve])[] = [
  ...adapters.map(({ name, serve }): [string, Serve] => [
    name,
    (t, cluster) =>
      serve(t, { cluster, secret }, async ({ url, session }) =>
        String(url === '/logout' ? await session.logout() : logIn(url, session)),
      ),
  ]),
  ...['destroy', 'regenerate'].map((method): [string, Serve] => [
    `${method} of tribeline/express-session`,
    (t, cluster) =>
      serveDropIn(t, { cluster }, (req, bag) => (req.url === '/logout' ? call(bag, method) : logIn(req.url, bag))),
  ]),
  ...libraries.map(({ name, serve }): [string, Serve] => [
    name,
    (t, cluster) => serve(t, cluster, async (url, bag) => (url === '/logout' ? 'end' : logIn(url, bag))),
  ]),
]

for (const [name, serve] of SITES) {
  test(`${name}: a logout ends a session that was set aside, and a visit does not`, async t => {
    const [newer, cluster] = await Promise.all(['b', 'a'].map(member => loopbackGroup(t)(member)))
    const [before, after] = await Promise.all([serve(t, newer!), serve(t, cluster!)])
    const { sessions } = cluster!
    sessions.history.noteSetAside()
    for (const path of ['/', '/logout']) {
      const browser = new Browser(before)
      await browser.get('/login')
      t.is((await browser.at(after, path)).status, 200)
    }
    const ids = [...newer!.sessions.ids()]
    for (const id of ids) sessions.create({ id, attributes: [['user', 'ann']] })
    await until(() => ids.some(id => sessions.find(id) === undefined))
    await nextTurn()
    t.is(ids.filter(id => sessions.find(id) !== undefined).length, 1)
  })
}
