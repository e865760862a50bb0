import type { Clock, Timer } from '../../base/runtime/runtime.js'
import { TimeLimit } from '../../base/runtime/time-limit.js'
import { errorOf, LostError, type Query, type Row, SilenceError } from './postgres-errors.js'

/** A statement without a response for so long has failed. */
export const RESPONSE_MS = 2_000
/** A statement gets one more second for each so many characters. */
const LARGE_CHARACTERS = 524_288
/** A database that has scaled to zero needs some seconds to wake. */
const CONNECT_MS = 10_000
const RETRY_STEP_MS = 100
const RETRY_MAX_MS = 1_000
/**
 * Keeps one plan for each statement, if the server's process has the id that the connection was given. A pooler makes up that id, and its
 * connections must keep no state. A plan must use the indexes also if the table is still empty.
 */
const KEEP_PLANS = `SELECT set_config('plan_cache_mode', 'force_generic_plan', false), set_config('enable_seqscan', 'off', false),
  set_config('jit', 'off', false) WHERE pg_backend_pid() = $1::bigint`
const AS_TEXT = { getTypeParser: () => (text: string) => text }

/** A `Pool` of the package `pg`. */
export interface PostgresPool {
  connect(): unknown
}

/** What this library uses of a pool. `options` is passed on whole, because a copy would lack its password. */
interface PoolParts {
  readonly Client: new (options: object) => PgClient
  readonly options: object
}

interface PgClient {
  readonly processID?: number | null
  readonly connection?: { readonly stream?: { destroy(): void; unref?(): void } }
  on(event: 'error', listener: (error: unknown) => void): unknown
  connect(): Promise<unknown>
  query(config: object): Promise<{ readonly rows?: readonly Row[] }>
  end(): Promise<unknown>
}

/** What a connection needs. */
export interface ConnectionDeps {
  readonly clock: Clock
  readonly pool: PostgresPool
  /** Marks the statements of this connection in `pg_stat_activity`. No other connection has it. */
  readonly name: string
  /** Runs on each new socket, before any other statement. */
  prepare(query: Query): Promise<void>
  up(): void
  /** The socket is lost, or an attempt to connect has failed. */
  down(): void
}

/**
 * A connection of our own, because the application's pool can be exhausted. It replaces a socket that fails or is silent. Through
 * PgBouncer it keeps no state on the server and uses no named statement. It runs one statement at a time.
 */
export class Connection {
  /** Why statements fail at once. Undefined: they are sent, or wait for an attempt to connect. */
  error: Error | undefined
  readonly #deps: ConnectionDeps
  readonly #mark: string
  #client: PgClient | undefined
  /** The names of the prepared statements, by their text. Undefined through a pooler. */
  #names: Map<string, string> | undefined
  /** While statements wait for a new socket. */
  #opening: Promise<void> | undefined
  #retry: Timer | undefined
  #failures = 0
  #openedMs = 0
  /** Whether the server may still be running a statement that we have given up. */
  #hasAbandoned = false
  #isClosed = false

  constructor(deps: ConnectionDeps) {
    this.#deps = deps
    this.#mark = `/* tribeline ${deps.name} */ `
    this.#openAndHold()
  }

