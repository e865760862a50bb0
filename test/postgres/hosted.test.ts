import { setTimeout as delay } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import pg from 'pg'
import { hostedSuite, servesAll } from '../conformance/hosted-suite.js'
import { Gate } from '../helpers/gate.js'
import { jumpingRuntime } from '../helpers/jumping-runtime.js'
import { until } from '../helpers/loopback-cluster.js'
import { begin, change, look, postgresGroup, sharedServer } from './postgres-group.js'

const server = sharedServer()
const mode = 'standalone'

async function gateOf(t: ExecutionContext): Promise<Gate> {
  const gate = await Gate.to(server().port)
  t.teardown(() => gate.close())
  return gate
}

/** Runs a statement on a connection of its own, and another one after `ms`. */
async function hold(
  t: ExecutionContext,
  config: pg.ClientConfig,
  first: string,
  ms: number,
  last = 'COMMIT',
): Promise<void> {
  const client = new pg.Client({ ...server().config, ...config })
  await client.connect()
  await client.query(first)
  const ended = delay(ms)
    .then(() => client.query(last))
    .then(() => client.end())
  t.teardown(() => ended)
}

hostedSuite(async t => {
  const gate = await gateOf(t)
  const { table, member } = postgresGroup(t, server())
  const url = `postgres://postgres@127.0.0.1:${gate.port}/postgres`
  return {
    gate,
    member: (options, ms) =>
      member('a', { ...options, pool: { connectionString: ms ? `${url}?query_timeout=${ms}` : url } }),
    direct: options => member('b', options),
    pause: ms => hold(t, {}, `BEGIN; LOCK ${table}, ${table}_changes`, ms),
  }
})

for (const state of ['paused', 'full']) {
  test(`a PgBouncer that is ${state} for 3 s fails no request`, async t => {
    const { member } = postgresGroup(t, server())
    const port = await server().bouncer()
    await servesAll(t, await member('a', { mode, pool: { port } }), await member('b', { mode }), () =>
      state === 'paused'
        ? hold(t, { port, database: 'pgbouncer' }, 'PAUSE', 3_000, 'RESUME')
        : Promise.all([1, 2, 3].map(() => hold(t, { port }, 'BEGIN', 3_000))),
    )
  })
}

test('after an idle time, a request gets a new password and waits for a free connection, and the sweep resumes', async t => {
  const { table, sql, member } = postgresGroup(t, server())
  const [gate, runtime] = [await gateOf(t), jumpingRuntime()]
  let password = 'first'
  await sql("CREATE ROLE TABLE_ LOGIN PASSWORD 'first'; CREATE SCHEMA AUTHORIZATION TABLE_")
  const pool = { port: gate.port, user: table, password: async () => password }
  const a = await member('a', { mode, runtime, pool, home: { schema: table } })
  const id = await begin(a, { n: 1 })
  runtime.jump(60_000)
  await until(() => gate.connections === 0)
  password = 'second'
  await sql("ALTER ROLE TABLE_ PASSWORD 'second' CONNECTION LIMIT 0")
  await sql("INSERT INTO TABLE_.TABLE_ (id, expires_at) VALUES ('old', now())")
  await hold(t, {}, `BEGIN; ALTER ROLE ${table} CONNECTION LIMIT -1`, 1_000)
  t.is(await change(a, id, 2), 'met')
  await until(async () => (await sql('SELECT FROM TABLE_.TABLE_')).length === 1)
})

test('the hooks of the pool run in its order, before the tables are created', async t => {
  const { table, sql, member } = postgresGroup(t, server())
  await sql('CREATE ROLE TABLE_; CREATE SCHEMA AUTHORIZATION TABLE_')
  const calls = new Map<object, string[]>()
  const note = async (client: pg.ClientBase, name: string, text = 'SELECT'): Promise<void> => {
    await client.query('SELECT')
    await client.query(text)
    calls.set(client, [...(calls.get(client) ?? []), name])
  }
  const pool = new pg.Pool({
    ...server().config,
    onConnect: client => note(client, 'onConnect'),
    verify: (client, done) => void note(client, 'verify').then(() => done()),
  })
  pool
    .on('connect', client => note(client, 'connect', `SET ROLE ${table}`))
    .on('remove', client => calls.delete(client))
  const a = await member('a', { mode, home: { pool, schema: table } })
  t.deepEqual([...calls.values()].map(String), ['onConnect,connect,verify', 'onConnect,connect,verify'])
  t.deepEqual(await sql("SELECT tableowner FROM pg_tables WHERE tablename = 'TABLE_'"), [{ tableowner: table }])
  t.is(await look(a, await begin(a, { n: 1 })), 1)
  await a.leave()
  await until(() => calls.size === 0)
})

test('wrong credentials and missing rights fail the start, also if the refusal is slow', async t => {
  const { table, sql, member } = postgresGroup(t, server())
  await sql("CREATE ROLE TABLE_ LOGIN PASSWORD 'right'; CREATE SCHEMA TABLE_")
  await sql('REVOKE CONNECT ON DATABASE template1 FROM PUBLIC')
  const login = { user: table, password: 'right' }
  const refusals: [pg.PoolConfig, RegExp][] = [
    [{ user: table }, /password.*Check the user/],
    [{ user: table, password: () => delay(3_500, 'wrong') }, /password authentication failed/],
    [{ ssl: true }, /not support SSL.*Check the user/],
    [{ ...login, database: 'template1' }, /permission denied for database.*GRANT/],
    [login, /GRANT/],
    [{ ...login, onConnect: client => client.query('SET ROLE postgres') }, /permission denied to set role/],
    [{ options: '-c role=nobody' }, /role "nobody" does not exist/],
  ]
  await Promise.all(
    refusals.map(([pool, message]) =>
      t.throwsAsync(member('a', { mode, pool, home: { schema: table } }), { code: 'DATABASE_UNUSABLE', message }),
    ),
  )
})

test('writes that wait behind one to a locked row fail with it, and do not wait for a second timeout', async t => {
  const { table, member } = postgresGroup(t, server())
  const a = await member('a', { mode, pool: { query_timeout: 2_000 } })
  const id = await begin(a, { n: 1 })
  await hold(t, {}, `BEGIN; SELECT * FROM ${table} FOR UPDATE`, 3_500)
  const outcomes = await Promise.all([change(a, id, 2), delay(500).then(() => change(a, id, 3))])
  t.deepEqual(outcomes, ['SESSION_UNAVAILABLE', 'SESSION_UNAVAILABLE'])
  t.is(await look(a, id), 1)
})

test('a load in the last moment of a session extends it, although the copy is current', async t => {
  const { sql, member } = postgresGroup(t, server())
  const a = await member('a', { mode })
  const id = await begin(a, { n: 1 })
  await sql("UPDATE TABLE_ SET expires_at = now() + interval '1.9 s'")
  await a.sessions.peek?.(id)
  t.is(await look(a, id), 1)
  await until(async () => (await sql("SELECT 1 FROM TABLE_ WHERE expires_at > now() + interval '1 minute'")).length > 0)
})
