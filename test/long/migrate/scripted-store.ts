import session from 'express-session'

type Callback = (error: unknown, value?: never) => void

/** A store that renews only its keys, as Redis does. Its time is simulated, and a test can delay or fail its calls. */
export class ScriptedStore extends session.Store {
  readonly rows: Map<string, { json: string; untilMs: number }> = new Map()
  readonly calls: string[] = []
  /** Called before a method takes effect, and before it responds. */
  before: ((method: string) => unknown) | undefined
  after: ((method: string) => unknown) | undefined
  readonly #nowMs: () => number

  constructor(nowMs: () => number) {
    super()
    this.#nowMs = nowMs
  }

  override get(sid: string, callback: Callback): void {
    this.#call('get', callback, () => JSON.parse(this.rows.get(sid)?.json ?? 'null'))
  }

  override set(sid: string, data: session.SessionData, callback?: Callback): void {
    const row = { json: JSON.stringify(data), untilMs: this.#untilMs(data) }
    this.#call('set', callback, () => void this.rows.set(sid, row))
  }

  override touch(sid: string, data: session.SessionData, callback?: Callback): void {
    this.#call('touch', callback, () => void Object.assign(this.rows.get(sid) ?? {}, { untilMs: this.#untilMs(data) }))
  }

  override destroy(sid: string, callback?: Callback): void {
    this.#call('destroy', callback, () => void this.rows.delete(sid))
  }

  ids(callback: Callback): void {
    this.#call('ids', callback, () => [...this.rows.keys()])
  }

  #untilMs({ cookie }: session.SessionData): number {
    return this.#nowMs() + (cookie.maxAge ?? 86_400_000)
  }

  #call(method: string, callback: Callback | undefined, run: () => unknown): void {
    this.calls.push(method)
    const call = async (): Promise<never> => {
      await this.before?.(method)
      for (const [sid, { untilMs }] of this.rows) if (untilMs <= this.#nowMs()) this.rows.delete(sid)
      const result = run()
      await this.after?.(method)
      return result as never
    }
    call().then(value => callback?.(null, value), callback)
  }
}
