import type { AddressInfo } from 'node:net'
import fastifyCookie from '@fastify/cookie'
import type { ExecutionContext } from 'ava'
import fastify from 'fastify'
import type { Cluster } from '../../lib/cluster/cluster.js'
import { FastifySessionStore } from '../../lib/web/http/fastify.js'
import { Browser } from './adapter-suite.js'
import { fastifySession112 } from './session-libraries.js'
import type { Group } from './set-ups.js'

interface Session {
  user?: string
  regenerate(keep: string[]): Promise<void>
  destroy(): Promise<void>
}

/**
 * With @fastify/session 11.2, one server regenerates a session in the moment in which another one destroys it.
 * Returns a function that gives the response to the cookie of the new session, at a third server.
 */
export async function regenerateBesideDestroy(t: ExecutionContext, group: Group): Promise<() => Promise<string>> {
  const waiting: (() => void)[] = []
  const bothAreHere = (): Promise<void> =>
    new Promise(resolve => {
      if (waiting.push(resolve) >= 2) for (const go of waiting) go()
    })
  const handlers: Record<string, (session: Session) => unknown> = {
    '/login': session => (session.user = 'ann'),
    '/who': session => session.user ?? 'nobody',
    '/refresh': session => bothAreHere().then(() => session.regenerate(['user']).then(() => 'regenerated')),
    '/logout': session => bothAreHere().then(() => session.destroy().then(() => 'destroyed')),
  }
  const serve = async (cluster: Cluster): Promise<number> => {
    const app = fastify({ forceCloseConnections: true })
    t.teardown(() => app.close())
    const store = new FastifySessionStore({ cluster })
    await app.register(store.plugin)
    await app.register(fastifyCookie)
    const options = { secret: 'x'.repeat(32), cookie: { secure: false }, saveUninitialized: false, rolling: false }
    await app.register(fastifySession112, { ...options, store })
    app.get('/*', async one => handlers[one.url]?.((one as unknown as { session: Session }).session))
    await app.listen({ port: 0, host: '127.0.0.1' })
    return (app.server.address() as AddressInfo).port
  }
  const [a, b, c] = (await Promise.all(group.web.map(serve))) as [number, number, number]
  const browser = new Browser(a)
  await group.settled(browser.get('/login'))
  await group.elapse(200)
  const otherTab = new Browser(b, browser.cookies)
  const [, logout] = await group.settled(Promise.all([browser.get('/refresh'), otherTab.get('/logout')]))
  // A server that already knows of the new session refuses the logout, and the user tries again.
  const confirmed = logout.status === 503 ? await group.settled(browser.at(b, '/logout')) : logout
  t.is(confirmed.text, 'destroyed')
  return async () => (await group.settled(new Browser(c, browser.cookies).get('/who'))).text
}
