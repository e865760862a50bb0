import { randomBytes } from 'node:crypto'
import test from 'ava'
import pg from 'pg'
import { PostgresProcess } from '../../bench/harness/postgres-process.js'
import type { Cluster, ClusterOptions, Session } from '../../lib/index.js'
import { type PostgresHomeOptions, postgresHome } from '../../lib/integrations/postgres/index.js'
import { loopbackGroup, type Teardown } from '../helpers/loopback-cluster.js'

/** A commit need not reach the disk, because only processes are killed. */
export const FAST: readonly string[] = ['fsync = off', 'shared_buffers = 16MB', 'max_connections = 200']

/** Options of one member. */
export interface MemberOptions extends ClusterOptions {
  readonly pool?: pg.PoolConfig
  readonly home?: Partial<PostgresHomeOptions>
}

/** Members whose sessions are in a table of their own. */
export interface PostgresGroup {
  readonly table: string
  /** Runs SQL as the superuser. `TABLE_` stands for the table. */
  sql(text: string, values?: unknown[]): Promise<Record<string, unknown>[]>
  member(name: string, more?: MemberOptions): Promise<Cluster>
}

/** One server for all tests of a file. Call it at the top of the file. */
export function sharedServer(settings: readonly string[] = []): () => PostgresProcess {
  let server: PostgresProcess
  test.before(async () => {
    server = await PostgresProcess.start({ settings: [...FAST, ...settings] })
  })
  // Hooks run side by side, unless they are serial. The server must stop after the members.
  test.serial.after.always(() => server?.stop())
  return () => server
}

/** The members leave when the test ends. */
export function postgresGroup(t: Teardown, server: PostgresProcess): PostgresGroup {
  const table = `sessions_${randomBytes(4).toString('hex')}`
  const start = loopbackGroup(t)
  return {
    table,
    sql: (text, values) => server.sql(text.replaceAll('TABLE_', table), values),
    member(name, { pool, home, sessions, ...rest } = {}) {
      const options = { pool: new pg.Pool({ ...server.config, ...pool }), table, ...home }
      const replication = { joinTimeoutMs: 0, ...rest.replication }
      return start(name, { ...rest, replication, sessions: { ...sessions, home: postgresHome(options) } })
    },
  }
}

/** Stores a session with these attributes, and returns its id. */
export async function begin({ sessions }: Cluster, attributes: object, id?: string): Promise<string> {
  const session = sessions.create({ deferred: true, ...(id !== undefined && { id }) })
  for (const [name, value] of Object.entries(attributes)) session.set(name, value)
  await sessions.commit(session)
  return session.id
}

/** Finds a session as a request does. */
export async function open({ sessions }: Cluster, id: string): Promise<Session | undefined> {
  await sessions.load?.(id)
  return sessions.find(id)
}

/** What a request sees in an attribute, or the code of its error. */
export function look(member: Cluster, id: string, name = 'n'): Promise<unknown> {
  return open(member, id).then(
    session => session?.get(name),
    error => error.code,
  )
}

/** Sets an attribute as a request does. Resolves to the outcome, or to the code of the error. */
export function change(member: Cluster, id: string, value: unknown, name = 'n'): Promise<unknown> {
  return open(member, id)
    .then(session => session && member.sessions.commit(session.set(name, value)))
    .then(
      receipt => receipt?.outcome,
      error => error.code,
    )
}
