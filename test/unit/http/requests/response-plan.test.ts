import test from 'ava'
import {
  cookieList,
  planResponse,
  type ResponseFacts,
  type Wait,
} from '../../../../lib/http/requests/respond/response-plan.js'

const BROWSER = { isBrowser: true, hasHelper: true }
const NEW_BROWSER = { isBrowser: true, hasHelper: false }
const JAR = { isBrowser: false, hasHelper: true }
const APP = { isBrowser: false, hasHelper: false }

/** A browser reads its session. */
const USUAL: ResponseFacts = {
  client: BROWSER,
  session: 'valid',
  hasNewId: false,
  renews: false,
  isCookieOld: false,
  isRouteOld: false,
  writes: 'none',
}
const LOGIN = { hasNewId: true, isRouteOld: true, writes: 'named' } as const
const WRITE = { writes: 'named' } as const

const TABLE: readonly [situation: string, facts: Partial<ResponseFacts>, cookies: string, wait: Wait][] = [
  ['a browser reads', {}, '', 'nothing'],
  ['a browser writes', WRITE, 'seen', 'nothing'],
  ['a browser logs in', LOGIN, 'sid route seen', 'nothing'],
  ['a browser comes from another member', { isRouteOld: true }, 'route', 'nothing'],
  ['a browser without helpers logs in', { ...LOGIN, client: NEW_BROWSER }, 'sid route seen', 'briefly'],
  ['a browser without helpers writes', { ...WRITE, isRouteOld: true, client: NEW_BROWSER }, 'route seen', 'briefly'],
  ['a jar writes', { ...WRITE, client: JAR }, 'seen', 'owners'],
  ['a jar logs in', { ...LOGIN, client: JAR }, 'sid route seen sid', 'owners'],
  ['a jar comes from another member', { isRouteOld: true, client: JAR }, 'route', 'nothing'],
  ['an app reads', { isRouteOld: true, client: APP }, '', 'nothing'],
  ['an app writes', { ...WRITE, isRouteOld: true, client: APP }, '', 'owners'],
  ['an app logs in', { ...LOGIN, client: APP }, 'sid route seen sid', 'owners'],
  ['an app logs out', { ...WRITE, session: 'ended', client: APP }, 'sid seen sid', 'owners'],
  ['the cookies of a browser are renewed', { renews: true }, 'sid route', 'nothing'],
  ['the cookies of an app are renewed', { renews: true, client: APP }, 'sid route sid', 'nothing'],
  ['there is no route cookie to renew', { renews: true, isRouteOld: undefined, client: APP }, 'sid', 'nothing'],
  ['the cookie has an old secret', { isCookieOld: true }, 'sid', 'nothing'],
  ['a visitor has no session', { session: 'none', hasNewId: true, isRouteOld: true }, '', 'nothing'],
  ['a new session was evicted', { ...LOGIN, session: 'evicted' }, 'sid route seen', 'nothing'],
  ['the session of the client was evicted', { session: 'evicted', renews: true }, '', 'nothing'],
  ['another request has changed the id', { ...LOGIN, session: 'outdated', renews: true }, 'seen', 'nothing'],
  ['the same for an app', { ...LOGIN, session: 'outdated', client: APP }, '', 'owners'],
  ['the cookies do not reach the browser', { writes: 'unnamed' }, 'seen', 'caches'],
]

for (const [situation, given, cookies, wait] of TABLE) {
  test(`the plan of a response: ${situation}`, t => {
    const facts = { ...USUAL, ...given }
    const plan = planResponse(facts)
    const helpers = [...(plan.sendsRoute ? ['route'] : []), ...(facts.writes === 'none' ? [] : ['seen'])]
    const list = cookieList(plan, { session: plan.sendsSession ? 'sid' : undefined, others: [], helpers })
    t.deepEqual([list.join(' '), plan.wait], [cookies, wait])
  })
}

test('the cookie of a sign-on always leaves, but is never the last one of an app that gets the session cookie', t => {
  const plan = planResponse({ ...USUAL, client: APP })
  t.deepEqual(cookieList(plan, { session: 'sid', others: ['sso'], helpers: [] }), ['sid', 'sso', 'sid'])
  t.deepEqual(cookieList(plan, { session: undefined, others: ['sso'], helpers: ['seen'] }), ['sso'])
})
