/** Private details of pg. They are here and not in test/upstream because they need a server. */
import { Socket } from 'node:net'
import test from 'ava'
import pg from 'pg'
import { type PoolParts, runHooks, timeoutsOf } from '../../lib/integrations/postgres/pool.js'
import { sharedServer } from './postgres-group.js'

const server = sharedServer()

function partsOf(config: pg.PoolConfig): PoolParts {
  return new pg.Pool(config) as unknown as PoolParts
}

test('pg: pool.Client connects with pool.options, and has processID and connection.stream', async t => {
  const pool = partsOf({ ...server().config, password: 'unused' })
  const client = new pool.Client(pool.options)
  await client.connect()
  t.teardown(async () => void (await client.end()))
  t.like(client, { password: 'unused' })
  t.deepEqual((await client.query({ text: 'SELECT pg_backend_pid() AS pid' })).rows, [{ pid: client.processID }])
  t.true(client.connection?.stream instanceof Socket)
})

test('pg: connectionParameters has the timeouts of a connection string', t => {
  const timeouts = ['query_timeout', 'statement_timeout'].map(name => {
    const pool = partsOf({ connectionString: `postgres://127.0.0.1/?${name}=7000`, connectionTimeoutMillis: 300 })
    return timeoutsOf(pool, new pool.Client(pool.options), 1)
  })
  t.deepEqual(timeouts, [
    [7000, 300],
    [8000, 300],
  ])
})

test('pg: a pool runs its hooks in the same order as runHooks', async t => {
  const calls: string[] = []
  const hooks: PoolParts['options'] = {
    onConnect: () => calls.push('onConnect'),
    verify(_client, done) {
      calls.push('verify')
      done()
    },
  }
  const pool = new pg.Pool({ ...server().config, ...(hooks as object) }).on('connect', () => calls.push('connect'))
  t.teardown(() => pool.end())
  await pool.query('SELECT 1')
  const theirs = calls.splice(0)
  const parts = pool as unknown as PoolParts
  await runHooks(parts, new parts.Client(parts.options))
  t.deepEqual(calls, theirs)
  t.is(calls.length, 3)
})
