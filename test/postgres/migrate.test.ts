import test from 'ava'
import connectPg from 'connect-pg-simple'
import session from 'express-session'
import pg from 'pg'
import { checkStore } from '../conformance/migration-suite.js'
import { postgresGroup, sharedServer } from './postgres-group.js'

const server = sharedServer()

for (const target of ['members', 'postgres']) {
  test(`migrate: from connect-pg-simple into ${target}`, async t => {
    const pool = new pg.Pool(server().config)
    t.teardown(() => pool.end())
    await pool.query(
      `CREATE TABLE to_${target} (sid varchar PRIMARY KEY, sess jsonb NOT NULL, expire timestamp NOT NULL)`,
    )
    const store = new (connectPg(session))({ pool, tableName: `to_${target}` })
    await checkStore(t, store, false, target === 'postgres' ? postgresGroup(t, server()).member : undefined)
  })
}
