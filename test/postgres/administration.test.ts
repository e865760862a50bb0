import { readFileSync } from 'node:fs'
import path from 'node:path'
import test, { type ExecutionContext } from 'ava'
import pg from 'pg'
import type { Cluster } from '../../lib/index.js'
import { postgresSchema } from '../../lib/integrations/postgres/index.js'
import { until } from '../helpers/loopback-cluster.js'
import { takeTurns } from '../helpers/take-turns.js'
import { begin, change, look, postgresGroup, sharedServer } from './postgres-group.js'

const server = sharedServer(['wal_level = logical'])
takeTurns(3)

const FORMAT_1 = readFileSync('test/golden/postgres-1.sql', 'utf8')
const PUBLISH = 'CREATE PUBLICATION everything FOR ALL TABLES; ALTER TABLE TABLE_ REPLICA IDENTITY FULL'
const warnings: string[] = []
process.on('warning', ({ message }) => warnings.push(message))

/** An empty database. It has the name of the table, for which `TABLE_` and the default name stand in SQL. */
async function database(t: ExecutionContext) {
  const group = postgresGroup(t, server())
  const name = group.table
  await group.sql('CREATE DATABASE TABLE_')
  const connect = async (more?: pg.ClientConfig) => {
    const client = new pg.Client({ ...server().config, database: name, ...more }).on('error', () => {})
    t.teardown(() => client.end())
    await client.connect()
    return client
  }
  const admin = await connect()
  return {
    name,
    connect,
    sql: async (text: string) => (await admin.query(text.replace(/TABLE_|tribeline_sessions/g, name))).rows,
    run: (line: string) => {
      const [program = '', ...flags] = line.replace('FILE', path.join(server().folder, name)).split(' ')
      return server().run(program, '-d', name, ...flags)
    },
    member: (pool?: pg.PoolConfig, home = {}) =>
      group.member('a', { mode: 'standalone', pool: { database: name, ...pool }, home }),
  }
}

const withPath = (schemas: string): pg.PoolConfig => ({ options: `-c search_path=${schemas}` })

/** A login, a write and a logout by the name of the user. */
async function works(t: ExecutionContext, member: Cluster): Promise<void> {
  const session = member.sessions.create({ deferred: true })
  await member.users.login(session, 'bob')
  t.is(await change(member, session.id, 1), 'met')
  t.is((await member.users.listSessions('bob')).sessions.length, 1)
  await member.users.endAll('bob')
  t.is(await look(member, session.id), undefined)
}

test('dropped tables are left to a restore at first, and then created again', async t => {
  const { sql, member } = await database(t)
  const a = await member()
  await sql('DROP TABLE TABLE_, TABLE__changes')
  t.is(await look(a, 'any'), 'SESSION_UNAVAILABLE')
  t.regex(a.stats().database?.problem ?? '', /was dropped\. Restore it/)
  await until(async () => (await look(a, 'any')) === undefined)
})

test('a logout is final while a restore has not created the triggers yet', async t => {
  const { sql, member } = await database(t)
  const [a, b] = [await member(), await member()]
  const id = await begin(a, { n: 1 })
  await sql('DROP TRIGGER changed ON TABLE_')
  t.is(await look(a, id), 1)
  await b.users.end(id)
  t.is(await look(a, id), undefined)
  await sql(postgresSchema())
  await until(async () => (await look(a, id)) === undefined && a.stats().database?.isTracked === true)
})

test('new tables follow search_path, also those of a migration tool', async t => {
  const { name, sql, member } = await database(t)
  await t.throwsAsync(member(withPath('north')), { message: /search_path has no schema.*option schema/ })
  await sql(`CREATE SCHEMA north; CREATE SCHEMA "So'u""th"; SET search_path = north; ${postgresSchema()}`)
  t.deepEqual(await sql('SELECT FROM north.TABLE_'), [])
  const south = await member(withPath(`"So'u""th",public`))
  const others = [south, await member()]
  const north = await member(withPath('north'))
  const id = await begin(north, { n: 1 })
  for (const other of others) t.is(await look(other, id), undefined)
  for (const one of [north, south]) await works(t, one)
  t.false(warnings.some(text => text.includes(name)))
})

test('existing tables in public stay in use, with a warning unless the option names them', async t => {
  const { name, sql, member } = await database(t)
  await sql(`${FORMAT_1}; CREATE SCHEMA north; SET search_path = north; ${postgresSchema()}`)
  for (const home of [{}, { schema: 'public' }])
    t.is(await change(await member(withPath('north'), home), 'golden-ann', home), 'met')
  t.is(warnings.filter(text => text.includes(`"public"."${name}", although search_path`)).length, 1)
})

