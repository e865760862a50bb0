import { SessionUnavailableError } from '../../../../base/errors.js'
import type { Clock } from '../../../../base/runtime/runtime.js'
import { TimeLimit } from '../../../../base/runtime/time-limit.js'
import { Warnings } from '../../../../base/warnings.js'
import type { ExpressSessionStore } from './options.js'

/** A Redis client queues its commands for as long as it is disconnected. */
const TIMEOUT_MS = 10_000
const LIST_TIMEOUT_MS = 300_000

/** The attributes of a session, and `cookie`. */
export type OldData = Readonly<Record<string, unknown>>

type Method = 'get' | 'set' | 'touch' | 'destroy' | 'clear' | 'ids' | 'list' | 'all'
type AnyStore = Partial<Record<Method, (...args: unknown[]) => unknown>> & {
  readonly options?: { readonly fileExtension?: unknown }
}

/** The store that an application migrates from. Its failures are SessionUnavailableErrors, with the store's error as `cause`. */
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

  async get(sid: string): Promise<OldData | undefined> {
    const found = await this.#call('get', [sid], this.#writing.get(sid))
    if (!found) return undefined
    // session-file-store keeps the time of the last touch among the attributes.
    const { __lastAccess, ...data } = found as OldData
    return data
  }

  set(sid: string, data: OldData): Promise<unknown> {
    return this.#write('set', sid, data)
  }

  /** A store without `touch` has needed `resave: true`. */
  touch(sid: string, data: OldData): Promise<unknown> {
    return this.#has('touch') ? this.#call('touch', [sid, data], this.#writing.get(sid)) : this.set(sid, data)
  }

  destroy(sid: string): Promise<unknown> {
    return this.#write('destroy', sid)
  }

  async clear(): Promise<void> {
    if (this.#has('clear')) await this.#call('clear', [])
  }

  /** The ids of all sessions. Undefined if the store cannot list them. */
  async ids(): Promise<string[] | undefined> {
    if (this.#has('ids')) return (await this.#call('ids', [])) as string[]
    const ending = this.#store.options?.fileExtension
    if (this.#has('list') && typeof ending === 'string')
      return ((await this.#call('list', [])) as string[]).map(file => file.slice(0, file.length - ending.length))
    if (!this.#has('all') || !this.#allHasIds) return undefined
    const all = (await this.#call('all', [])) ?? {}
    const ids: unknown[] = Array.isArray(all) ? all.map(data => data?.id) : Object.keys(all)
    this.#allHasIds = ids.every(id => typeof id === 'string')
    return this.#allHasIds ? (ids as string[]) : undefined
  }

  #has(method: Method): boolean {
    return typeof this.#store[method] === 'function'
  }

  #write(method: Method, sid: string, ...data: OldData[]): Promise<unknown> {
    const written = this.#call(method, [sid, ...data], this.#writing.get(sid))
    const release = (): void => void (this.#writing.get(sid) === turn && this.#writing.delete(sid))
    const turn = written.then(release, release)
    this.#writing.set(sid, turn)
    return written
  }

  async #call(method: Method, args: readonly unknown[], after?: Promise<unknown>): Promise<unknown> {
    const timeoutMs = args.length === 0 ? LIST_TIMEOUT_MS : TIMEOUT_MS
    let limit: TimeLimit | undefined
    try {
      const result = await new Promise((resolve, reject) => {
        limit = new TimeLimit(this.#clock, timeoutMs, () => reject(new Error(`no response in ${timeoutMs} ms`)))
        const done = (error: unknown, value: unknown): void =>
          error && !isNotFound(method, error) ? reject(error) : resolve(value)
        Promise.resolve(after)
          .then(() => this.#store[method]?.(...args, done))
          .catch(reject)
      })
      // A full or read-only store still responds to reads.
      if (this.#failed?.method === method || this.#clock.monotonic() - (this.#failed?.atMs ?? 0) > TIMEOUT_MS)
        this.#failed = undefined
      return result
    } catch (cause) {
      throw this.#failure(method, args[0], cause)
    } finally {
      limit?.cancel()
    }
  }

  #failure(method: Method, sid: unknown, cause: unknown): Error {
    const { message, code } = cause as NodeJS.ErrnoException
    // The message of a parser quotes the session, and that of a file system names its id.
    if (cause instanceof SyntaxError) return new Error('A session in the old store is not valid JSON', { cause })
    const text = String(message || (code ?? cause))
    const reason = typeof sid === 'string' ? text.replaceAll(sid, '…') : text
    const problem = `${method} has failed in the old store: ${reason}`
    this.#failed = { method, problem, atMs: this.#clock.monotonic() }
    this.#warnings.emit('TRIBELINE_MIGRATION', `${problem}. It is needed for as long as migrate is set`, method)
    return Object.assign(new SessionUnavailableError(problem), { cause })
  }
}

/** As in express-session. */
function isNotFound(method: Method, error: unknown): boolean {
  return (error as { code?: unknown }).code === 'ENOENT' && ['get', 'touch', 'destroy'].includes(method)
}
