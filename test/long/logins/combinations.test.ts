import { promisify } from 'node:util'
import test, { type ExecutionContext } from 'ava'
import { MemoryStore } from 'express-session'
import { AdminService } from '../../../lib/admin/index.js'
import type { Cluster } from '../../../lib/index.js'
import { AccountSite, type Handler, type Mount } from '../../conformance/account-site.js'
import { EMBEDDED, EXTERNAL, type Group, type SetUp, TOMCAT } from '../../conformance/set-ups.js'
import { IS_SHORT, SEED, sampleOf } from '../../helpers/seed.js'

const IDLE_S = 6
const REMEMBER_S = 9
const LIFETIME_S = 8

const BEGINS = {
  login: user => session => session().login(user),
  'login with keep': user => session => session().login(user, { keep: ['cart'] }),
  Passport: user => (_, req) => promisify<string, void>(req.login).call(req, user),
  principalOf: user => session => void session().regenerate().set('user', user),
} satisfies Record<string, (user: string) => Handler>

/** The ends that a request of the user carries out. */
const LOGOUTS = {
  logout: session => session().logout(),
  destroy: (_, { session }) => promisify(session.destroy).call(session),
  "Passport's logout": (_, req) => promisify<void>(req.logout).call(req),
  'removing the attribute': session => ['user', 'passport'].map(session().delete),
} satisfies Record<string, Handler>

const keysOf = <T extends object>(object: T) => Object.keys(object) as (keyof T)[]
const ENDS = [...keysOf(LOGOUTS), 'endAll', 'logout --all', 'idle timeout', 'maxLifetime'] as const
const EXTRAS = ['signOn', 'a concurrent new id', 'remember me', 'an open socket', 'another user before'] as const

interface Row {
  readonly begin: keyof typeof BEGINS
  readonly end: (typeof ENDS)[number]
  readonly extra: (typeof EXTRAS)[number]
}

/** The manual says that removing an attribute neither undoes `login`, nor reaches a copy that a parallel request makes. */
function isAllowed({ begin, end, extra }: Row): boolean {
  return end !== 'removing the attribute' || !(begin.startsWith('login') || extra === 'a concurrent new id')
}

const ALL: readonly Row[] = keysOf(BEGINS)
  .flatMap(begin => ENDS.flatMap(end => EXTRAS.map(extra => ({ begin, end, extra }))))
  .filter(isAllowed)

/** A few rows that have all the traits of all rows. `turn` chooses which. */
function covering(traitsOf: (row: Row) => string[], turn: number, isPossible = (_: Row) => true): Row[] {
  const open = new Set(ALL.filter(isPossible).flatMap(traitsOf))
  const gain = (row: Row): number => traitsOf(row).filter(trait => open.has(trait)).length
  const shuffled = ALL.map((_, at) => ALL[(211 * at + 11 * turn) % ALL.length]!).filter(isPossible)
  const rows: Row[] = []
  while (open.size > 0) {
    rows.push(shuffled.reduce((best, row) => (gain(row) > gain(best) ? row : best)))
    for (const trait of traitsOf(rows.at(-1)!)) open.delete(trait)
  }
  return rows
}

const pairsOf = ({ begin, end, extra }: Row): string[] => [begin + end, begin + extra, end + extra]

async function logOutAll(cluster: Cluster): Promise<readonly string[] | undefined> {
  const [result] = await AdminService.of(cluster).ask('endAllSessions', {}, [cluster.channel.local])
  return result?.answer?.problems
}

