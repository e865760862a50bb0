import { setImmediate as nextTurn } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import { TribelineStore } from '../../lib/http/express.js'
import type { Cluster } from '../../lib/index.js'
import { CREATED } from '../../lib/sessions/session/session.js'
import { writeNumber } from '../../lib/sessions/session/session-numbers.js'
import { loopbackGroup, until } from '../helpers/loopback-cluster.js'
import { Browser, secret } from './adapter-suite.js'
import { adapters } from './adapters.js'
import { call, serveDropIn } from './drop-in.js'
import { type Bag, libraries } from './session-libraries.js'

type Serve = (t: ExecutionContext, cluster: Cluster) => Promise<number>

function logIn(url: string, bag: Bag): undefined {
  if (url === '/login') bag.user = 'ann'
}

async function handle(url: string, bag: Bag): Promise<'end' | undefined> {
  return url === '/logout' ? 'end' : logIn(url, bag)
}

/** Adds sessions that began a minute ago, as the newer host does. Returns those that are left when one has ended. */
async function bringBack({ sessions }: Cluster, ids: readonly string[]): Promise<string[]> {
  for (const id of ids) {
    const session = sessions.create({ id, deferred: true, attributes: [['user', 'ann']] })
    session.setReserved(CREATED, writeNumber(Date.now() - 60_000))
    void sessions.commit(session)
  }
  await until(() => ids.some(id => sessions.find(id) === undefined))
  await nextTurn()
  return ids.filter(id => sessions.find(id) !== undefined)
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
  ...libraries.map(({ name, serve }): [string, Serve] => [name, (t, cluster) => serve(t, cluster, handle)]),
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
    t.is((await bringBack(cluster!, [...newer!.sessions.ids()])).length, 1)
  })
}

for (const { name, serve } of libraries) {
  test(`${name}: a logout ends no session of another application that was set aside`, async t => {
    const [newer, cluster] = await Promise.all(['b', 'a'].map(member => loopbackGroup(t)(member)))
    const site = (member: Cluster, cookie: string): Promise<number> =>
      serve(t, member, handle, { name: cookie, cookieName: cookie, key: cookie })
    cluster!.sessions.history.noteSetAside()
    const browser = new Browser(await site(newer!, 'shop'))
    await browser.get('/login')
    const shop = [...newer!.sessions.ids()]
    await browser.at(await site(newer!, 'office'), '/login')
    await new Browser(await site(cluster!, 'shop')).get('/', {
      cookie: [...browser.cookies].map(pair => pair.join('=')).join('; '),
    })
    await browser.at(await site(cluster!, 'office'), '/logout')
    t.deepEqual(await bringBack(cluster!, [...newer!.sessions.ids()]), shop)
  })
}

test('destroy of a store ends a session that was set aside, but not a later one with its id', async t => {
  const cluster = await loopbackGroup(t)('a')
  cluster.sessions.history.noteSetAside()
  for (const id of ['old', 'reused']) await call(new TribelineStore({ cluster }), 'destroy', id)
  cluster.sessions.create({ id: 'reused' })
  t.deepEqual(await bringBack(cluster, ['old']), [])
  t.truthy(cluster.sessions.find('reused'))
})

test('the records of such logouts are bounded', async t => {
  const { history } = (await loopbackGroup(t)('a')).sessions
  const count = (): number => {
    let records = 0
    while (history.forgetOldest()) records++
    return records
  }
  history.noteSetAside()
  history.endSetAside('x'.repeat(513))
  t.is(count(), 1)
  history.noteSetAside()
  for (let n = 0; n < 21_000; n++) history.endSetAside(`id${n}`)
  t.is(count(), 20_000)
})
