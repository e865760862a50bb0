import test from 'ava'
import type { OwnCookie } from '../../lib/http/index.js'
import { oneManager } from '../helpers/session-managers.js'
import { Browser, named, SID, secret, type VisitHandler } from './adapter-suite.js'
import { adapters } from './adapters.js'

const DAY_MS = 24 * 3600 * 1000

for (const { name, serve } of adapters) {
  test(`${name}: cookie.maxAge sets how long one session and its cookie live`, async t => {
    const cluster = oneManager()
    const handler: VisitHandler = ({ url, session }) => {
      session.n = url
      const cookie: OwnCookie = session.cookie
      if (url === '/remember') cookie.maxAge = 30 * DAY_MS
      if (url === '/date') cookie.expires = new Date(cluster.clock.nowMs + DAY_MS)
      if (url === '/forget') Object.assign(cookie, { expires: false })
      return JSON.stringify([cookie.maxAge, cookie.expires])
    }
    const browser = new Browser(await serve(t, { cluster, secret }, handler))
    const expires = (ms: number): string => new Date(cluster.clock.nowMs + ms).toISOString()
    const [other, ours] = [await browser.get('/'), await browser.get('/remember')]
    t.is(other.text, '[null,null]')
    t.notRegex(String(named(other.set, SID)), /Max-Age/)
    t.is(ours.text, JSON.stringify([30 * DAY_MS, expires(30 * DAY_MS)]))
    t.regex(String(named(ours.set, SID)), /Max-Age=2592000;/)
    t.is([...cluster.sessions][0]?.maxInactiveInterval, 2_592_000)
    t.is((await browser.get('/')).text, ours.text, 'the next request finds it')
    t.is((await browser.get('/date')).text, JSON.stringify([DAY_MS, expires(DAY_MS)]))
    const forgotten = await browser.get('/forget')
    t.is(forgotten.text, '[null,null]')
    t.notRegex(String(named(forgotten.set, SID)), /Max-Age/)
    t.truthy(named(forgotten.set, SID))
  })

  test(`${name}: other cookie attributes can be read, and only the option changes them`, async t => {
    const handler: VisitHandler = ({ session }) => {
      const cookie: OwnCookie = session.cookie
      const error = t.throws(() => Object.assign(cookie, { secure: true }), { instanceOf: TypeError })
      t.is(error?.message, 'cookie.secure is the same for all sessions: set the option cookie')
      t.notThrows(() => Object.assign(cookie, { secure: false, path: '/' }))
      t.throws(() => Object.assign(cookie, { maxAge: 'long' }), { code: 'INVALID_OPTION' })
      return JSON.stringify(cookie)
    }
    const cookie = { maxAge: 60_000, sameSite: 'strict' } as const
    const cluster = oneManager()
    const browser = new Browser(await serve(t, { cluster, secret, cookie }, handler))
    t.deepEqual(JSON.parse((await browser.get('/')).text), {
      maxAge: 60_000,
      originalMaxAge: 60_000,
      expires: new Date(cluster.clock.nowMs + 60_000).toISOString(),
      path: '/',
      httpOnly: true,
      sameSite: 'strict',
      secure: false,
      partitioned: false,
    })
  })
}
