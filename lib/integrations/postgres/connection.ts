import type { Clock, Timer } from '../../base/runtime/runtime.js'
import { held, TimeLimit } from '../../base/runtime/time-limit.js'
import { Latch } from '../database/latch.js'
import { type PgClient, type PoolParts, type PostgresPool, runHooks, timeoutsOf } from './pool.js'
import { errorOf, FullError, LostError, openingErrorOf, type Query, type Row, SilenceError } from './postgres-errors.js'

/** A statement gets one more second for each so many characters. */
const LARGE_CHARACTERS = 524_288
const TIMER_MAX_MS = 2_147_483_647
const RETRY_STEP_MS = 100
const RETRY_MAX_MS = 1_000
/**
 * Keeps one plan for each statement, if the server's process has the id that the connection was given. A pooler makes up that id, and its
 * connections must keep no state. A plan must use the indexes also if the table is still empty.
 */
const KEEP_PLANS = `SELECT set_config('plan_cache_mode', 'force_generic_plan', false), set_config('enable_seqscan', 'off', false),
  set_config('jit', 'off', false) WHERE pg_backend_pid() = $1::bigint`
const AS_TEXT = { getTypeParser: () => (text: string) => text }

/** What a connection needs. */
export interface ConnectionDeps {
  readonly clock: Clock
  readonly pool: PostgresPool
  /** See `DatabaseDeps`. */
  readonly timeoutMs: number
  /** Marks the statements of this connection in `pg_stat_activity`. No other connection has it. */
  readonly name: string
  /** Runs on each new socket, after the hooks of the pool and before any other statement. */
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
  /** A statement without a response for so long has failed. */
  responseMs: number
  readonly #deps: ConnectionDeps
  readonly #mark: string
  #client: PgClient | undefined
  /** The names of the prepared statements, by their text. Undefined through a pooler. */
  #names: Map<string, string> | undefined
  /** While statements wait for a new socket. */
  readonly #latch = new Latch()
  #heldSinceMs = 0
  #retry: Timer | undefined
  #failures = 0
  #openedMs = 0
  /** Whether the server may still be running a statement that we have given up. */
  #hasAbandoned = false

  constructor(deps: ConnectionDeps) {
    this.#deps = deps
    this.#mark = `/* tribeline ${deps.name} */ `
    this.responseMs = deps.timeoutMs
  }

  /** Resolves when the attempt has succeeded or failed. Statements wait for that, so a socket that was only closed fails no request. */
  async open(): Promise<void> {
    this.error = undefined
    this.#heldSinceMs = this.#deps.clock.monotonic()
    this.#latch.hold()
    void this.#attempt()
    await this.#whenTried()
  }

  /** Rejects with a DatabaseUnavailableError or a DatabaseRefusedError. */
  async query(text: string, values?: readonly unknown[]): Promise<readonly Row[]> {
    if (this.#latch.released !== undefined) await this.#whenTried()
    const client = this.#client
    if (this.error !== undefined || client === undefined) throw this.error
    try {
      return await this.#run(client, text, values, this.responseMs, errorOf)
    } catch (error) {
      if (error instanceof LostError) this.#lost(client, error)
      throw error
    }
  }

  close(): void {
    this.error = new LostError('the connection was closed')
    this.#failures = 0
    this.#retry?.cancel()
    this.#destroy()
    this.#latch.release()
  }

  async #whenTried(): Promise<void> {
    while (this.#latch.released !== undefined) await held(this.#deps.clock, this.#latch.released)
  }

  async #attempt(): Promise<void> {
    const { clock, timeoutMs, prepare, up } = this.#deps
    const pool = this.#deps.pool as unknown as PoolParts
    let client: PgClient | undefined
    try {
      const opened = new pool.Client(pool.options)
      const [responseMs, connectMs] = timeoutsOf(pool, opened, timeoutMs)
      this.#client = client = opened
      this.#names = undefined
      this.responseMs = responseMs
      let isOpen = false
      // Without a listener, a restart of the database would end the process.
      opened.on('error', cause => isOpen && this.#lost(opened, errorOf(cause)))
      await this.#limited(opened.connect(), connectMs, openingErrorOf)
      // Like all connections of a member, it does not keep the process alive.
      opened.connection?.stream?.unref?.()
      // A pooler accepts the login itself, and connects at the first statement.
      const firstMs = Math.max(connectMs, responseMs)
      await this.#limited(runHooks(pool, opened), firstMs, openingErrorOf)
      const query: Query = (text, values) => this.#run(opened, text, values, firstMs, openingErrorOf)
      await prepare(query)
      await this.#cancelAbandoned(query)
      const isDirect = (await query(KEEP_PLANS, [opened.processID ?? 0])).length > 0
      if (client !== this.#client) return
      if (isDirect) this.#names = new Map()
      isOpen = true
      this.error = undefined
      this.#openedMs = clock.monotonic()
      this.#latch.release()
      up()
    } catch (error) {
      if (client === this.#client) this.#retryLater(client === undefined ? errorOf(error) : (error as Error))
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

  async #run(
    client: PgClient,
    text: string,
    values: readonly unknown[] | undefined,
    timeoutMs: number,
    classify: typeof errorOf,
  ): Promise<readonly Row[]> {
    const [first] = values ?? []
    const moreMs = typeof first === 'string' ? Math.floor(first.length / LARGE_CHARACTERS) * 1_000 : 0
    if (values !== undefined && this.#names?.has(text) === false) this.#names.set(text, `tribeline ${this.#names.size}`)
    const result = client.query({
      name: this.#names?.get(text),
      text: this.#mark + text,
      values,
      rowMode: 'array',
      types: AS_TEXT,
      // The timer of `pg` would count a pause of this process, and leave the statement running.
      query_timeout: client.connectionParameters?.query_timeout && TIMER_MAX_MS,
    })
    return (await this.#limited(result, timeoutMs + moreMs, classify)).rows ?? []
  }

  #limited<T>(result: Promise<T>, timeoutMs: number, classify: typeof errorOf): Promise<T> {
    return new Promise((resolve, reject) => {
      const limit = new TimeLimit(this.#deps.clock, timeoutMs, () => {
        this.#hasAbandoned = true
        reject(new SilenceError())
      })
      result.then(resolve, cause => reject(classify(cause))).finally(() => limit.cancel())
    })
  }

  #lost(client: PgClient, error: Error): void {
    if (client !== this.#client) return
    const hasLasted = this.#deps.clock.monotonic() - this.#openedMs > RETRY_MAX_MS
    if (hasLasted) this.#failures = 0
    if (error instanceof SilenceError || this.#failures > 0) return this.#retryLater(error)
    this.#failures++
    this.#destroy()
    this.#deps.down()
    void this.open()
  }

  #retryLater(error: Error): void {
    this.#destroy()
    const delayMs = Math.min(RETRY_STEP_MS * this.#failures++, RETRY_MAX_MS)
    this.#retry = this.#deps.clock.setTimer(delayMs, () => void this.#attempt())
    const mayWait = this.error === undefined && this.#deps.clock.monotonic() - this.#heldSinceMs < this.responseMs
    if (error instanceof FullError && mayWait) return this.#latch.hold()
    this.error = error
    this.#latch.release()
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
