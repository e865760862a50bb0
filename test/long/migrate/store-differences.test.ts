import { inspect } from 'node:util'
import test from 'ava'
import sinon from 'sinon'
import { AdminService } from '../../../lib/admin/index.js'
import { migrationLines } from '../../../lib/cli/migration-lines.js'
import { convertedClassIn } from '../../../lib/http/stores/migrate/copies.js'
import { withoutSessions } from '../../../lib/http/stores/migrate/store-errors.js'
import { longerTimeout } from '../../../lib/http/stores/migrate/timeouts.js'
import { INTEGRATIONS } from '../../conformance/migrating-shop.js'
import { Shopper } from '../../conformance/migration-suite.js'
import { EMBEDDED } from '../../conformance/set-ups.js'
import { DELTA, DROP_IN, PASS_MS, type Site, siteOf } from './site.js'

type Done = (error: unknown, value?: unknown) => void

class ObjectId {
  toJSON(): string {
    return 'abc123'
  }
}

function addIdle({ store }: Site, count: number): void {
  const json = JSON.stringify({ cookie: { originalMaxAge: 600_000 }, cart: 'tea' })
  for (let n = 0; n < count; n++) store.rows.set(`idle${n}`, { json, untilMs: Infinity })
}

async function lineOf({ group }: Site): Promise<string> {
  return migrationLines(await group.settled(AdminService.of(group.web[0]).report())).join()
}

for (const integration of INTEGRATIONS) {
  for (const hasTouch of [true, false]) {
    test(`migrate: ${integration}: a missing row is no outage, and stays missing (touch: ${hasTouch})`, async t => {
      const { group, store, visit, logIn } = await siteOf(t, DELTA, integration)
      const strict = (sid: string, _data: object, done: Done) => done(store.rows.has(sid) ? null : new Error('no row'))
      Object.assign(store, { touch: hasTouch ? strict : undefined })
      t.is(await visit(await logIn(3), 2), 'ann:')
      t.is(store.rows.size, 0)
      t.deepEqual((await group.settled(AdminService.of(group.web[1]).report())).problems, [])
    })
  }

  for (const number of [1, 2] as const) {
    test(`migrate: ${integration}, step ${number}: unchanged attributes go back as the store gave them`, async t => {
      const { group, store, step, visit, logIn } = await siteOf(t, DELTA, integration)
      const owner = new ObjectId()
      const [get, set] = [store.get.bind(store), sinon.spy(store, 'set')]
      const withOwner = (sid: string, done: Done) =>
        get(sid, (error, data) => done(error, data && { ...Object(data), owner }))
      const ann = await logIn(0)
      Object.assign(store, { get: withOwner, touch: undefined })
      step(1)
      await group.elapse(PASS_MS)
      for (const path of ['/', '/put/tea']) {
        set.resetHistory()
        await visit(ann, number, path)
        t.true(set.called && set.args.every(([, data]) => Reflect.get(data, 'owner') === owner), path)
      }
    })
  }

  test.serial(
    `migrate: ${integration}: maxInactiveInterval keeps a timeout that is shorter than the cookie`,
    async t => {
      const { group, store, visit, logIn } = await siteOf(t, DELTA, integration, { maxInactiveInterval: 20 })
      const [copied, begun] = [await logIn(0), await logIn(2)]
      await visit(copied, 1)
      t.deepEqual(
        [copied, begun].map(({ sid }) => group.web[1].sessions.find(sid)?.maxInactiveInterval),
        [20, 20],
      )
      for (const row of store.rows.values()) row.untilMs = group.nowMs() + 20_000
      await group.elapse(30_000)
      t.is(await visit(begun, 3), 'nobody:')
    },
  )

  test(`migrate: ${integration}: with passive, only changes extend a session, as with disableTouch`, async t => {
    const { group, visit, logIn } = await siteOf(t, DELTA, integration, { maxInactiveInterval: 20, passive: true })
    const [reader, writer] = [await logIn(2), await logIn(2)]
    for (let turn = 0; turn < 8; turn++) {
      await group.elapse(5_000)
      await visit(reader, 2)
      await visit(writer, 2, `/put/${turn}`)
    }
    t.deepEqual([await visit(reader, 2), await visit(writer, 2)], ['nobody:', 'ann:7'])
  })
}

const BAD_LISTS: Record<string, object> = {
  'never responds': { ids: undefined, all() {} },
  fails: { ids: (done: Done) => done(new Error('no scan')) },
  'is empty': { ids: (done: Done) => done(null, []) },
  'has wrong ids': { ids: undefined, all: (done: Done) => done(null, { undefined: {} }) },
  'has no ids': { ids: undefined, all: (done: Done) => done(null, [{}]) },
}

