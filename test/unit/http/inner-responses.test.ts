import { once } from 'node:events'
import { createServer, IncomingMessage, ServerResponse } from 'node:http'
import { type AddressInfo, Socket } from 'node:net'
import test, { type ExecutionContext } from 'ava'
import { clusterSession, sessionOf } from '../../../lib/http/index.js'
import type { SessionHost } from '../../../lib/http/requests/session-host.js'
import { Browser, secret, signed, turn } from '../../conformance/adapter-suite.js'
import { oneManager } from '../../helpers/session-managers.js'
import { stallingMember } from '../../helpers/stalling-member.js'

/** Calls a page whose inner request writes, as Nuxt does it. `test/examples/frameworks.ts` runs the real Nuxt. */
async function render(t: ExecutionContext, cluster: SessionHost, id: string, beforeEnd = (): void => {}) {
  const sessions = clusterSession({ cluster, secret, onError: () => {} })
  const server = createServer((req, res) =>
    sessions(req, res, () => {
      let body = ''
      const inner = Object.assign(new IncomingMessage(new Socket()), { method: 'GET', url: '/', headers: req.headers })
      const end = (text: string): string => (body = text)
      const response = Object.assign(new ServerResponse(inner), { __unenv__: true, end })
      sessions(inner, response, () => {
        sessionOf(inner)?.set('cart', 'tea')
        beforeEnd()
        response.end('tea')
        res.end(`cart: ${body}`)
        server.emit('rendered', res)
      })
    }),
  )
  t.teardown(() => server.close().closeAllConnections())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const page = new Browser((server.address() as AddressInfo).port, [signed(id)]).get('/')
  const [res] = (await once(server, 'rendered')) as [ServerResponse]
  await turn()
  t.is(res.req.socket.bytesWritten, 0, 'the page waits')
  return { page }
}

test('an inner response of Nuxt has its body at once, and the page waits for the backup', async t => {
  const cluster = oneManager()
  const { id } = cluster.sessions.create()
  cluster.store.outcome = undefined
  const { page } = await render(t, cluster, id)
  cluster.store.sends.at(-1)?.settled?.({ outcome: 'met', wanted: 1, received: 1, applied: 1, faulty: [] })
  t.like(await page, { status: 200, text: 'cart: tea' })
})

test('an inner write of Nuxt is stored after a stall, and the page waits for it', async t => {
  const cluster = stallingMember()
  const { id } = cluster.sessions.create()
  const { page } = await render(t, cluster, id, () => cluster.stallWhile(() => {}))
  cluster.catchUp()
  t.like(await page, { status: 200, text: 'cart: tea' })
  t.is(cluster.elsewhere.find(id)?.get('cart'), 'tea')
})

test('an inner write of Nuxt that is dropped gives the page status 503', async t => {
  const cluster = stallingMember()
  const { id } = cluster.sessions.create()
  const { page } = await render(t, cluster, id, () =>
    cluster.stallWhile(elsewhere => elsewhere.commit(elsewhere.find(id)!.set('cart', 'coffee'))),
  )
  cluster.catchUp()
  t.like(await page, { status: 503, text: '' })
})
