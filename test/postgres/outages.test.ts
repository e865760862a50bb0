import { readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import { PostgresProcess } from '../../bench/harness/postgres-process.js'
import { certificate } from '../../bench/harness/redis-process.js'
import { AdminService } from '../../lib/admin/index.js'
import type { Cluster } from '../../lib/index.js'
import { Gate } from '../helpers/gate.js'
import { until } from '../helpers/loopback-cluster.js'
import { takeTurns } from '../helpers/take-turns.js'
import { begin, change, FAST, look, postgresGroup } from './postgres-group.js'

const UNAVAILABLE = 'SESSION_UNAVAILABLE'
takeTurns(2)

async function started(t: ExecutionContext, options: Parameters<typeof PostgresProcess.start>[0] = {}) {
  const server = await PostgresProcess.start({ ...options, settings: FAST })
  t.teardown(() => server.stop())
  const gate = await Gate.to(server.port)
  t.teardown(() => gate.close())
  return { server, gate, ...postgresGroup(t, server) }
}

function problemOf(member: Cluster): string {
  return member.stats().database?.problem ?? ''
}

test('in a crash all requests get 503, the administrator sees it, and no session is lost', async t => {
  const { server, sql, member } = await started(t)
  const a = await member('a')
  const bounced = await member('b', { pool: { port: await server.bouncer() } })
  const [kept, deleted] = [await begin(a, { n: 1 }), await begin(a, { n: 2 })]
  t.deepEqual([await look(bounced, kept), await look(bounced, deleted)], [1, 2])
  // The crash empties the log, and the connections of `bounced` to PgBouncer stay.
  await sql('DELETE FROM TABLE_ WHERE id = $1', [deleted])
  await server.crash()
  await delay(102)
  t.deepEqual([await look(a, kept), await change(a, kept, 3)], [UNAVAILABLE, UNAVAILABLE])
  await t.throwsAsync(begin(a, { n: 1 }), { code: UNAVAILABLE })
  const { problems } = await AdminService.of(a).report()
  t.regex(problems.join('\n'), /a has a problem with PostgreSQL: .*Check that PostgreSQL runs/)
  const late = await member('late')
  await server.restart()
  for (const one of [bounced, a, late]) {
    await until(async () => (await look(one, kept)) === 1)
    t.is(await look(one, deleted), undefined)
    await until(() => one.stats().database?.isTracked === true)
  }
  t.is(await change(late, kept, 4), 'met')
})

test('connections that are closed fail no request, and silent ones are replaced', async t => {
  const { gate, sql, member } = await started(t)
  const a = await member('a', { pool: { port: gate.port, query_timeout: 2_000 } })
  const id = await begin(a, { n: 1 })
  const closing = sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query LIKE '/* tribeline%'")
  for (let n = 0; n < 30; n++, await delay(2)) t.is(await change(a, id, n), 'met')
  t.is((await closing).length, 2)
  gate.swallow()
  await delay(102)
  t.is(await look(a, id), UNAVAILABLE)
  await until(async () => (await change(a, id, 'later')) === 'met', 10_000)
  await until(() => gate.connections === 2)
})

test('a standby is refused until it is promoted, and what it lacks is not shown', async t => {
  const { server, gate, member } = await started(t)
  const a = await member('a', { pool: { port: gate.port } })
  const b = await member('b', { pool: { port: gate.port }, home: { tracking: false } })
  const id = await begin(a, { n: 1 })
  const standby = await PostgresProcess.start({ primary: server, settings: FAST })
  t.teardown(() => standby.stop())
  await standby.crash()
  t.deepEqual([await change(a, id, 'lost'), await look(b, id)], ['met', 'lost'])
  await server.crash()
  await standby.restart()
  gate.target = standby.port
  await until(() => [a, b].every(one => /must lead to the primary/.test(problemOf(one))))
  t.deepEqual([await look(a, id), await look(b, id)], [UNAVAILABLE, UNAVAILABLE])
  await standby.sql('SELECT pg_promote()')
  await until(async () => (await look(a, id)) === 1)
  // The connection for writes comes back on its own timer.
  await until(() => !/must lead to the primary/.test(problemOf(a)))
  t.is(await change(a, id, 2), 'met')
  await until(async () => (await look(b, id)) !== UNAVAILABLE)
  t.is(await look(b, id), 2)
})

test('on a full disk writes get 503, and reads go on', async t => {
  const { server, sql, member } = await started(t, { hasSmallDisk: true })
  await sql(`CREATE TABLESPACE small LOCATION '${server.folder}/small'`)
  await sql("CREATE TABLE filler TABLESPACE small AS SELECT repeat('x', 1000) FROM generate_series(1, 2000)")
  const a = await member('a', { pool: { options: '-c default_tablespace=small' } })
  const id = await begin(a, { n: 1 })
  const large = (): Buffer => Buffer.from(crypto.getRandomValues(new Uint8Array(60_000)))
  const error = await t.throwsAsync(async () => {
    for (let n = 0; n < 100; n++) await begin(a, { large: large() })
  })
  t.like(error, { code: UNAVAILABLE })
  t.regex(problemOf(a), /No space left.*Make room/)
  t.deepEqual([await change(a, id, large()), await look(a, id)], [UNAVAILABLE, 1])
  await sql('DROP TABLE filler')
  t.is(await change(a, id, large()), 'met')
})

test('TLS of the pool is used, and an unknown authority is named', async t => {
  const { server, sql, member } = await started(t)
  for (const [name, file] of [
    ['cert', 'member.crt'],
    ['key', 'member.key'],
  ] as const)
    await sql(`ALTER SYSTEM SET ssl_${name}_file = '${server.write(file, readFileSync(certificate(file)))}'`)
  await sql('ALTER SYSTEM SET ssl = on')
  await server.crash()
  await server.restart()
  // The certificate names no host.
  const ssl = { ca: readFileSync(certificate('authority.crt')), checkServerIdentity: () => undefined }
  const [a, b] = await Promise.all([member('a', { pool: { ssl } }), member('b', { pool: { ssl: true } })])
  t.is(await change(a, await begin(a, { n: 1 }), 2), 'met')
  t.is((await sql('SELECT FROM pg_stat_ssl WHERE ssl')).length, 2)
  t.regex(problemOf(b), /ssl\.ca/)
})
