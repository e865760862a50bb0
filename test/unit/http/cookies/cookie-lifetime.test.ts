import test from 'ava'
import { cookieMaxAge, setCookieMaxAge } from '../../../../lib/http/cookies/cookie-lifetime.js'
import { oneManager } from '../../../helpers/session-managers.js'

const YEAR_MS = 365 * 24 * 3_600_000
const DEFAULTS = { options: {}, sessions: { defaultIdleSeconds: 1_800 } }
const HOUR_MS = 3_600_000

test('a cookie ends with the browser, unless the application gives it a maxAge: then it lives as its session', t => {
  const session = oneManager().sessions.create({ maxInactiveInterval: 90 })
  t.is(cookieMaxAge(session, {}), null)
  t.is(cookieMaxAge(session, { maxAge: 60_000 }), 90_000, 'the interval of this one session counts')
  session.maxInactiveInterval = -1
  t.is(cookieMaxAge(session, { maxAge: 60_000 }), 100 * YEAR_MS, 'a session that never expires')
})

test('one session has a life of its own, which is stored with it', t => {
  const { sessions } = oneManager()
  const session = sessions.create()
  setCookieMaxAge(session, 30 * 24 * HOUR_MS, DEFAULTS)
  sessions.commit(session)
  const found = sessions.find(session.id)
  if (found === undefined) return t.fail()
  t.is(cookieMaxAge(found, {}), 30 * 24 * HOUR_MS)
  t.is(found.maxInactiveInterval, 30 * 24 * 3600)
  t.deepEqual(found.names(), [], 'the application sees no attribute of it')
  setCookieMaxAge(found, null, DEFAULTS)
  t.is(cookieMaxAge(found, { maxAge: HOUR_MS }), null, 'also where the application has a maxAge')
  t.is(found.maxInactiveInterval, 1_800)
})

test('no cookie outlives the absolute end of its session', t => {
  const session = oneManager().sessions.create({ maxLifetime: 60 })
  setCookieMaxAge(session, HOUR_MS, DEFAULTS)
  t.is(cookieMaxAge(session, {}), 60_000)
})

test('any number of milliseconds is a life', t => {
  const session = oneManager().sessions.create()
  for (const [given, expected] of [
    [1_500, 2_000],
    [Infinity, 100 * YEAR_MS],
    [Date.UTC(9999, 11, 31), 100 * YEAR_MS],
    [0, 1_000],
    [-HOUR_MS, 1_000],
    [-Infinity, 1_000],
  ] as const) {
    setCookieMaxAge(session, given, DEFAULTS)
    t.is(cookieMaxAge(session, {}), expected, String(given))
  }
  for (const given of [Number.NaN, '1h', new Date(Number.NaN), undefined]) {
    t.throws(() => setCookieMaxAge(session, given as number, DEFAULTS), {
      code: 'INVALID_OPTION',
      message: /^Option cookie\.maxAge must be a number of milliseconds; got /,
    })
  }
})
