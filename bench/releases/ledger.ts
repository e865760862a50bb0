import type { Application } from './parts.js'

/** A change may take this long to reach a reader. */
const GRACE_MS = 500

interface Entry {
  value: number
  changedMs: number
  running: number
  /** False once a change has failed or overlapped with another one. */
  isCertain: boolean
}

/** Makes the calls of a scenario, knows what each key must read as, and counts what goes wrong. */
export class Ledger {
  failed = 0
  /** Counted apart, so that fewer failed writes do not hide them. */
  failedReads = 0
  stale = 0
  /** The longest call on any other member, once `sick` is set. */
  longestMs = 0
  sick: Application | undefined
  /** The codes of the errors. */
  readonly errors: Set<string> = new Set()
  readonly #entries = new Map<string, Entry>()
  readonly #time: { readonly now: number }
  #version = 0

  constructor(time: { readonly now: number }) {
    this.#time = time
  }

  /** Counts a rejection, and gives undefined for it. */
  attempt<T>(call: Promise<T>, result: 'failed' | 'failedReads' = 'failed'): Promise<T | undefined> {
    return call.catch((error: Error & { code?: string }) => {
      this[result]++
      this.errors.add(error.code ?? error.name)
      return undefined
    })
  }

  async change(application: Application, key: string, removes: boolean): Promise<void> {
    const entry = this.#entries.get(key) ?? { value: 0, changedMs: 0, running: 0, isCertain: true }
    this.#entries.set(key, entry)
    if (entry.running++ > 0) entry.isCertain = false
    const call = removes ? application.remove(key).then(() => 0) : application.write(key, ++this.#version, entry.value)
    const value = await this.attempt(this.#timed(application, call))
    if (value === undefined) entry.isCertain = false
    else entry.value = value
    entry.running--
    entry.changedMs = this.#time.now
  }

  /** The key has ended with its owner, so any value may be read. */
  abandon(key: string): void {
    this.#entries.get(key)!.isCertain = false
  }

  async read(application: Application, key: string): Promise<void> {
    const startMs = this.#time.now
    const found = await this.attempt(this.#timed(application, application.read(key)), 'failedReads')
    if (found === undefined || (found === 0 && application.mayMiss)) return
    const { value, changedMs, running, isCertain } = this.#entries.get(key)!
    if (isCertain && running === 0 && startMs - changedMs >= GRACE_MS && found !== value) this.stale++
  }

  #timed<T>(application: Application, call: Promise<T>): Promise<T> {
    if (this.sick === undefined || this.sick === application) return call
    const startMs = this.#time.now
    return call.finally(() => (this.longestMs = Math.max(this.longestMs, this.#time.now - startMs)))
  }
}