for (const [title, methods] of Object.entries(BAD_LISTS)) {
  test(`migrate: if the list ${title}, the pass checks its copies, and status says to stay`, async t => {
    const site = await siteOf(t)
    const { group, store, visit, logIn } = site
    Object.assign(store, methods)
    const all = 'all' in methods ? sinon.spy(store, 'all') : undefined
    const [active, leaver] = [await logIn(1), await logIn(1)]
    await visit(leaver.copy(), 0, '/logout')
    await group.elapse(40_000)
    t.deepEqual([await visit(active, 2), await visit(leaver, 2)], ['ann:', 'nobody:'])
    t.regex(await lineOf(site), /full pass started.*stay in step 1 for one session lifetime/)
    await visit(active, 1, '/logout')
    await group.elapse(40_000)
    t.regex(await lineOf(site), /stay in step 1/, 'also without visitors')
    if (title === 'never responds') t.is(all?.callCount, 1)
  })
}

test('migrate: a list is unconfirmed until it has a session that a request uses', async t => {
  const site = await siteOf(t)
  const ann = await site.logIn(0)
  site.step(1)
  await site.group.elapse(2 * PASS_MS)
  t.regex(await lineOf(site), /unconfirmed/)
  await site.visit(ann, 1)
  await site.group.elapse(2 * PASS_MS)
  t.regex(await lineOf(site), /started at \S+$/)
})

test('migrate: a slow list serves a later pass, with the time at which it began', async t => {
  const site = await siteOf(t)
  const { group, store, step, status } = site
  addIdle(site, 3)
  const sinceMs = group.web[0].sessions.wallMs()
  let respond = (): void => {}
  store.after = method => method === 'ids' && new Promise<void>(resolve => (respond = resolve))
  step(1)
  await group.elapse(30_000)
  t.like(await status(), { lastFullPass: { includesIdle: false } })
  respond()
  await group.elapse(6_000)
  const { includesIdle, startedAtMs } = (await status())!.lastFullPass!
  t.true(includesIdle && startedAtMs < sinceMs + 2_000)
  t.is(group.web[1].sessions.size, 3)
})

test('migrate: all is not called above 10,000 sessions, and the option ids replaces the list', async t => {
  async function* ids(): AsyncIterable<string> {
    yield* ['idle0', 'unknown']
  }
  for (const [given, copies] of [
    [undefined, 0],
    [false, 0],
    [ids, 1],
  ] as const) {
    const site = await siteOf(t, DELTA, DROP_IN, { ids: given })
    addIdle(site, 2)
    const all = sinon.spy()
    if (given === undefined)
      Object.assign(site.store, { ids: undefined, all, length: (done: Done) => done(null, 10_001) })
    site.step(1)
    await site.group.elapse(PASS_MS)
    t.like(await site.status(), { lastFullPass: { includesIdle: copies > 0 } })
    t.deepEqual([all.callCount, site.group.web[1].sessions.size], [0, copies])
  }
})

test('migrate: an entry that the store cannot read stops no pass', async t => {
  const site = await siteOf(t)
  addIdle(site, 20)
  const get = site.store.get.bind(site.store)
  site.store.get = (sid, done) => (sid === 'idle7' ? done(new Error('cannot decrypt')) : get(sid, done))
  site.step(1)
  await site.group.elapse(PASS_MS)
  t.like(await site.status(), { lastFullPass: { skipped: 1 }, problem: undefined })
  t.is(site.group.web[1].sessions.size, 19)
})

for (const setUp of EMBEDDED.filter(({ isDurable }) => !isDurable)) {
  test(`migrate: ${setUp.name}: idle copies leave room for active users and new logins`, async t => {
    const site = await siteOf(t, setUp, DROP_IN, {}, { sessions: { maxActiveSessions: 100 } })
    const users: Shopper[] = []
    while (users.length < 8) users.push(await site.logIn(0))
    addIdle(site, 400)
    site.step(1)
    await site.group.elapse(PASS_MS)
    t.regex(await lineOf(site), /no room for \d+ idle sessions.*stay in step 1/)
    for (const user of users) t.is(await site.visit(user, 1), 'ann:')
    t.is(await site.visit(new Shopper(), 1, '/login/bob'), 'bob:')
    t.is(site.store.rows.size, 409)
  })
}

test('migrate: passes after the first use a tenth of the CPU', async t => {
  const site = await siteOf(t)
  const { group, store } = site
  addIdle(site, 200)
  let cpuMs = 0
  store.before = method => method === 'get' && (cpuMs += 2)
  Object.assign(group.clockOf(group.web[0]), { cpuMs: () => cpuMs })
  site.step(1)
  await group.elapse(4_000)
  t.truthy((await site.status())?.lastFullPass)
  for (let second = 0; second < 20; second++) {
    const beforeMs = cpuMs
    await group.elapse(1_000)
    t.true(cpuMs - beforeMs <= 110, `${cpuMs - beforeMs} ms`)
  }
})