  /** Rejects with a GridAwayError or a GridRefusedError. */
  async query(text: string, values?: readonly unknown[]): Promise<readonly Row[]> {
    if (this.#opening !== undefined) await this.#opening
    const client = this.#client
    if (this.error !== undefined || client === undefined) throw this.error
    try {
      return await this.#run(client, text, values)
    } catch (error) {
      if (error instanceof LostError) this.#lost(client, error)
      throw error
    }
  }

  close(): void {
    this.#isClosed = true
    this.error = new LostError('the connection was closed')
    this.#retry?.cancel()
    this.#destroy()
  }

  /** Statements wait for this attempt, for a limited time. So a socket that was only closed fails no request. */
  #openAndHold(): void {
    this.#opening = new Promise<void>(resolve => {
      const limit = new TimeLimit(this.#deps.clock, RESPONSE_MS, () => {
        this.error ??= new SilenceError()
        resolve()
      })
      void this.#open().then(() => resolve(limit.cancel()))
    }).then(() => {
      this.#opening = undefined
    })
  }

  async #open(): Promise<void> {
    const { clock, pool, prepare, up } = this.#deps
    let client: PgClient | undefined
    try {
      const { Client, options } = pool as unknown as PoolParts
      const opened = new Client(options)
      this.#client = client = opened
      this.#names = undefined
      let isOpen = false
      // Without a listener, a restart of the database would end the process.
      opened.on('error', cause => isOpen && this.#lost(opened, errorOf(cause)))
      await this.#limited(opened.connect(), CONNECT_MS)
      // Like all connections of a member, it does not keep the process alive.
      opened.connection?.stream?.unref?.()
      const query: Query = (text, values) => this.#run(opened, text, values)
      await prepare(query)
      await this.#cancelAbandoned(query)
      if ((await query(KEEP_PLANS, [opened.processID ?? 0])).length > 0) this.#names = new Map()
      if (this.#isClosed) return
      isOpen = true
      this.error = undefined
      this.#openedMs = clock.monotonic()
      up()
    } catch (error) {
      if (!this.#isClosed) this.#retryLater(client === undefined ? errorOf(error) : (error as Error))
    }
  }

  /** A statement that waits for a lock does not notice that its socket is closed. Such statements would take all connections. */
  async #cancelAbandoned(query: Query): Promise<void> {
    if (!this.#hasAbandoned) return
    const cancel = `SELECT pg_cancel_backend(pid) FROM pg_stat_activity
      WHERE starts_with(query, $1) AND state = 'active' AND pid <> pg_backend_pid()`
    await query(cancel, [this.#mark]).catch(error => error instanceof LostError && Promise.reject(error))
    this.#hasAbandoned = false
  }

  async #run(client: PgClient, text: string, values?: readonly unknown[]): Promise<readonly Row[]> {
    const [first] = values ?? []
    const moreMs = typeof first === 'string' ? Math.floor(first.length / LARGE_CHARACTERS) * 1_000 : 0
    if (values !== undefined && this.#names?.has(text) === false) this.#names.set(text, `tribeline ${this.#names.size}`)
    const result = client.query({
      name: this.#names?.get(text),
      text: this.#mark + text,
      values,
      rowMode: 'array',
      types: AS_TEXT,
    })
    return (await this.#limited(result, RESPONSE_MS + moreMs)).rows ?? []
  }

  #limited<T>(result: Promise<T>, timeoutMs: number): Promise<T> {
    return new Promise((resolve, reject) => {
      const limit = new TimeLimit(this.#deps.clock, timeoutMs, () => {
        this.#hasAbandoned = true
        reject(new SilenceError())
      })
      result.then(resolve, cause => reject(errorOf(cause))).finally(() => limit.cancel())
    })
  }

  #lost(client: PgClient, error: Error): void {
    if (client !== this.#client) return
    const hasLasted = this.#deps.clock.monotonic() - this.#openedMs > RETRY_MAX_MS
    if (hasLasted) this.#failures = 0
    if (this.#hasAbandoned || this.#failures > 0) return this.#retryLater(error)
    this.#failures++
    this.#destroy()
    this.#deps.down()
    this.#openAndHold()
  }

  #retryLater(error: Error): void {
    this.#destroy()
    this.error = error
    const delayMs = Math.min(RETRY_STEP_MS * this.#failures++, RETRY_MAX_MS)
    this.#retry = this.#deps.clock.setTimer(delayMs, () => void this.#open())
    this.#deps.down()
  }

  /** `end` alone waits for a response, which a dead server never sends. */
  #destroy(): void {
    const client = this.#client
    this.#client = undefined
    client?.end().catch(() => {})
    this.#deps.clock.soon(() => client?.connection?.stream?.destroy())
  }
}
