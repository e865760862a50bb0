import type { Clock } from '../../base/runtime/runtime.js'
import { DatabaseRefusedError } from '../database/session-database.js'
import type { Connection } from './connection.js'
import { ConflictError, DuplicateError, LostError, type Row } from './postgres-errors.js'

const BATCH_ROWS = 200
const BATCH_CHARACTERS = 524_288
/** How often a statement is repeated after a conflict with another transaction. After a lost connection or a duplicate key: once. */
const CONFLICTS_MAX = 10

interface Job {
  readonly text: string
  /** Only for a job that can share its statement: the session, and the fields of its JSON object besides `id`. */
  readonly id?: string
  readonly input?: string
  readonly values: () => readonly unknown[]
  /** A batch with it was refused. */
  isAlone?: boolean
  repeats: number
  resolve(rows: readonly Row[]): void
  reject(error: unknown): void
}

/**
 * Runs statements over one connection. What arrives while one is under way forms the next, without a timer. So under load many
 * sessions share one plan and one commit. `npm run bench -- homes` measures the result. Each statement must be safe to repeat.
 */
export class StatementQueue {
  readonly #clock: Clock
  readonly #connection: Connection
  readonly #failed: (error: Error) => void
  #jobs: Job[] = []
  #isRunning = false

  constructor(clock: Clock, connection: Connection, failed: (error: Error) => void) {
    this.#clock = clock
    this.#connection = connection
    this.#failed = failed
  }

  /** Runs a statement alone. */
  query(text: string, values: readonly unknown[] = []): Promise<readonly Row[]> {
    return new Promise((resolve, reject) => this.#add({ text, values: () => values, repeats: 0, resolve, reject }))
  }

  /**
   * Runs a statement for one session, together with others. Its values are a JSON array with an object for each session, the ids, and
   * `values`. Resolves to the row that begins with the id.
   */
  row(text: string, id: string, input: string, values: Job['values'] = () => []): Promise<Row | undefined> {
    return new Promise((resolve, reject) =>
      this.#add({ text, id, input, values, repeats: 0, resolve: ([row]) => resolve(row), reject }),
    )
  }

  #add(job: Job): void {
    this.#jobs.push(job)
    if (!this.#isRunning) this.#clock.soon(() => void this.#runAll())
    this.#isRunning = true
  }

  async #runAll(): Promise<void> {
    for (let first = this.#jobs[0]; first !== undefined; first = this.#jobs[0]) {
      const batch = this.#take(first)
      try {
        await this.#run(first, batch)
      } catch (error) {
        this.#repeatOrFail(batch, error as Error)
      }
    }
    this.#isRunning = false
  }

  /** The first job, and those that can share its statement. One statement changes a row only once. */
  #take(first: Job): Job[] {
    if (first.id === undefined || first.isAlone) return this.#jobs.splice(0, 1)
    const batch = new Map<string | undefined, Job>()
    let characters = 0
    this.#jobs = this.#jobs.filter(job => {
      const isFull = batch.size === BATCH_ROWS || characters >= BATCH_CHARACTERS
      if (isFull || job.text !== first.text || job.isAlone || batch.has(job.id)) return true
      characters += job.input?.length ?? 0
      batch.set(job.id, job)
      return false
    })
    return [...batch.values()]
  }

  async #run({ text, id, values, resolve }: Job, batch: readonly Job[]): Promise<void> {
    if (id === undefined) return resolve(await this.#connection.query(text, values()))
    const objects = batch.map(job => `{"id":${JSON.stringify(job.id)},${job.input}}`)
    const rows = await this.#connection.query(text, [`[${objects.join()}]`, batch.map(job => job.id), ...values()])
    const byId = new Map(rows.map(row => [row[0], [row]]))
    for (const job of batch) job.resolve(byId.get(job.id) ?? [])
  }

  #repeatOrFail(batch: readonly Job[], error: Error): void {
    // A bad row must fail only its own request.
    const isSplit = error instanceof DatabaseRefusedError && error.isFinal && batch.length > 1
    const isReplaced = error instanceof LostError && this.#connection.error === undefined
    const repeatsMax =
      error instanceof ConflictError ? CONFLICTS_MAX : isReplaced || error instanceof DuplicateError ? 1 : 0
    const again: Job[] = []
    for (const job of batch) {
      job.isAlone ||= isSplit
      if (isSplit || job.repeats++ < repeatsMax) again.push(job)
      else job.reject(error)
    }
    this.#jobs.unshift(...again)
    if (again.length < batch.length) this.#failed(error)
  }
}
