import { createServer } from 'node:http'
import { setTimeout as pause } from 'node:timers/promises'
import test from 'ava'
import type { SessionRequest } from '../../lib/http/adapters/node.js'
import { clusterSession } from '../../lib/http/index.js'
import { fasterRuntime } from '../helpers/faster-runtime.js'
import { portWithoutTimeouts } from '../helpers/http-client.js'
import { loopbackGroup, until } from '../helpers/loopback-cluster.js'

/** By the members' clocks, which run twice as fast as this test's. */
const LIFE_SECONDS = 4
const UPLOAD_MS = 3_000

test('a session does not expire while an upload to it takes longer than its life', async t => {
  const join = loopbackGroup(t)
  const replication = { granularityMinMs: 0, touchFlushMs: 100, expirySlackMs: 0 }
  const options = { runtime: fasterRuntime(2), sessions: { maxInactiveInterval: LIFE_SECONDS }, replication }
  const [one, two] = [await join('one', options), await join('two', options)]
  const handle = clusterSession({ cluster: one, secret: 'keep it to yourself' })
  const server = createServer((req, res) => {
    handle(req, res, async () => {
      for await (const _piece of req) {
        // The handler first uses the session when the upload is complete.
      }
      const { session } = req as SessionRequest
      session.uploads = (session.uploads ?? 0) + 1
      res.end(session.id)
    })
  })
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => server.close())
  const url = `http://127.0.0.1:${portWithoutTimeouts(server)}`
  const first = await fetch(url)
  const id = await first.text()
  const cookie = first.headers.getSetCookie().map(one => one.split(';')[0])
  await until(() => two.sessions.find(id) !== undefined)

  const began = performance.now()
  let lost = 0
  async function* upload(): AsyncGenerator<Uint8Array> {
    while (performance.now() - began < UPLOAD_MS) {
      yield Buffer.from('more')
      if (two.sessions.find(id) === undefined) lost++
      await pause(50)
    }
  }
  const request = { method: 'POST', headers: { cookie: cookie.join('; ') }, body: upload(), duplex: 'half' }
  t.is(await (await fetch(url, request as unknown as RequestInit)).text(), id)
  t.is(lost, 0)
  await until(() => two.sessions.find(id)?.get('uploads') === 2)
  await until(() => one.sessions.size === 0 && two.sessions.size === 0, 60_000)
})
