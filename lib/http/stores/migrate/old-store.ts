import { SessionUnavailableError } from '../../../base/errors.js'
import type { Clock } from '../../../base/runtime/runtime.js'
import { TimeLimit } from '../../../base/runtime/time-limit.js'
import { traceWait } from '../../../base/trace.js'
import { Warnings } from '../../../base/warnings.js'
import { convertedClassIn, type OldData, withOldValues } from './copies.js'
import type { ExpressSessionStore } from './options.js'
import { withoutSessions } from './store-errors.js'

/** A Redis client queues its commands for as long as it is disconnected. */
const TIMEOUT_MS = 10_000
const CLEAR_TIMEOUT_MS = 300_000
/** `all` loads every session into memory. */
const ALL_MAX = 10_000
/** An id that no session has. */
const PROBE = 'tribeline-probe'
const SILENT = new Error('no response in time')

type Method = 'get' | 'set' | 'touch' | 'destroy' | 'clear' | 'ids' | 'list' | 'all' | 'length'
type AnyStore = Partial<Record<Method, (...args: unknown[]) => unknown>> & {
  readonly options?: { readonly fileExtension?: unknown }
}

/** The store that an application migrates from. Its failures are SessionUnavailableErrors, whose `cause` has no ids or values. */
export class OldStore {
  readonly #store: AnyStore
  readonly #clock: Clock
  readonly #warnings: Warnings
  /** The last running write of each session. A pool of connections does not keep the order of calls. */
  readonly #writing = new Map<string, Promise<unknown>>()
  #allHasIds = true
  #failed: { readonly method: Method; readonly problem: string; readonly atMs: number } | undefined

  constructor(store: ExpressSessionStore, clock: Clock) {
    this.#store = store as unknown as AnyStore
    this.#clock = clock
    this.#warnings = new Warnings(clock)
  }

  /** Why a call has failed, until the store has recovered. */
  get problem(): string | undefined {
    return this.#failed?.problem
  }

  get(sid: string): Promise<OldData | undefined> {
    return this.#attempt('get', [sid], () => this.#get(sid), this.#writing.get(sid))
  }

