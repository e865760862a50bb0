import { readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import connectPgSimple from 'connect-pg-simple'
import session from 'express-session'
import * as fc from 'fast-check'
import pg from 'pg'
import { AdminService } from '../../lib/admin/index.js'
import { connectPgSimpleLayout, postgresHome, postgresSchema } from '../../lib/integrations/postgres/index.js'
import { tablesOf } from '../../lib/integrations/postgres/schema.js'
import { statementsOf } from '../../lib/integrations/postgres/statements.js'
import { Browser } from '../conformance/adapter-suite.js'
import { adapters } from '../conformance/adapters.js'
import { SHOP_OPTIONS, SUCCESSORS, shop } from '../conformance/former-shop.js'
import { signOnWithoutGroup } from '../conformance/separate-servers.js'
import { visitTwoServers } from '../conformance/two-servers.js'
import { blocksOf } from '../examples/manual-blocks.js'
import { anyText } from '../helpers/any-text.js'
import { Gate } from '../helpers/gate.js'
import { until } from '../helpers/loopback-cluster.js'
import { readAfterExit } from '../helpers/run-script.js'
import { takeTurns } from '../helpers/take-turns.js'
import { begin, change, look, open, postgresGroup, sharedServer } from './postgres-group.js'

const server = sharedServer()
takeTurns(3)

/** The manual promises that a change by plain SQL takes effect within this time. */
const PROMISED_MS = 102
const UNAVAILABLE = 'SESSION_UNAVAILABLE'

/** A transaction of the application, which stays open. */
async function transaction(t: ExecutionContext, text: string): Promise<pg.Client> {
  const client = new pg.Client(server().config).on('error', () => {})
  t.teardown(() => client.end())
  await client.connect()
  await client.query(`BEGIN; ${text}`)
  return client
}

/** What another member runs for a logout. */
async function logOut(client: pg.Client, table: string, id: string): Promise<void> {
  await client.query(statementsOf(tablesOf({ schema: 'public', table })).end, [
    JSON.stringify([{ id, more: 'logout' }]),
    [id],
  ])
}

test('all frameworks serve the sessions, with and without tracking', async t => {
  const { member } = postgresGroup(t, server())
  const both = await Promise.all([member('near'), member('far', { home: { tracking: false } })])
  await until(() => both.every(({ members }) => members.length === 1))
  for (const adapter of adapters) await visitTwoServers(t, adapter, both)
})

test('reads come from the cache, also after own writes', async t => {
  const gate = await Gate.to(server().port)
  t.teardown(() => gate.close())
  const a = await postgresGroup(t, server()).member('a', { pool: { port: gate.port } })
  const id = await begin(a, { n: 0, large: 'x'.repeat(100_000) })
  const before = gate.bytes[1]
  for (let n = 1; n <= 20; n++, await delay(20)) t.deepEqual([await change(a, id, n), await look(a, id)], ['met', n])
  t.true(gate.bytes[1] - before < 50_000)
  const sent = gate.bytes[0]
  for (let n = 0; n < 1_000; n++) await open(a, id)
  t.true(gate.bytes[0] - sent < 10_000)
})

for (const isolation of ['read\\ committed', 'serializable']) {
  test(`parallel changes on two members merge, with ${isolation}`, async t => {
    const { member } = postgresGroup(t, server())
    const more = {
      pool: { options: `-c default_transaction_isolation=${isolation}` },
      sessions: { ackTimeoutMs: 10_000 },
    }
    const [a, b] = await Promise.all([member('a', more), member('b', more)])
    const ids = await Promise.all(Array.from({ length: 8 }, () => begin(a, { n: 0 })))
    const names = Array.from({ length: 96 }, (_, n) => `item${n}`)
    const writes = ids.flatMap(id => names.map((name, n) => delay(n).then(() => change(n % 2 ? a : b, id, n, name))))
    t.deepEqual([...new Set(await Promise.all(writes))], ['met'])
    await delay(PROMISED_MS)
    for (const id of ids) for (const one of [a, b]) t.is((await open(one, id))?.names().length, 97)
  })
}

test('a confirmed logout is final on another member at once', async t => {
  const { member } = postgresGroup(t, server())
  const [a, b] = await Promise.all([member('a'), member('b')])
  for (let round = 0; round < 10; round++) {
    const id = await begin(a, { n: round })
    const session = await open(a, id)
    t.is(await look(b, id), round)
    let isOut = false
    const reader = (async () => {
      while (!isOut) await Promise.all([look(b, id), delay(1)])
    })()
    await (round % 2 ? session?.invalidate() : a.users.end(id))
    isOut = true
    t.is(await look(b, id), undefined)
    await reader
  }
})

for (const [what, text, expected] of [
  ['DELETE', 'DELETE FROM TABLE_', undefined],
  ['TRUNCATE', 'TRUNCATE TABLE_', undefined],
  ['an earlier expiry', 'UPDATE TABLE_ SET expires_at = now()', undefined],
  ['a new value', `UPDATE TABLE_ SET attributes = attributes || '{"n": "7"}'`, 7],
  ['a value that is no string', `UPDATE TABLE_ SET attributes = attributes || '{"n": 8}'`, 8],
] as const) {
  test(`${what} by plain SQL takes effect in the promised time, also if it commits late`, async t => {
    const { table, member } = postgresGroup(t, server())
    const a = await member('a', { codec: 'json' })
    const id = await begin(a, { n: 1 })
    const late = await transaction(t, what === 'TRUNCATE' ? '' : text.replace('TABLE_', table))
    await begin(a, { n: 2 })
    await delay(PROMISED_MS)
    t.is(await look(a, id), 1)
    await late.query(`${what === 'TRUNCATE' ? text.replace('TABLE_', table) : ''}; COMMIT`)
    await delay(PROMISED_MS)
    t.is(await look(a, id), expected)
  })
}

test("the manual's SQL reads a session, and logs a user out", async t => {
  const { sql, member } = postgresGroup(t, server())
  const a = await member('a', { codec: 'json' })
  const session = a.sessions.create({ deferred: true }).set('cart', { z: 1, a: ['tea'] })
  const b = await member('b', { codec: 'json' })
  await until(() => b.members.length === 1)
  await a.users.login(session, 'ann')
  const { code = '' } = blocksOf('lib/docs', 'backends/postgres.md').find(({ language }) => language === 'sql') ?? {}
  const [read = '', logOut = ''] = code.replaceAll('tribeline_sessions', 'TABLE_').split(';')
  t.deepEqual(await sql(read, [session.id]), [{ principal: 'ann', cart: { z: 1, a: ['tea'] } }])
  await sql(logOut)
  await b.sessions.load?.(session.id, [session.writeToken!])
  t.is(b.sessions.find(session.id), undefined)
  await delay(PROMISED_MS)
  t.is(await open(a, session.id), undefined)
})

test('any name, value and principal comes back whole', async t => {
  const { member } = postgresGroup(t, server())
  const [a, b] = await Promise.all([member('a'), member('b')])
  const odd = [
    'a\u0000b',
    '\u00010000',
    '["AGE="]',
    '__proto__',
    '~principal',
    "'); --",
    '\\u0000',
    '\u{10FFFF}',
    '{a,"b"}',
  ]
  const text = fc.oneof(fc.constantFrom(...odd), anyText({ maxLength: 20 })).map(one => `${Buffer.from(one)}.`)
  const value = fc.oneof(
    text,
    fc.uint8Array().map(bytes => Buffer.from(bytes)),
    fc.integer(),
  )
  await fc.assert(
    fc.property(text, value, fc.oneof(text, fc.constantFrom(...odd)), async (name, given, principal) => {
      const session = a.sessions.create({ deferred: true }).set(`x${name}`, given)
      await a.users.login(session, principal)
      const found = await open(b, session.id)
      t.deepEqual([found?.get(`x${name}`), found?.principal], [given, principal])
      t.true((await b.users.listSessions(principal)).sessions.some(({ id }) => id === session.id))
      t.true(JSON.stringify(await b.users.listPrincipals({ limit: 1_000 })).includes(JSON.stringify(principal)))
    }),
    { numRuns: 60 },
  )
  for (const id of odd) t.is(await look(b, await begin(a, { n: id }, `${id}id`)), id)
  t.deepEqual([...(await b.sessions.scan('a\u0000'))], ['a\u0000bid'])
})

test('a session has any lifetime, and a change of it counts', async t => {
  const { sql, member } = postgresGroup(t, server())
  const a = await member('a')
  const id = await begin(a, { n: 1 })
  const left =
    'SELECT CASE WHEN isfinite(expires_at) THEN extract(epoch FROM expires_at - now())::float8 END AS s FROM TABLE_'
  for (const seconds of [3_153_600_000, 0, 100]) {
    const session = (await open(a, id))!
    session.maxInactiveInterval = seconds
    await a.sessions.commit(session)
    const [{ s } = {}] = await sql(left)
    t.true(seconds === 0 ? s === null : Math.abs(Number(s) - 1.1 * seconds) < 5, `${seconds}: ${s}`)
  }
})

test('reads keep a session alive with few writes, and the sweep deletes what has expired', async t => {
  const { sql, member } = postgresGroup(t, server())
  const a = await member('a', { sessions: { maxInactiveInterval: 3 } })
  const [read, idle] = await Promise.all([begin(a, { n: 1 }), begin(a, { n: 2 })])
  await sql('INSERT INTO TABLE_ (id, expires_at) SELECT n, now() FROM generate_series(1, 2500) n')
  const expiries = new Set<string>()
  const endMs = performance.now() + 5_500
  for (; performance.now() < endMs; await delay(50)) {
    ;(await open(a, read))?.touch()
    expiries.add(JSON.stringify(await sql('SELECT expires_at FROM TABLE_ WHERE id = $1', [read])))
  }
  t.deepEqual([await look(a, read), await look(a, idle)], [1, undefined])
  t.true(expiries.size <= 20, String(expiries.size))
  await until(async () => (await sql('SELECT FROM TABLE_')).length <= 1)
  t.deepEqual(await sql("SELECT FROM TABLE__changes WHERE xid > '0'"), [], 'neither renewals nor sweeps are logged')
})

test('a bad row fails only its own request, and the error names no session', async t => {
  const { sql, member } = postgresGroup(t, server())
  const a = await member('a')
  const ids = await Promise.all(Array.from({ length: 9 }, () => begin(a, { n: 0 })))
  await sql(`UPDATE TABLE_ SET attributes = attributes || jsonb_build_object('~endsAt', id) WHERE id = $1`, [ids[4]])
  const outcomes = await Promise.all(ids.map(id => change(a, id, 1)))
  t.deepEqual(
    outcomes,
    ids.map((_, at) => (at === 4 ? UNAVAILABLE : 'met')),
  )
  t.regex(a.stats().database?.problem ?? '', /^it has refused a session with the error code 22P02\. See its log$/)
})

test('a row that the application locks holds up only its own requests', async t => {
  const { table, member } = postgresGroup(t, server())
  const a = await member('a', { sessions: { ackTimeoutMs: 1_000 } })
  const [locked, leaving, free] = [await begin(a, { n: 0 }), await begin(a, { n: 0 }), await begin(a, { n: 0 })]
  const other = await transaction(t, `UPDATE ${table} SET writers = writers WHERE id <> '${free}'`)
  const logout = (await open(a, leaving))?.invalidate()
  const outcomes = [change(a, locked, 1), logout?.catch(error => error.code), change(a, free, 1)]
  t.deepEqual(await Promise.all(outcomes), [UNAVAILABLE, UNAVAILABLE, 'met'])
  await other.query('COMMIT')
  await until(() => a.stats().database?.pending === 0)
  t.is(await look(a, leaving), undefined)
})

test('a lock on the table does not pile up connections', async t => {
  const { table, sql, member } = postgresGroup(t, server())
  const a = await member('a', { pool: { application_name: table, query_timeout: 2_000 }, home: { tracking: false } })
  const id = await begin(a, { n: 0 })
  const other = await transaction(t, `LOCK ${table}`)
  const connections = "SELECT FROM pg_stat_activity WHERE application_name = 'TABLE_'"
  for (let round = 0; round < 3; round++) {
    t.is(await look(a, id), UNAVAILABLE)
    await until(async () => (await sql(`${connections} AND state = 'idle'`)).length === 2)
    t.regex(a.stats().database?.problem ?? '', /look for a lock/)
  }
  await until(async () => (await sql(connections)).length === 2)
  await other.query('COMMIT')
  await until(async () => (await look(a, id)) === 0)
})

test('a new id replaces the old one on all members, and a late write follows it', async t => {
  const { member } = postgresGroup(t, server())
  const [a, b] = await Promise.all([member('a'), member('b')])
  const old = await begin(a, { n: 1 })
  const [mine, late] = [(await open(a, old))!, (await open(b, old))!]
  await a.users.login(mine, 'ann')
  t.not(mine.id, old)
  await b.sessions.commit(late.set('late', true))
  await delay(PROMISED_MS)
  for (const one of [a, b]) t.deepEqual([await look(one, old), await look(one, mine.id, 'late')], [undefined, true])
  t.like(await AdminService.of(b).report(), { problems: [] })
})

test('a copy that learns its new id while that id is loaded shows the current session', async t => {
  const { member } = postgresGroup(t, server())
  const [a, b] = await Promise.all([member('a'), member('b', { mode: 'standalone', home: { tracking: false } })])
  const old = await begin(b, { n: 1 })
  const session = (await open(a, old))!.set('n', 2)
  await a.users.login(session, 'ann')
  t.deepEqual(await Promise.all([look(b, old), look(b, session.id)]), [undefined, 2])
})

test('a logout of a new id counts, also if it arrives before that id', async t => {
  const { table, sql, member } = postgresGroup(t, server())
  const a = await member('a', { sessions: { ackTimeoutMs: 10_000 } })
  const session = (await open(a, await begin(a, { n: 1 })))!
  const other = await transaction(t, `SELECT FROM ${table} FOR UPDATE`)
  const login = a.users.login(session, 'ann')
  await logOut(other, table, session.id)
  await other.query('COMMIT')
  await login
  t.deepEqual(await sql('SELECT ended FROM TABLE_'), [{ ended: 'logout' }, { ended: 'logout' }])
  t.is(a.stats().database?.problem, undefined)
})

test('a logout of a new id counts, even if it is committed while the login runs', async t => {
  const { table, sql, member } = postgresGroup(t, server())
  const a = await member('a', { sessions: { ackTimeoutMs: 10_000 } })
  const session = (await open(a, await begin(a, { n: 1 })))!
  const [lock, logout] = [await transaction(t, `SELECT FROM ${table} FOR UPDATE`), await transaction(t, '')]
  const login = a.users.login(session, 'ann')
  await logOut(logout, table, session.id)
  await lock.query('COMMIT')
  const blocked = 'SELECT FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY(pg_blocking_pids(pid))'
  await until(async () => (await logout.query(blocked)).rowCount === 1)
  await logout.query('COMMIT')
  await login
  t.deepEqual(await sql('SELECT ended FROM TABLE_'), [{ ended: 'logout' }, { ended: 'logout' }])
})

test('a login that is stored after its timeout is rolled back to the old id', async t => {
  const { table, sql, member } = postgresGroup(t, server())
  const a = await member('a')
  const id = await begin(a, { n: 1 })
  const session = (await open(a, id))!
  const other = await transaction(t, `SELECT FROM ${table} FOR UPDATE`)
  await t.throwsAsync(async () => a.users.login(session, 'ann', { ackTimeoutMs: 50 }), { code: UNAVAILABLE })
  await other.query('COMMIT')
  await until(
    async () =>
      a.stats().database?.problem !== undefined ||
      (await sql('SELECT FROM TABLE_ WHERE moved_to = $1', [id])).length > 0,
  )
  t.is(a.stats().database?.problem, undefined)
  t.deepEqual(await sql('SELECT id, principal FROM TABLE_ WHERE ended IS NULL'), [{ id, principal: null }])
})

test('a sign-on does not undo a logout on a server outside of the group', async t => {
  await signOnWithoutGroup(t, postgresGroup(t, server()).member)
})

for (const [name, successor] of Object.entries(SUCCESSORS)) {
  test(`${name}: sessions of connect-pg-simple go on, and their logout is final`, async t => {
    const { table, sql, member } = postgresGroup(t, server())
    const config = { options: '-c TimeZone=Pacific/Honolulu' }
    const pool = new pg.Pool({ ...server().config, ...config })
    t.teardown(() => pool.end())
    const tableName = `Old_${table}`
    await sql(`CREATE TABLE "${tableName}" (sid varchar PRIMARY KEY, sess json NOT NULL, expire timestamp(6) NOT NULL)`)
    const store = new (connectPgSimple(session))({ pool, tableName, pruneSessionInterval: false })
    const before = await shop(t, session({ ...SHOP_OPTIONS, store }))
    const more = { pool: config, home: { reads: connectPgSimpleLayout({ tableName }) } }
    const members = await Promise.all([member('a', more), member('b', more)])
    const ports = await Promise.all(members.map(one => shop(t, successor(one))))
    const [here = 0, there = 0] = ports
    const browsers = Array.from({ length: 20 }, () => new Browser(before))
    const text = async (browser: Browser, port: number, path: string) => (await browser.at(port, path)).text
    for (const browser of browsers) await text(browser, before, '/put/pear')
    // As after a long time of reads, which renew only the row.
    await sql(`UPDATE "${tableName}" SET sess = jsonb_set(sess::jsonb, '{cookie,expires}', '"2001-01-01T00:00:00Z"')`)
    await sql(
      `INSERT INTO "${tableName}" SELECT 'idle', sess, now() AT TIME ZONE 'Pacific/Honolulu' + '30 s' FROM "${tableName}" LIMIT 1`,
    )
    t.is(Math.ceil(Number((await open(members[0], 'idle'))?.maxInactiveInterval) / 10) * 10, 30)
    const [leaving, unseen, ...others] = browsers as [Browser, Browser]
    for (const browser of others) {
      const both = await Promise.all(ports.map(port => text(browser, port, '/')))
      t.regex(both.join(), /^pear \d{5},pear \d{5}$/, 'also if two servers take it over at once')
      t.is(await text(browser, there, '/put/fig'), 'pear,fig')
    }
    const [known, large] = [new Browser(before), new Browser(before)]
    for (const [browser, more] of [
      [known, { passport: { user: 'ann' } }],
      [large, { ['x'.repeat(300)]: 1 }],
    ] as const) {
      await text(browser, before, '/put/plum')
      await sql(`UPDATE "${tableName}" SET sess = sess::jsonb || $1 WHERE sess::text LIKE '%plum%'`, [more])
      t.regex(await text(browser, here, '/'), browser === known ? /^plum/ : /^undefined/)
      await until(() => members[0].stats().database?.pending === 0)
    }
    t.is((await members[1].users.listSessions('ann')).sessions.length, 1, 'a read gives the session its principal')
    const cookies = [...leaving.cookies]
    await text(leaving, here, '/logout')
    for (const port of [before, ...ports]) t.regex(await text(new Browser(port, cookies), port, '/'), /^undefined/)
    await sql(`UPDATE "${tableName}" SET expire = expire - interval '2 minutes'`)
    t.regex(await text(unseen, here, '/'), /^undefined/)

    await sql(`DROP TABLE "${tableName}"`)
    t.regex(await text(new Browser(here, cookies), here, '/'), /^undefined/)
    await until(async () => (await look(members[0], 'unknown')) === undefined)
    await t.throwsAsync(member('c', more), { message: /option reads is missing\. Correct its name/ })
  })
}

test('a role without the right to create tables is told what to run, step by step', async t => {
  const { table, sql, member } = postgresGroup(t, server())
  await sql("CREATE ROLE TABLE_ LOGIN PASSWORD 'hunter2'; CREATE SCHEMA TABLE_; GRANT USAGE ON SCHEMA TABLE_ TO TABLE_")
  const start = (password = 'hunter2') => member('a', { pool: { user: table, password }, home: { schema: table } })
  const refusal = async (password?: string) => (await t.throwsAsync(start(password))).message
  t.regex(await refusal('hunter3'), /^(?!.*hunter).*password authentication failed.*Check the user/)
  t.regex(
    await refusal(),
    new RegExp(`permission denied.*"npx --no tribeline schema --schema ${table} --table ${table}"`),
  )
  await sql(postgresSchema({ schema: table, table }))
  await sql(/Run: (.*)/.exec(await refusal())?.[1] ?? '')
  for (const denial of [
    'REVOKE USAGE ON SCHEMA TABLE_ FROM TABLE_',
    'ALTER TABLE TABLE_.TABLE_ ENABLE ROW LEVEL SECURITY',
  ]) {
    await sql(denial)
    await sql(/Run: (.*)/.exec(await refusal())?.[1] ?? '')
  }
  await sql('ALTER TABLE TABLE_.TABLE_ DISABLE TRIGGER deleted')
  t.regex(await refusal(), /a trigger .* is missing or disabled/)
  await sql(postgresSchema({ schema: table, table }))
  const a = await start()
  t.is(await change(a, await begin(a, { n: 0 }), 1), 'met')
  t.deepEqual(a.stats().database, { product: 'PostgreSQL', problem: undefined, pending: 0, isTracked: true })
})

test('a table that is dropped is created again', async t => {
  const { sql, member } = postgresGroup(t, server())
  const a = await member('a')
  await sql('DROP TABLE TABLE_')
  await until(async () => (await change(a, await begin(a, { n: 0 }).catch(() => 'none'), 1)) === 'met')
  t.is((await sql('SELECT FROM TABLE_')).length, 1)
})

test('members that start together create a schema and its tables once', async t => {
  const { table, member } = postgresGroup(t, server())
  const all = await Promise.all([...'abcdef'].map(name => member(name, { home: { schema: `S-${table}` } })))
  const id = await begin(all[0]!, { n: 1 })
  for (const one of all) t.is(await look(one, id), 1)
})

test('wrong options and databases are refused at the start', async t => {
  const { table, sql, member } = postgresGroup(t, server())
  const pool = new pg.Pool()
  for (const given of ['postgres://ann:hunter2@db', new pg.Client({ password: 'hunter2' }), undefined])
    t.throws(() => postgresHome({ pool: given as never }), { message: /^(?!.*hunter).*pool must be a Pool/s })
  t.throws(() => postgresHome({ pool, table: 'a"b' }), { message: /table must be 1 to 48 letters/ })
  t.throws(() => postgresHome({ pool, tableName: 'a' } as never), { message: /tableName/ })
  await t.throwsAsync(member('a', { sessions: { copies: 2 } }), { message: /copies must be at most 1/ })
  await t.throwsAsync(member('a', { pool: { database: 'none' } }), { message: /does not exist\. Check the user/ })
  const bounced = { port: await server().bouncer(), options: '-c role=postgres' }
  await t.throwsAsync(member('a', { pool: bounced }), { message: /startup parameter.*ALTER ROLE/ })
  await sql("CREATE DATABASE TABLE_ ENCODING 'LATIN1' TEMPLATE template0")
  await t.throwsAsync(member('a', { pool: { database: table } }), { message: /LATIN1\. Use a database/ })
  await sql('CREATE TABLE TABLE_ (sid text)')
  await t.throwsAsync(member('a'), { message: /may not be ours/ })
})

test('the stored sample of format 1 opens', async t => {
  const { table, sql, member } = postgresGroup(t, server())
  await sql(readFileSync('test/golden/postgres-1.sql', 'utf8').replaceAll('tribeline_sessions', table))
  const a = await member('a')
  const found = await open(a, 'golden-ann')
  t.deepEqual(
    [found?.principal, found?.get('cart'), found?.get('~odd\u0000name'), found?.maxInactiveInterval],
    ['ann', { tea: 2, at: new Date(0) }, 'text', 3_153_600_000],
  )
  t.is(await change(a, 'golden-ann', 1), 'met')
  t.is((await a.users.listSessions('ann')).sessions.length, 1)
})

test('a plan that was made for an empty table does not read all sessions later', async t => {
  const { table, member } = postgresGroup(t, server())
  await member('a')
  const client = await transaction(
    t,
    `ANALYZE ${table}; SET plan_cache_mode = force_generic_plan; SET enable_seqscan = off`,
  )
  const statements = statementsOf(tablesOf({ schema: 'public', table }))
  for (const name of ['read', 'update', 'rename', 'renew', 'end', 'scan', 'sessionsOf', 'principals'] as const) {
    const values = [...new Set(statements[name].match(/\$\d/g))].map(() => 'NULL')
    await client.query(`PREPARE "${name}" AS ${statements[name]}`)
    const plan = JSON.stringify((await client.query(`EXPLAIN EXECUTE "${name}"(${values})`)).rows)
    t.regex(plan, /Index Cond/, name)
    t.notRegex(plan, /_expires_at|Seq Scan/, name)
  }
  await client.query('ROLLBACK')
})

for (const mode of ['standalone', 'client']) {
  test(`a ${mode} process finishes its writes, and exits by itself`, async t => {
    const setUp = `import pg from 'pg'
      import { postgresHome } from 'tribeline/postgres'
      const sessions = { home: postgresHome({ pool: new pg.Pool(${JSON.stringify(server().config)}), table: '${mode}' }) }`
    t.is(await readAfterExit(setUp, mode), 'tea')
  })
}