test('migrate: maxLifetime deletes only originals that a request has used, and a logout all', async t => {
  const { group, store, step, visit, logIn } = await siteOf(t, DELTA, DROP_IN, { maxLifetime: 20 })
  const [foreign, inOne, inTwo, ended] = [await logIn(0), await logIn(0), await logIn(0), await logIn(0, 'eve')]
  step(1)
  await group.elapse(4_000)
  await visit(inOne, 1)
  await visit(inTwo, 2)
  await group.settled(group.web[2].users.endAll('eve'))
  t.false(store.rows.has(ended.sid))
  await group.elapse(40_000)
  t.deepEqual([...store.rows.keys()], [foreign.sid])
})

test('withoutSessions removes ids, values and quoted statements from an error', t => {
  const args = ['s3cr3t-id', { cookie: { path: '/shop' }, user: { mail: 'ann@example.org', pin: 4711 } }]
  for (const [error, expected] of [
    [new Error('connection refused'), 'connection refused'],
    [{ code: 'ECONNREFUSED', message: '' }, 'ECONNREFUSED'],
    [
      Object.assign(new Error("insert into `s` values ('old value')"), { code: 'ER_FULL', sql: 'old value' }),
      'insert into … (ER_FULL)',
    ],
    [new Error('no key s3cr3t-id for ann@example.org with 4711'), 'no key … for … with …'],
    [new Error('duplicate key { _id: "other" }'), 'duplicate key …'],
  ] as const) {
    const safe = withoutSessions(error, args)
    t.is(safe.message, expected)
    t.notRegex(inspect(safe), /s3cr3t|ann@|old value|other/)
  }
})

test('longerTimeout names the option that keeps the timeout of the old store', t => {
  const MONTH = 2_592_000
  for (const [settings, own, maxAge, expected] of [
    [{ ttl: 86_400 }, {}, MONTH, undefined],
    [{ options: { ttl: 1_209_600 } }, { ttl: 86_400 }, undefined, undefined],
    [{}, { ttl: 600 }, MONTH, 'maxInactiveInterval: 600'],
    [{}, { ttl: 600, maxInactiveInterval: 600 }, MONTH, undefined],
    [{ ttl: 900 }, {}, MONTH, 'maxInactiveInterval: 900'],
    [{ options: { ttl: 3_600 } }, { ttl: 86_400 }, undefined, 'maxInactiveInterval: 3600'],
    [{ options: { expiration: 60_000 } }, { ttl: 86_400 }, undefined, 'maxInactiveInterval: 60'],
    [{ ttl: () => 60 }, {}, MONTH, 'maxInactiveInterval: SECONDS'],
  ] as const) {
    const text = longerTimeout(settings, { ttl: undefined, maxInactiveInterval: undefined, ...own }, maxAge)
    t.is(text && /set (\w+: \w+)/.exec(text)?.[1], expected)
  }
})

test.serial('migrate: a ttl below the cookie lifetime causes a warning at startup', async t => {
  const { step } = await siteOf(t, DELTA, DROP_IN, { ttl: 2 })
  const emitted = sinon.stub(process, 'emitWarning')
  t.teardown(() => emitted.restore())
  step(2)
  t.regex(JSON.stringify(emitted.args), /maxInactiveInterval: 2.*TRIBELINE_MIGRATION_TIMEOUT/)
})

test('convertedClassIn finds instances that would lose their type', t => {
  const id = new ObjectId()
  for (const [data, expected] of [
    [{ userId: id }, 'ObjectId'],
    [{ cart: { owners: [id] } }, 'ObjectId'],
    [{ cookie: id, at: new Date(), bytes: Buffer.of(1), count: 1n, cart: [{ n: null }] }, undefined],
  ] as const)
    t.is(convertedClassIn(data), expected)
})

test.serial('migrate: an ObjectId in the old store causes a warning', async t => {
  const { store, visit, logIn } = await siteOf(t)
  const [ann, get] = [await logIn(0), store.get.bind(store)]
  store.get = (sid, done) => get(sid, (error, data) => done(error, data && { ...Object(data), owner: new ObjectId() }))
  const emitted = sinon.stub(process, 'emitWarning')
  t.teardown(() => emitted.restore())
  t.is(await visit(ann, 1), 'ann:')
  t.regex(JSON.stringify(emitted.args), /instance of ObjectId.*TRIBELINE_MIGRATION/)
})
