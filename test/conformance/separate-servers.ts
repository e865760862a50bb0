import type { ExecutionContext } from 'ava'
import type { Cluster, ClusterOptions } from '../../lib/index.js'
import { until } from '../helpers/loopback-cluster.js'
import { Browser, secret, type VisitHandler } from './adapter-suite.js'
import { adapters } from './adapters.js'

const application: VisitHandler = async ({ url, session }) => {
  const [, action, user = ''] = url.split('/')
  if (action === 'login') await session.login(user)
  if (action === 'logout') await session.logout()
  return (action === 'who' && session.principal) || 'nobody'
}

/** Two servers share only their database: one is standalone, and the other finds no member. Each runs two applications. */
export async function signOnWithoutGroup(
  t: ExecutionContext,
  member: (name: string, options: ClusterOptions) => Promise<Cluster>,
): Promise<void> {
  const codes: unknown[] = []
  const note = (warning: object): unknown => codes.push(Reflect.get(warning, 'code'))
  process.on('warning', note)
  t.teardown(() => void process.off('warning', note))
  const start = async (mode: 'standalone' | 'member') => {
    const cluster = await member(mode, { mode, replication: { joinTimeoutMs: 0 } })
    const serve = (name: string) => adapters[0]!.serve(t, { cluster, secret, name, signOn: true }, application)
    return { users: cluster.users, shop: await serve('shop'), forum: await serve('forum') }
  }
  const [a, b] = await Promise.all([start('standalone'), start('member')])
  const who = async (browser: Browser, port: number) => (await browser.at(port, '/who')).text
  for (const [home, other] of [
    [a, b],
    [b, a],
  ] as const) {
    for (const end of ['/logout', '/login/bob', 'endAll']) {
      const browser = new Browser(home.shop)
      await browser.get('/login/ann')
      const seen: string[] = []
      for (const port of [other.forum, home.forum, other.forum]) seen.push(await who(browser, port))
      t.deepEqual(seen, ['nobody', 'ann', 'ann'], 'a session joins on the server of the login')
      const copied = new Browser(home.shop, browser.cookies)
      if (end === 'endAll') t.like(await other.users.endAll('ann'), { outcome: 'met' })
      else await browser.at(other.shop, end)
      t.is(browser.cookies.has('tribeline.sso'), end !== '/logout')
      await until(async () => (await home.users.listSessions('ann')).sessions.length === 0)
      for (const port of [home.shop, home.forum, other.forum])
        await until(async () => (await who(copied, port)) === 'nobody')
      t.deepEqual((await home.users.listSessions('ann')).sessions, [], end)
    }
  }
  t.true(codes.includes('TRIBELINE_SIGN_ON'))
}
