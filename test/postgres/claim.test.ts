import { randomBytes } from 'node:crypto'
import test, { type ExecutionContext } from 'ava'
import pg from 'pg'
import { postgresHome, postgresSchema } from '../../lib/integrations/postgres/index.js'
import { type ClaimSite, claimSuite, memberOf } from '../helpers/claim-suite.js'
import { Gate } from '../helpers/gate.js'
import { hidesIds } from '../helpers/session-ids.js'
import { look, sharedServer } from './postgres-group.js'

const server = sharedServer()

async function siteOf(t: ExecutionContext): Promise<ClaimSite & { readonly schema: string }> {
  const schema = `app_${randomBytes(4).toString('hex')}`
  const { config } = server()
  await server().sql(`${postgresSchema({ schema })}
    CREATE ROLE ${schema} LOGIN PASSWORD 'word';
    GRANT USAGE ON SCHEMA ${schema} TO ${schema};
    GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA ${schema} TO ${schema}`)
  const gate = await Gate.to(Number(config.port))
  t.teardown(() => gate.close())
  const pool = new pg.Pool({
    ...config,
    database: 'postgres',
    port: gate.port,
    user: schema,
    password: 'word',
    connectionTimeoutMillis: 3_000,
  })
  return { schema, gate, home: options => postgresHome({ pool, schema, ...options }), run: sql => server().sql(sql) }
}

claimSuite('table', 'tribeline_sessions', siteOf)

test.serial('the default tables of two schemas belong to two groups', async t => {
  for (const group of ['shop', 'blog']) await t.notThrowsAsync(memberOf(t, group, { home: (await siteOf(t)).home() }))
})

test.serial('no session id reaches the claim', async t => {
  const { home } = await siteOf(t)
  const shop = await memberOf(t, 'shop', { home: home() })
  for (const id of ['claim', '\u0001claim']) {
    t.is(await look(shop, id, 'group'), undefined)
    await shop.users.end(id)
  }
  await t.throwsAsync(memberOf(t, 'blog', { home: home() }), { message: /group shop already/ })
})

test.serial('the permission read learns no more of a session id than the list shows', async t => {
  await hidesIds(t, await memberOf(t, 'shop', { home: (await siteOf(t)).home() }))
})
