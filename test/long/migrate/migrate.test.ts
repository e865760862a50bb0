import test from 'ava'
import sinon from 'sinon'
import { AdminService } from '../../../lib/admin/index.js'
import { migrationLines } from '../../../lib/cli/migration-lines.js'
import { TribelineStore } from '../../../lib/http/express.js'
import dropIn from '../../../lib/http/express-session.js'
import { INTEGRATIONS, migratingShop, sessionsAt } from '../../conformance/migrating-shop.js'
import { checkSideBySide, Shopper } from '../../conformance/migration-suite.js'
import { EXTERNAL, TOMCAT } from '../../conformance/set-ups.js'
import { DELTA, DROP_IN, PASS_MS, SET_UPS, siteOf } from './site.js'

const failing = (name: string) => (method: string) => method === name && Promise.reject(new Error('connection refused'))

for (const setUp of SET_UPS) {
  for (const integration of INTEGRATIONS) {
    test(`migrate: ${setUp.name}, ${integration}: adjacent steps run side by side`, async t => {
      for (const [one, other] of [
        [0, 1],
        [1, 2],
        [2, 3],
      ] as const) {
        const { group, step } = await siteOf(t, setUp, integration, { prefix: one === 1 ? 'shop:' : '' })
        await group.settled(checkSideBySide(t, step(one), step(other), () => group.sleep(50)))
      }
    })
  }

  test(`migrate: ${setUp.name}: the pass copies, refreshes and drops sessions, and leaves other applications alone`, async t => {
    const { group, store, visit, logIn, status } = await siteOf(t, setUp)
    const [idle, writer, leaver, foreign] = [
      await logIn(0, 'ida'),
      await logIn(1),
      await logIn(1),
      await logIn(3, 'fay'),
    ]
    await visit(writer, 0, '/put/tea')
    await visit(leaver.copy(), 0, '/logout')
    const sinceMs = group.web[0].sessions.wallMs()
    store.calls.length = 0
    await group.elapse(PASS_MS)
    t.deepEqual(new Set(store.calls), new Set(['ids', 'get']))
    const { lastFullPass } = (await status())!
    t.true(lastFullPass!.startedAtMs > sinceMs && lastFullPass!.includesIdle)
    t.is((await group.settled(group.web[2].users.listSessions('ida'))).sessions.length, 1)
    const pages = [await visit(idle, 2), await visit(writer, 2), await visit(leaver, 2), await visit(foreign, 3)]
    t.deepEqual(pages, ['ida:', 'ann:tea', 'nobody:', 'fay:'])
  })

  for (const number of [1, 2] as const) {
    test(`migrate: ${setUp.name}, step ${number}: forced logouts count in the old store, even on a member without it`, async t => {
      const { group, store, visit, logIn } = await siteOf(t, setUp, DROP_IN, {}, { users: { maxSessions: 2 } })
      for (const member of [group.web[number - 1]!, group.all.at(-1)!]) {
        const admin = AdminService.of(member)
        const ends: ((sid: string) => unknown)[] = [
          sid => member.users.end(sid),
          async () => t.is((await member.users.endAll('ann')).outcome, number === 1 ? 'unknown' : 'met'),
          async () => t.is((await admin.endUser('ann')).confirmed, number === 2),
          async () => admin.endSession((await admin.sessions({ principal: 'ann' })).sessions[0]!.ref),
        ]
        for (const end of ends) {
          const ann = await logIn(number)
          await group.elapse(100)
          await group.settled(end(ann.sid))
          t.is(store.rows.size, 0, String(end))
          await group.elapse(100)
          t.is(await visit(ann, number), 'nobody:')
        }
      }
      const [, ...kept] = [await logIn(number), await logIn(number), await logIn(number)]
      t.deepEqual(
        [...store.rows.keys()],
        kept.map(({ sid }) => sid),
      )
    })
  }

  for (const [path, page] of [
    ['/put/new', 'ann:new'],
    ['/logout', 'nobody:'],
  ] as const) {
    test(`migrate: ${setUp.name}: the pass does not undo ${path} on a member whose messages are late`, async t => {
      const { group, store, visit, logIn } = await siteOf(t, setUp)
      const ann = await logIn(1)
      await visit(ann, 0, '/put/old')
      // The second read is the one that the pass copies.
      let reads = 0
      const respond = await group.settled(
        new Promise<() => void>(resolve => {
          store.after = method => method === 'get' && ++reads === 2 && new Promise<void>(resolve)
        }),
      )
      group.delay(group.web[1], group.web[0], 300)
      await visit(ann.copy(), 2, path)
      respond()
      await group.elapse(1_500)
      t.deepEqual([await visit(ann, 3), await visit(ann, 0)], [page, page])
    })
  }
}

