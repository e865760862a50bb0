import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { inspect } from 'node:util'
import test from 'ava'
import { TribelineStore } from '../../lib/http/express.js'
import { clusterSession, SessionHttpStats } from '../../lib/http/index.js'
import { loopbackGroup } from '../helpers/loopback-cluster.js'

test('no object and no figure of the library shows a secret, a key or a session id when it is logged', async t => {
  const secret = 'a secret that nobody may read'
  const cluster = await loopbackGroup(t)('a', { secret })
  const stats = new SessionHttpStats()
  const middleware = clusterSession({ cluster, stats })
  const seen: unknown[] = [
    cluster,
    cluster.channel,
    cluster.sessions,
    cluster.users,
    cluster.map('prices'),
    middleware,
    stats,
  ]
  seen.push(new TribelineStore({ cluster }))
  const ids: string[] = []
  const server = createServer((req, res) =>
    middleware(req, res, () => {
      const { session } = req as unknown as { readonly session: { readonly id: string; user?: string; cookie: object } }
      session.user = 'Ann'
      ids.push(session.id)
      seen.push(session, session.cookie)
      res.end()
    }),
  ).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => server.close())
  await (await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`)).text()
  seen.push(cluster.stats(), cluster.sessions.find(ids[0] ?? ''))
  const hidden = [secret, ...cluster.cookieSecrets, ...ids]
  t.is(hidden.length, 3)
  for (const one of seen) {
    for (const how of [{ getters: true }, { showHidden: true }]) {
      const text = inspect(one, { ...how, depth: 12, maxStringLength: null, maxArrayLength: null })
      const shown = hidden.filter(word => text.includes(word))
      t.deepEqual(shown, [], text.slice(0, 80))
    }
  }
})