async function check(t: ExecutionContext, group: Group, mount: Mount, more: object, row: Row): Promise<void> {
  const { begin, end, extra } = row
  const user = Object.values(row).join(', ')
  const site = new AccountSite(group, mount, {
    ...more,
    signOn: extra === 'signOn',
    ...(end === 'maxLifetime' && { maxLifetime: LIFETIME_S }),
    ...(begin === 'principalOf' && { principalOf: (data: { user?: string }) => data.user }),
  })
  const jar = new Map<string, string>()
  const copies: Map<string, string>[] = []
  const step = async (handler: Handler): Promise<void> => {
    await site.visit(jar, handler)
    copies.push(new Map(jar))
  }
  const stays = async (ms: number): Promise<void> => {
    await group.elapse(ms)
    t.deepEqual(await site.usersOf(jar), [user], `before the end: ${user}`)
  }
  await step(session => void session().set('cart', 'tea'))
  if (end === 'maxLifetime') await group.elapse(3_000)
  if (extra === 'another user before') await step(BEGINS[begin]('eve'))
  await step(async (session, req) => {
    await BEGINS[begin](user)(session, req)
    // Only `login` begins a sign-on.
    if (extra === 'signOn' && !begin.startsWith('login')) await session().login(user, { keep: true })
    if (extra === 'remember me') req.session.cookie.maxAge = REMEMBER_S * 1_000
  })
  const signal = extra === 'an open socket' ? await site.visit(jar, session => session().signal) : undefined
  await stays(100)
  t.falsy(signal?.aborted, user)
  const ofThief = new Map(jar)
  const renaming = extra === 'a concurrent new id' ? site.send(ofThief, session => session().changeId()) : undefined
  const ending = group.web[1]
  const readsStore = JSON.stringify(more, ['migrate', 'read']).includes('store')
  if (end === 'endAll')
    t.true((await group.settled(ending.users.endAll(user))).sessions > 0 || renaming !== undefined, user)
  else if (end === 'logout --all') t.is((await group.settled(logOutAll(ending)))?.length, readsStore ? 1 : 0, user)
  else if (end === 'idle timeout' || end === 'maxLifetime') {
    await group.settled(renaming)
    for (const [name, value] of ofThief) jar.set(name, value)
    const idleMs = 1_000 * (extra === 'remember me' ? REMEMBER_S : IDLE_S)
    for (const _ of [1, 2]) await stays(end === 'maxLifetime' ? 3_000 : idleMs - 1_500)
    // In Tomcat's protocol, a member that has not served the last request waits twice as long.
    await group.elapse(end === 'maxLifetime' ? 2_000 : ('routing' in more ? 2 : 1) * idleMs + 1_500)
  } else await step(LOGOUTS[end])
  await group.settled(renaming?.catch(() => {}))
  // A success needs only one other member. The rest learn of an end at once, and of other changes when their cache is too old.
  await group.elapse(end === 'removing the attribute' ? 1_500 : 50)
  t.false((await site.usersOf(...copies, ofThief)).includes(user), `after the end: ${user}`)
  if (signal === undefined) return
  for (let waitedMs = 0; !signal.aborted && waitedMs < 40_000; waitedMs += 500) await group.elapse(500)
  t.true(signal.aborted, `the socket: ${user}`)
}

/** The MemoryStore would compare the simulated expiry of a cookie with the real time. */
function timelessStore(): MemoryStore {
  const store = new MemoryStore() as MemoryStore & { sessions: Record<string, string> }
  store.get = (id, done) => done(null, JSON.parse(store.sessions[id] ?? 'null'))
  store.touch = (_id, _session, done) => done?.()
  return store
}

function register(setUp: SetUp, mount: Mount, rows: readonly Row[], read?: 'store' | 'cluster'): void {
  test(`every way to log out: ${setUp.name}, ${mount}${read ? `, migrating from the ${read}` : ''}`, async t => {
    const group = await setUp.start(t, { sessions: { maxInactiveInterval: IDLE_S } })
    const routing = setUp === TOMCAT ? { routing: 'tomcat' } : {}
    const more = read ? { ttl: IDLE_S, migrate: { store: timelessStore(), read, ids: false } } : routing
    for (const row of rows) await check(t, group, mount, more, row)
  })
}

const [DELTA, ...OTHERS] = [...EMBEDDED, ...EXTERNAL] as unknown as [SetUp, ...SetUp[]]
for (const mount of ['drop-in', 'middleware'] as const) register(DELTA, mount, covering(pairsOf, SEED + mount.length))
for (const [turn, setUp] of sampleOf(OTHERS, 1).entries())
  register(setUp, turn % 2 ? 'drop-in' : 'middleware', covering(IS_SHORT ? Object.values : pairsOf, SEED + turn))
const hasNoSignOn = ({ extra }: Row): boolean => extra !== 'signOn'
register(TOMCAT, 'middleware', covering(IS_SHORT ? Object.values : pairsOf, SEED, hasNoSignOn))
// In step 1, the old store decides when a session has been idle for too long.
const isInStep1 = (row: Row): boolean => hasNoSignOn(row) && row.end !== 'idle timeout'
register(DELTA, 'drop-in', covering(IS_SHORT ? Object.values : pairsOf, SEED, isInStep1), 'store')
register(DELTA, 'drop-in', covering(IS_SHORT ? Object.values : pairsOf, SEED, hasNoSignOn), 'cluster')
