// For some seconds after a join, a partition has one owner more than `backupCopies` asks for, and each of them serves requests.
import { once } from 'node:events'
import test from 'ava'
import express from 'express'
import expressSession from 'express-session'
import type { Cluster } from '../../../lib/index.js'
import { routeCookie, TribelineStore } from '../../../lib/web/http/express.js'
import { Browser, secret } from '../../conformance/adapter-suite.js'
import { type Mount, mounts } from '../../conformance/mounts.js'
import { EMBEDDED, type SimulatedGroup } from '../../conformance/set-ups.js'
import { portWithoutTimeouts } from '../../helpers/http-client.js'

const BACKUP = EMBEDDED.find(({ name }) => name === 'backup')!
/** Less than the longest wait of a write. */
const LAG_MS = 180
/** The session libraries choose random ids, and one of them must fall into a partition that moves. */
const SESSIONS = 60

/** Starts a member that gets the messages of `a` late. `id`: one of these sessions that it owns, beside two other members. */
async function joinSlowly(group: SimulatedGroup, ids: string[]): Promise<{ slow: Cluster; id: string }> {
  const [a] = group.web
  const slow = await group.settled(group.join('d'))
  await group.elapse(100)
  group.delay(a, slow, LAG_MS)
  const id = ids.find(one => a.holders(one).length === 3 && a.holders(one).includes(slow.name))
  if (id === undefined) throw new Error('No session is moving to the new member')
  return { slow, id }
}

test('a logout waits for the extra owner of a moving partition', async t => {
  const group = await BACKUP.start(t)
  const [a] = group.web
  const ids = Array.from({ length: SESSIONS }, () => a.sessions.create().id)
  const { slow, id } = await joinSlowly(group, ids)
  t.truthy(slow.sessions.find(id))
  await group.settled(a.sessions.find(id)!.invalidate())
  t.is(slow.sessions.find(id), undefined)
})

const writingLate: Pick<Mount, 'name' | 'serve'> = {
  name: 'express-session, after the headers',
  async serve(t, options) {
    const cluster = options.cluster as Cluster
    const store = new TribelineStore({ cluster, prefix: 'shop:' })
    const sessions = expressSession({ secret, store, resave: false, saveUninitialized: false })
    const app = express().use(routeCookie({ cluster, secret }), sessions, (req, res) => {
      if ('cart' in req.session) res.flushHeaders()
      Object.assign(req.session, { cart: Number(req.query['cart']) })
      res.end()
    })
    const server = app.listen(0, '127.0.0.1')
    await once(server, 'listening')
    t.teardown(() => server.close())
    return portWithoutTimeouts(server)
  },
}

for (const mount of [...mounts, writingLate]) {
  test(`${mount.name}: the write of a client that is no browser waits for the extra owner of a moving partition`, async t => {
    const group = await BACKUP.start(t)
    const [a] = group.web
    const port = await mount.serve(t, { cluster: a })
    const clients = new Map<string, Browser>()
    while (clients.size < SESSIONS) {
      const client = Object.assign(new Browser(port), { headers: {} })
      await group.settled(client.get('/?cart=1'))
      clients.set([...a.sessions.ids()].find(id => !clients.has(id))!, client)
    }
    const { slow, id } = await joinSlowly(group, [...clients.keys()])
    t.is(slow.sessions.find(id)?.get('cart'), 1)
    await group.settled(clients.get(id)!.get('/?cart=2'))
    t.is(slow.sessions.find(id)?.get('cart'), 2)
  })
}
