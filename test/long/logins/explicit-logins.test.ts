import fastifyCookie from '@fastify/cookie'
import test from 'ava'
import fastify from 'fastify'
import { FastifySessionStore } from '../../../lib/http/fastify.js'
import type { Session } from '../../../lib/sessions/session/session.js'
import { Browser } from '../../conformance/adapter-suite.js'
import { fastifySession } from '../../conformance/session-libraries.js'
import { EMBEDDED, EXTERNAL } from '../../conformance/set-ups.js'
import { portWithoutTimeouts } from '../../helpers/http-client.js'

interface Attributes {
  readonly sessionId: string
  user?: string | undefined
  cart?: string
  save(): Promise<void>
  regenerate(keep: string[]): Promise<void>
}

// Before `principalOf` existed, applications with a store gave each session its principal with `users.login`.
for (const setUp of [...EMBEDDED.filter(({ isDurable }) => !isDurable), ...EXTERNAL]) {
  test(`${setUp.name}: a request that ends its own session and regenerates it keeps the attributes`, async t => {
    const group = await setUp.start(t)
    const [cluster] = group.web
    const { sessions, users } = cluster
    const app = fastify({ forceCloseConnections: true })
    t.teardown(() => app.close())
    await app.register(fastifyCookie)
    const store = new FastifySessionStore({ cluster })
    await app.register(fastifySession, { secret: 'x'.repeat(32), store, cookie: { secure: false } })
    app.get('/*', async request => {
      const current = (): Attributes => (request as unknown as { session: Attributes }).session
      const view = (): Session => sessions.find(current().sessionId) as Session
      for (const step of request.url.split('/')) {
        if (step === 'begin') await Object.assign(current(), { user: 'ann', cart: 'tea' }).save()
        if (step === 'login') await users.login(view(), 'ann', { keepId: true })
        if (step === 'logout') await users.logout(view())?.then(() => (current().user = undefined))
        if (step === 'end-all') await users.endAll('ann')
        if (step === 'regenerate') await current().regenerate(['user', 'cart'])
      }
      return [current().user, current().cart, view()?.principal].join()
    })
    await app.listen({ port: 0, host: '127.0.0.1' })
    for (const [path, expected] of [
      ['/end-all/regenerate/login', 'ann,tea,ann'],
      ['/regenerate/end-all/login', 'ann,tea,ann'],
      ['/logout/regenerate', ',tea,'],
    ] as const) {
      const browser = new Browser(portWithoutTimeouts(app.server))
      for (const one of ['/begin/login', path]) {
        await group.settled(browser.get(one))
        await group.elapse(500)
      }
      t.is((await group.settled(browser.get('/'))).text, expected, path)
    }
  })
}
