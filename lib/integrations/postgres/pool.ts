import type { Row } from './postgres-errors.js'

/** A database that has scaled to zero needs some seconds to wake. */
const CONNECT_MS = 10_000
/** PostgreSQL itself ends a statement at `statement_timeout`. Its error needs a moment. */
const ERROR_MS = 1_000

/** A `Pool` of the package `pg`. */
export interface PostgresPool {
  connect(): unknown
}

/** What this library uses of a pool. `options` is passed on whole, because a copy would lack its password. */
export interface PoolParts {
  readonly Client: new (options: object) => PgClient
  readonly options: {
    readonly connectionTimeoutMillis?: unknown
    onConnect?(client: PgClient): unknown
    verify?(client: PgClient, done: (error?: unknown) => void): void
  }
  rawListeners?(event: 'connect'): ((client: PgClient) => unknown)[]
  emit?(event: 'remove', client: PgClient): unknown
}

/** What this library uses of a client. */
export interface PgClient {
  readonly processID?: number | null
  readonly connection?: { readonly stream?: { destroy(): void; unref?(): void } }
  /** The options together with the connection string and the defaults of `pg`. */
  readonly connectionParameters?: { readonly query_timeout?: unknown; readonly statement_timeout?: unknown }
  on(event: 'error' | 'end', listener: (error: unknown) => void): unknown
  connect(): Promise<unknown>
  query(config: object): Promise<{ readonly rows?: readonly Row[] }>
  end(): Promise<unknown>
}

/** How long a client waits for a response, and for each step of opening its connection. */
export function timeoutsOf(
  { options }: PoolParts,
  client: PgClient,
  defaultMs: number,
): [responseMs: number, connectMs: number] {
  const given = client.connectionParameters
  const responseMs =
    Number(given?.query_timeout) || Math.max(defaultMs, (Number(given?.statement_timeout) || 0) + ERROR_MS)
  return [responseMs, Number(options.connectionTimeoutMillis) || Math.max(CONNECT_MS, responseMs)]
}

/** Does what the pool does with a new client, in the same order. It also awaits the listeners, which may set the role or the schema. */
export async function runHooks(pool: PoolParts, client: PgClient): Promise<void> {
  const { options } = pool
  await options.onConnect?.(client)
  client.on('end', () => pool.emit?.('remove', client))
  await Promise.all(pool.rawListeners?.('connect').map(async listener => listener.call(pool, client)) ?? [])
  if (!options.verify) return
  await new Promise<void>((resolve, reject) => options.verify?.(client, error => (error ? reject(error) : resolve())))
}
