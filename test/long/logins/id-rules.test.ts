import test from 'ava'
import sinon from 'sinon'
import { HttpSessions } from '../../../lib/http/requests/http-sessions.js'
import { DeltaManager } from '../../../lib/sessions/session/delta-manager.js'
import { IdChanges } from '../../../lib/sessions/session/ids/id-changes.js'
import { IdHistory } from '../../../lib/sessions/session/ids/id-history.js'
import { EMBEDDED, EXTERNAL, type SimulatedGroup } from '../../conformance/set-ups.js'
import { IS_SHORT, sampleOf, seeds } from '../../helpers/seed.js'
import { get, type HttpResponse, type Jar } from '../../simulation/http/memory-http.js'
import { checkRule } from '../../simulation/ids/id-checker.js'
import { loginSite, type Order } from '../../simulation/ids/login-site.js'

const SEEDS = seeds(Number(process.env.ID_SEEDS ?? 40))
const SET_UPS = [...EMBEDDED.filter(({ isDurable }) => !isDurable), ...EXTERNAL]
/** How often a race occurs varies much with the seeds, so a tight bound needs fixed ones. The rules must hold on both kinds. */
const COUNTED_SEEDS = Array.from({ length: 40 }, (_, at) => 1_001 + at)
/** The accepted races of each rule, and in how many of the counted episodes each may occur. No other one may occur with any seed. */
const OWN_RACES = {
  '3: the login has failed, because its session had ended': 2,
  '3: the session was ended or replaced before the login has responded': 4,
  '3: a slow regenerate that keeps attributes replaces the cookie': 2,
  '5: two requests have changed one id': 4,
}
const STORE_RACES = {
  "2: a store's regenerate with a replaced cookie is no logout": 6,
  '2: a store cannot load a session whose id is being replaced': 1,
  '3: a slow response that has a user keeps its cookie': 1,
  '3: a slow regenerate that keeps attributes replaces the cookie': 1,
  '3: the login has carried no cookie': 1,
  '3: the session was ended or replaced before the login has responded': 1,
  '3: koa-session renews the old cookie from a cached copy': 1,
  '5: koa-session renews the old cookie from a cached copy': 4,
  '5: two requests have changed one id': 6,
}

/** On other seeds, a race may be twice as frequent, plus a margin for chance. */
function generous(bound: number): number {
  return (2 * bound * SEEDS.length) / COUNTED_SEEDS.length + Math.max(3, Math.sqrt(SEEDS.length))
}

for (const setUp of SET_UPS) {
  for (const mount of [...sampleOf(['middleware', 'drop-in'] as const, SET_UPS.indexOf(setUp)), 'store'] as const) {
    test(`session ids: ${setUp.name}, ${mount}: the five rules hold for interleaved browsers`, async t => {
      const group = await setUp.start(t)
      const bounds: Record<string, number> = mount === 'store' ? STORE_RACES : OWN_RACES
      for (const seeds of IS_SHORT && setUp !== SET_UPS[0] ? [SEEDS] : [COUNTED_SEEDS, SEEDS]) {
        for (const rule of [1, 2, 3, 4, 5]) {
          const { violations, excused } = await checkRule(group, mount, rule, seeds)
          t.deepEqual(violations, [])
          for (const [reason, logs] of Object.entries(excused)) {
            const bound = bounds[`${rule}: ${reason}`]
            const isRare = bound !== undefined && logs.length <= (seeds === SEEDS ? generous(bound) : bound)
            t.true(isRare, [reason, ...logs].join('\n'))
          }
        }
      }
    })
  }
}

const { next } = IdChanges.prototype

/** Treats a user's id change like a visitor's: the id is random, and a simultaneous change is a conflict. */
function nextOfNobody(this: IdChanges, ...[{ id, isRenamed }, key, isLogin]: Parameters<typeof next>) {
  return next.call(this, { id, isRenamed, reserved() {} } as never, key, isLogin)
}

const WITHOUT: readonly (readonly [rule: number, guard: string, remove: () => { restore(): void }])[] = [
  [
    1,
    'the copy for a request that is overtaken',
    () => sinon.stub(HttpSessions.prototype, 'isOvertaken').returns(false),
  ],
  [2, 'lineages', () => sinon.stub(IdHistory.prototype, 'of').returns(undefined)],
  [3, 'the history of cookies', () => sinon.stub(IdHistory.prototype, 'changeCookie')],
  [4, 'one id for one user', () => sinon.stub(IdChanges.prototype, 'next').callsFake(nextOfNobody)],
  [5, 'the memory of replaced ids', () => sinon.stub(DeltaManager.prototype, 'isFormerId').returns(false)],
]