  /** As {@link get}. If the store works and fails only for this session, the error is not temporary. */
  async getOrSkip(sid: string): Promise<OldData | undefined> {
    await this.#writing.get(sid)
    return await this.#get(sid).catch(async () => {
      await this.get(PROBE)
      return await this.#get(sid).catch(error => Promise.reject(unreadable(error, sid)))
    })
  }

  /** `isNew`: the store cannot have the session yet. */
  set(sid: string, data: OldData, isNew: boolean): Promise<unknown> {
    return this.#write('set', [sid, data], async () => {
      // A row that cannot be read is replaced.
      const old = isNew
        ? undefined
        : await this.#get(sid).catch(error => (error === SILENT ? Promise.reject(error) : undefined))
      return await this.#call('set', [sid, withOldValues(data, old)])
    })
  }

  /** A missing row stays missing: its session has begun in step 3, or has expired there. */
  touch(sid: string, data: OldData): Promise<unknown> {
    const args = [sid, data]
    // A store without `touch` has needed `resave: true`.
    if (!this.#has('touch')) {
      return this.#write('set', args, async () => {
        const old = await this.#get(sid)
        return old && (await this.#call('set', [sid, { ...old, cookie: data.cookie }]))
      })
    }
    const unlessMissing = async (error: unknown): Promise<void> => {
      if (error === SILENT || (await this.#get(sid)) !== undefined) throw error
    }
    return this.#attempt('touch', args, () => this.#call('touch', args).catch(unlessMissing), this.#writing.get(sid))
  }

  destroy(sid: string): Promise<unknown> {
    return this.#write('destroy', [sid], () => this.#call('destroy', [sid]))
  }

  async clear(): Promise<void> {
    if (this.#has('clear')) await this.#attempt('clear', [], () => this.#call('clear', []))
  }

  /** The ids of all sessions. Undefined if the store cannot list them. It has no timeout. */
  async ids(): Promise<unknown[] | undefined> {
    const list = <T>(method: Method): Promise<T> =>
      this.#attempt(method, [], () => this.#send(method, [])) as Promise<T>
    if (this.#has('ids')) return await list('ids')
    const ending = this.#store.options?.fileExtension
    if (this.#has('list') && typeof ending === 'string')
      return (await list<string[]>('list')).map(file => file.slice(0, file.length - ending.length))
    if (!this.#has('all') || !this.#allHasIds) return undefined
    if (this.#has('length') && Number(await list('length')) > ALL_MAX) return undefined
    const all = (await list<object | null>('all')) ?? {}
    const ids: unknown[] = Array.isArray(all) ? all.map(data => data?.id) : Object.keys(all)
    this.#allHasIds = ids.length === 0 || ids.some(id => typeof id === 'string')
    return this.#allHasIds ? ids : undefined
  }

  #has(method: Method): boolean {
    return typeof this.#store[method] === 'function'
  }

  async #get(sid: string): Promise<OldData | undefined> {
    const found = await this.#call('get', [sid])
    if (!found) return undefined
    // session-file-store keeps the time of the last touch among the attributes.
    const { __lastAccess, ...data } = found as OldData
    this.#checkTypes(data)
    return data
  }

  #checkTypes(data: OldData): void {
    const name = convertedClassIn(data)
    if (name === undefined) return
    const text = `The old store has an instance of ${name}, which is read as the result of its toJSON. Convert it back`
    this.#warnings.emit('TRIBELINE_MIGRATION', text, name)
  }

  #write(method: Method, args: readonly unknown[], work: () => Promise<unknown>): Promise<unknown> {
    const sid = String(args[0])
    const written = this.#attempt(method, args, work, this.#writing.get(sid))
    const release = (): void => void (this.#writing.get(sid) === turn && this.#writing.delete(sid))
    const turn = written.then(release, release)
    this.#writing.set(sid, turn)
    return written
  }

  /** Does the work when `after` has resolved, and notes whether the store works. */
  async #attempt<T>(
    method: Method,
    args: readonly unknown[],
    work: () => Promise<T>,
    after?: Promise<unknown>,
  ): Promise<T> {
    try {
      if (after !== undefined) await this.#within(TIMEOUT_MS, after)
      const result = await work()
      // A full or read-only store still responds to reads.
      if (this.#failed?.method === method || this.#clock.monotonic() - (this.#failed?.atMs ?? 0) > TIMEOUT_MS)
        this.#failed = undefined
      return result
    } catch (error) {
      throw error instanceof SyntaxError
        ? unreadable(error, args[0])
        : this.#failure(method, withoutSessions(error, args))
    }
  }

  #call(method: Method, args: readonly unknown[]): Promise<unknown> {
    const timeoutMs = method === 'clear' ? CLEAR_TIMEOUT_MS : TIMEOUT_MS
    return traceWait('old-store', this.#within(timeoutMs, this.#send(method, args)))
  }

  #send(method: Method, args: readonly unknown[]): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const done = (error: unknown, value: unknown): void =>
        error && !isNotFound(method, error) ? reject(error) : resolve(value)
      Promise.resolve(this.#store[method]?.(...args, done)).catch(reject)
    })
  }

  #within<T>(timeoutMs: number, work: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const limit = new TimeLimit(this.#clock, timeoutMs, () => reject(SILENT))
      work.then(resolve, reject).finally(() => limit.cancel())
    })
  }

  #failure(method: Method, cause: Error): Error {
    const problem = `${method} has failed in the old store: ${cause.message}`
    this.#failed = { method, problem, atMs: this.#clock.monotonic() }
    this.#warnings.emit('TRIBELINE_MIGRATION', `${problem}. It is needed for as long as migrate is set`, method)
    return Object.assign(new SessionUnavailableError(problem), { cause })
  }
}

/** The message of a parser quotes the session. */
function unreadable(error: unknown, sid: unknown): Error {
  const why =
    error instanceof SyntaxError ? 'is not valid JSON' : `cannot be read: ${withoutSessions(error, [sid]).message}`
  return new Error(`A session in the old store ${why}`)
}

/** As in express-session. */
function isNotFound(method: Method, error: unknown): boolean {
  return (error as { code?: unknown }).code === 'ENOENT' && ['get', 'touch', 'destroy'].includes(method)
}