test('the SQL creates its schema, and the tables can be published', async t => {
  const { sql, member } = await database(t)
  await sql(`${postgresSchema({ schema: 'shop' })} SET search_path = shop; ${PUBLISH}`)
  t.deepEqual(await sql("SELECT FROM pg_attribute WHERE attgenerated <> ''"), [])
  await works(t, await member({}, { schema: 'shop' }))
})

test('format 1 serves a role that may not alter it, before and after its upgrade', async t => {
  const { name, sql, member } = await database(t)
  await sql(`${FORMAT_1}; CREATE ROLE TABLE_ LOGIN PASSWORD 'p'; GRANT ALL ON TABLE_, TABLE__changes TO TABLE_`)
  const role = { user: name, password: 'p' }
  const a = await member(role)
  await works(t, a)
  await sql(postgresSchema() + PUBLISH)
  await works(t, a)
  t.is((await a.users.listSessions('ann')).sessions.length, 1)
  await sql(FORMAT_1.replace(/^INSERT.*/ms, ''))
  await works(t, await member(role))
  await sql('REVOKE CONNECT ON DATABASE TABLE_ FROM PUBLIC')
  await t.throwsAsync(member(role), { code: 'DATABASE_UNUSABLE' })
})

test('a server upgrades format 1 only if a publication needs that', async t => {
  const { sql, member } = await database(t)
  await sql(FORMAT_1)
  const a = await member()
  await sql(PUBLISH)
  await works(t, a)
  const [{ comment, version }] = await sql(
    "SELECT obj_description('TABLE_'::regclass) AS comment, current_setting('server_version_num') AS version",
  )
  t.is(comment, `tribeline sessions, format ${version < 180_000 ? 1 : 2}`)
})

test('a server that starts during a restore waits for it', async t => {
  const { sql, connect, member } = await database(t)
  await connect({ application_name: 'pg_restore' })
  const a = await member()
  t.regex(a.stats().database?.problem ?? '', /pg_restore is running/)
  await sql(FORMAT_1)
  await until(async () => (await change(a, 'golden-ann', 1)) === 'met')
})

test('a logout during a restore adds no row that the primary key would refuse', async t => {
  const { sql, member } = await database(t)
  const a = await member()
  const session = a.sessions.find(await begin(a, { n: 1 }))
  await sql('ALTER TABLE TABLE_ DROP CONSTRAINT TABLE__pkey; DELETE FROM TABLE_')
  await t.throwsAsync(async () => session?.invalidate({ ackTimeoutMs: 200 }))
  t.deepEqual(await sql('SELECT FROM TABLE_'), [])
  await sql('ALTER TABLE TABLE_ ADD PRIMARY KEY (id)')
})

for (const [dump, restore] of [
  ['-Fc', 'pg_restore --clean --if-exists --no-owner --no-comments'],
  ['-Fc', 'pg_restore --clean --single-transaction'],
  ['-Fd -j2 -n shop', 'pg_restore --clean -j2'],
  ['--clean --if-exists --inserts', 'psql -v ON_ERROR_STOP=1 -f'],
  ['--data-only --inserts', 'psql -v ON_ERROR_STOP=1 -f'],
  ['-Fc', 'pg_restore --data-only --disable-triggers'],
] as const) {
  test(`pg_dump ${dump} and ${restore} work beside running servers`, async t => {
    const { sql, run, member } = await database(t)
    await sql('CREATE SCHEMA shop')
    const [busy, idle] = await Promise.all([member(withPath('shop,public')), member(withPath('shop,public'))])
    const id = await begin(busy, { n: 1 })
    // As from a cluster whose transaction ids are ahead.
    await sql(
      `INSERT INTO shop.TABLE__changes SELECT (txid_current() + n * n)::text::xid8, '${id}', 1 FROM generate_series(1, 99) n`,
    )
    await run(`pg_dump ${dump} -f FILE`)
    await change(busy, id, 2)
    t.is(await look(idle, id), 2)
    if ((dump + restore).includes('--data-only')) await sql('TRUNCATE shop.TABLE_')
    let isRestored = false
    const traffic = until(() => Promise.allSettled([look(busy, id), begin(busy, { n: 0 })]).then(() => isRestored))
    await Promise.all([traffic, run(`${restore} FILE`).finally(() => (isRestored = true))])
    for (const one of [busy, idle]) await until(async () => (await look(one, id)) === 1, 10_000)
    await until(async () => (await change(busy, id, 3)) === 'met')
    await until(async () => (await look(idle, id)) === 3, 10_000)
    await works(t, busy)
  })
}