for (const [rule, guard, remove] of sampleOf(WITHOUT, 4)) {
  test.serial(`session ids: the checker finds that rule ${rule} breaks without ${guard}`, async t => {
    const stub = remove()
    t.teardown(() => stub.restore())
    const { violations } = await checkRule(await SET_UPS[1]!.start(t), 'middleware', rule, [...Array(300).keys()])
    t.not(violations.length, 0)
  })
}

test.serial(
  'session ids: the checker finds that rule 5 breaks in a store with a cache, without the history of ids',
  async t => {
    const stubs = [WITHOUT[2]![2](), WITHOUT[4]![2]()]
    for (const stub of stubs) t.teardown(() => stub.restore())
    const { violations } = await checkRule(await EXTERNAL[0]!.start(t), 'store', 5, COUNTED_SEEDS)
    t.not(violations.length, 0)
  },
)

test('a logout through a store is final while another request that has regenerated the session still runs', async t => {
  const group = await SET_UPS[0]!.start(t)
  const site = loginSite(group.web[0], 'store', group.sleep)
  const send = async (jar: Jar, ...orders: Order[]): Promise<HttpResponse> => {
    const paths = orders.map(order => `/?order=${encodeURIComponent(JSON.stringify(order))}`)
    const responses = paths.map(path => new Promise<HttpResponse>(resolve => get(site, path, jar, resolve)))
    await group.elapse(1_000)
    return await responses[0]!
  }
  const login = await send(new Map(), { action: 'passport', user: 'ann', login: 'ann' })
  const { jar } = await send(
    login.jar,
    { action: 'keep', waitsMs: [10, 0] },
    { action: 'keep', waitsMs: [100, 300] },
    { action: 'logout', waitsMs: [200, 0] },
    { action: 'keep', waitsMs: [100, 300] },
  )
  t.is((await send(jar, { action: 'read' })).body, '{}')
})

function senderIn(group: SimulatedGroup): (at: number, jar: Jar, order: Order) => Promise<HttpResponse> {
  const sites = group.web.map(cluster => loginSite(cluster, 'middleware', group.sleep))
  return (at, jar, order) =>
    new Promise(resolve => get(sites[at]!, `/?order=${encodeURIComponent(JSON.stringify(order))}`, jar, resolve))
}

for (const setUp of EXTERNAL) {
  for (const action of ['endAll', 'logout'] as const) {
    test(`${setUp.name}: after two new ids and ${action}, a slow request with the first id cannot copy the session`, async t => {
      const group = await setUp.start(t)
      const send = senderIn(group)
      const first = await group.settled(send(0, new Map(), { action: 'login', user: 'ann', login: 'ann' }))
      const slow = send(0, first.jar, { action: 'keep', waitsMs: [600, 0] })
      const second = await group.settled(send(1, first.jar, { action: 'changeId', waitsMs: [50, 0] }))
      const third = await group.settled(send(1, second.jar, { action: 'keep' }))
      await group.settled(send(2, third.jar, { action, user: 'ann' }))
      const { jar } = await group.settled(slow)
      t.is((await group.settled(send(1, jar, { action: 'read' }))).body, '{}')
    })
  }
}

for (const setUp of EXTERNAL) {
  test(`${setUp.name}: a slow logout with the first id ends a copy that was made after a change of the id`, async t => {
    const group = await setUp.start(t)
    const send = senderIn(group)
    for (const [action, at] of (['logout', 'message'] as const).flatMap(one =>
      [0, 1, 2].map(at => [one, at] as const),
    )) {
      const first = await group.settled(send(0, new Map(), { action: 'login', user: 'ann', login: 'ann' }))
      const slow = send(at, first.jar, { action, waitsMs: [300, 0] })
      await group.elapse(10)
      const second = send(1, first.jar, { action: 'changeId' })
      const third = second.then(({ jar }) => send(2, jar, { action: 'keep' }))
      const [{ jar }] = await group.settled(Promise.all([third, slow]))
      await group.elapse(300)
      t.is((await group.settled(send(1, jar, { action: 'read' }))).body, '{}')
    }
  })
}