for (const integration of INTEGRATIONS) {
  for (const number of [1, 2] as const) {
    const title = `migrate: ${integration}, step ${number}`

    test(`${title}: if the old store fails, the request fails and the cluster is unchanged`, async t => {
      const { store, visit, logIn } = await siteOf(t, DELTA, integration)
      const ann = await logIn(number)
      const requests = [
        ['set', '/put/tea'],
        ['touch', '/'],
        ['destroy', '/logout'],
        ['destroy', '/careless-logout'],
        ['destroy', '/login/bob'],
      ]
      for (const [method = '', path] of [...requests, ...(number === 1 ? [['get', '/']] : [])]) {
        store.before = failing(method)
        t.deepEqual([await visit(ann, number, path), await visit(ann, 3)], ['failed', 'ann:'], `${method} ${path}`)
      }
      store.before = failing('set')
      t.is(await visit(ann, number, '/stream/tea'), 'failed')
      store.before = () => new Promise(() => {})
      t.is(await visit(ann, number), 'failed')
    })

    test(`${title}: if the cluster fails, the request fails`, async t => {
      const { group, visit, logIn } = await siteOf(t, EXTERNAL[1], integration)
      const ann = await logIn(number)
      group.isolate(group.web[number - 1]!)
      await group.elapse(500)
      t.deepEqual([await visit(ann, number), await visit(new Shopper(), number, '/put/tea')], ['failed', 'failed'])
    })

    test(`${title}: a read touches the old store, and a change is written once`, async t => {
      const { group, store, visit, logIn } = await siteOf(t, DELTA, integration, { cookie: { maxAge: 6_000 } })
      const ann = await logIn(number)
      await visit(ann, number, '/put/tea')
      for (let round = 0; round < 3; round++) {
        await group.elapse(4_000)
        t.is(await visit(ann, number), 'ann:tea')
      }
      t.is(store.calls.filter(method => method === 'set').length, 2)
      t.deepEqual([await visit(ann, number, '/careless-save/jam'), await visit(ann, 0)], ['ann:jam', 'ann:jam'])
      await visit(ann.copy(), number, '/careless-logout')
      t.deepEqual([await visit(ann, number), await visit(ann, 0)], ['nobody:', 'nobody:'])
    })

    test(`${title}: a login that maxSessions refuses does not stay in the old store`, async t => {
      const { store, visit, logIn } = await siteOf(
        t,
        DELTA,
        integration,
        {},
        { users: { maxSessions: 1, whenFull: 'refuse' } },
      )
      await logIn(number)
      for (const path of ['/enter/ann', '/login/ann']) {
        const second = new Shopper()
        await visit(second, number, '/put/tea')
        t.is(await visit(second, number, path), 'failed')
        t.is([...store.rows.values()].filter(({ json }) => json.includes('"ann"')).length, 1, path)
      }
    })
  }

  test(`migrate: ${integration}: a write that a logout overtakes is not left for a rollback`, async t => {
    const { group, store, step, visit, logIn } = await siteOf(t, DELTA, integration)
    const ann = await logIn(2)
    const held = new Promise<() => void>(resolve => {
      store.before = method => method === 'set' && new Promise<void>(resolve)
    })
    const slow = ann.copy().at(step(2), '/put/tea')
    const release = await group.settled(held)
    await visit(ann, 1, '/logout')
    release()
    await group.settled(slow)
    t.is(store.rows.size, 0)
  })

  for (const shop of [{ cookie: { maxAge: 10_000 } }, { cookie: {}, ttl: 10 }]) {
    test.serial(
      `migrate: ${integration}, ${JSON.stringify(shop)}: a copy has that lifetime, whatever the stored date says`,
      async t => {
        const { group, store, visit, logIn } = await siteOf(t, DELTA, integration, shop)
        Object.assign(store, { ids: undefined })
        // express-session reads the host's clock.
        const now = sinon.stub(Date, 'now').callsFake(() => Math.floor(group.web[0].sessions.wallMs()))
        t.teardown(() => now.restore())
        const ann = await logIn(0)
        const row = store.rows.get(ann.sid)!
        Object.assign(row, { json: row.json.replace(/"expires":"\d+/, '"expires":"1999'), untilMs: Infinity })
        t.is(await visit(ann, 1), 'ann:')
        row.untilMs = Infinity
        await group.elapse(9_000)
        t.truthy(group.web[1].sessions.find(ann.sid))
        await group.elapse(5_000)
        t.is(group.web[1].sessions.find(ann.sid), undefined, 'the pass has not extended it')
        t.is(await visit(ann, 1), 'ann:', 'its expiry is no logout')
      },
    )
  }
}

test('migrate: changeId moves the session in the old store', async t => {
  const { store, visit, logIn } = await siteOf(t)
  const ann = await logIn(1)
  const { sid } = ann
  t.deepEqual([await visit(ann, 1, '/change-id'), await visit(ann, 0)], ['ann:', 'ann:'])
  t.deepEqual([store.rows.has(sid), store.rows.size], [false, 1])
})

test('migrate: maxLifetime ends the session in the old store', async t => {
  const { group, visit, logIn } = await siteOf(t, DELTA, DROP_IN, { maxLifetime: 5 })
  const ann = await logIn(1)
  await group.elapse(10_000)
  t.deepEqual([await visit(ann, 1), await visit(ann, 0)], ['nobody:', 'nobody:'])
})

test('migrate: endAll rejects while the old store fails, and spares its exception when it is repeated', async t => {
  const { group, store, logIn } = await siteOf(t)
  const [{ sid }] = [await logIn(2), await logIn(2)]
  await group.elapse(100)
  const { sessions, users } = group.web[2]
  const endOthers = () => group.settled(users.endAll('ann', { except: sessions.find(sid)! }))
  store.before = failing('destroy')
  await t.throwsAsync(endOthers, { code: 'SESSION_UNAVAILABLE', message: /connection refused/ })
  store.before = undefined
  t.like(await endOthers(), { outcome: 'met' })
  t.deepEqual([...store.rows.keys()], [sid])
})

test('migrate: a session above maxSessions is deleted when the old store is back', async t => {
  const { group, store, visit, logIn } = await siteOf(t, DELTA, DROP_IN, {}, { users: { maxSessions: 1 } })
  const first = await logIn(1)
  store.before = failing('destroy')
  t.deepEqual([await visit(new Shopper(), 1, '/enter/ann'), await visit(first, 1)], ['failed', 'nobody:'])
  store.before = undefined
  await group.elapse(1_500)
  t.false(store.rows.has(first.sid))
})

test('migrate: two members that copy a session at once leave one copy', async t => {
  const { group, store, step, logIn } = await siteOf(t)
  const ann = await logIn(0)
  const servers = [step(1), migratingShop(sessionsAt(1, DROP_IN, store, group.web[1]))]
  t.deepEqual(await group.settled(Promise.all(servers.map(server => ann.at(server)))), ['ann:', 'ann:'])
  await group.elapse(100)
  t.deepEqual(
    group.web.map(({ users }) => users.count('ann')),
    [1, 1, 1],
  )
})

test('migrate: the pass is rate-limited, skips bad sessions, and status reports it', async t => {
  const { group, store, step } = await siteOf(t)
  const cookie = { originalMaxAge: 600_000 }
  const good = Array.from({ length: 500 }, (_, n) => JSON.stringify({ cookie, n }))
  for (const [n, json] of [...good, '{"cut', JSON.stringify({ cookie, large: 'x'.repeat(2_000_000) })].entries())
    store.rows.set(`id${n}`, { json, untilMs: Infinity })
  const report = () => group.settled(AdminService.of(group.web[2]).report())
  store.before = failing('ids')
  step(1)
  await group.elapse(1_500)
  const failed = await report()
  t.deepEqual(migrationLines(failed), ['Migration on a: step 1, no full pass yet'])
  t.true(
    failed.problems.includes('a has a problem with its migration: ids has failed in the old store: connection refused'),
  )
  store.before = undefined
  const { sessions } = group.web[1]
  for (let second = 0; second < PASS_MS / 1_000; second++) {
    const { size } = sessions
    await group.elapse(1_000)
    t.true(sessions.size - size <= 255)
  }
  t.is(sessions.size, 500)
  const well = await report()
  t.notRegex(well.problems.join(), /migration/)
  t.regex(
    migrationLines(well).join(),
    /last full pass started at \d{4}-.*could not copy 2 sessions\. The list .* is unconfirmed/,
  )
})

test('migrate: the pass lists sessions with all, unless they have no ids', async t => {
  for (const [all, includesIdle] of [
    [{ one: {} }, true],
    [[{ id: 'one' }], true],
    [[{}], false],
  ] as const) {
    const { group, store, step, status } = await siteOf(t)
    store.rows.set('one', { json: '{"cookie":{}}', untilMs: Infinity })
    Object.assign(store, { ids: undefined, all: (done: (error: null, all: object) => void) => done(null, all) })
    step(1)
    await group.elapse(3_000)
    t.like(await status(), { lastFullPass: { includesIdle } })
    t.is(group.web[1].sessions.size, Number(includesIdle))
  }
})

test('migrate: wrong options name the remedy', async t => {
  const { group, store, visit, logIn, status } = await siteOf(t, DELTA, 'TribelineStore', { cookie: {} })
  const migrate = { store, read: 'store' } as const
  const options = { cluster: group.web[2], secret: 'secret', ttl: 60, migrate }
  for (const [wrong, message] of [
    [{ migrate: store }, /migrate.store must be/],
    [{ migrate: { ...migrate, store: { get() {}, set() {}, destroy() {}, sendCommand() {} } } }, /new RedisStore/],
    [{ migrate: { store } }, /migrate.read must be 'store'/],
    [{ migrate: { ...migrate, rate: 1 } }, /migrate.rate/],
    [{ cluster: (await TOMCAT.start(t)).web[0] }, /tomcat/i],
  ] as const) {
    const { secret, ...ofStore } = { ...options, ...(wrong as object) }
    t.throws(() => dropIn({ secret, ...ofStore }), { message })
    t.throws(() => new TribelineStore(ofStore), { message })
  }
  t.throws(() => dropIn({ ...options, ttl: undefined }), { message: /ttl must be set with migrate/ })
  t.throws(() => dropIn({ ...options, secret: undefined }), { message: /secret must be set with migrate/ })
  t.throws(() => dropIn({ ...options, signOn: true }), { message: /signOn/ })
  // A store learns only from the sessions that their cookies have no maxAge.
  t.deepEqual([await visit(await logIn(0), 1), await visit(new Shopper(), 1, '/put/tea')], ['failed', 'failed'])
  await group.elapse(3_000)
  t.regex((await status())?.problem ?? '', /ttl must be set with migrate/)
})
