import { type Session, sessionBehind } from '../../../sessions/session/session.js'
import { describesResult, type OwnResponse } from './refusal.js'
import { hasChanges } from './request-writes.js'
import { endUse, startUse } from './running-accesses.js'
import { SessionExchange } from './session-exchange.js'
import type { SessionGate } from './session-gate.js'

/** A `Request` of the Fetch API and its session. `R`: what the application's callbacks get. */
export class FetchExchange<R = Request> extends SessionExchange<R> {
  override readonly request: R
  protected override areHeadersSent = false
  readonly #raw: Request
  readonly #cookie: string | undefined

  constructor(gate: SessionGate<R>, request: R, raw: Request, cookie: string | null = raw.headers.get('cookie')) {
    super(gate, cookie ?? undefined)
    this.request = request
    this.#raw = raw
    this.#cookie = cookie ?? undefined
  }

  override get method(): string {
    return this.#raw.method
  }

  override header(name: string): string | undefined {
    return name === 'cookie' ? this.#cookie : (this.#raw.headers.get(name) ?? undefined)
  }

  override get url(): string {
    const { pathname, search } = new URL(this.#raw.url)
    return pathname + search
  }

  override get isSecure(): boolean {
    return this.#raw.url.startsWith('https:') || this.gate.isForwardedSecure(this.header('x-forwarded-proto'))
  }

  protected override get isOver(): boolean {
    return this.#raw.signal.aborted
  }

  /** Writes the changes, and resolves with the `Set-Cookie` values when they are acknowledged. Ask `refusal` afterwards. */
  async finish(): Promise<readonly string[]> {
    endUse(this)
    const cookies = await new Promise<readonly string[]>(resolve => this.conclude(resolve))
    this.areHeadersSent = true
    return cookies
  }

  /** Passes a body on. The session stays alive meanwhile, and its late changes are written before the body ends. */
  follow(body: ReadableStream<Uint8Array>): ReadableStream<Uint8Array> {
    const session = this.#current
    if (session === undefined || session.isInvalidated || wasDiscarded(session)) return body
    const reader = body.getReader()
    let isCancelled = false
    const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
      // Only a pending read counts as an access, because a server can drop a body without cancelling it.
      if (this.keepAlive()) startUse(this)
      const { done, value } = await reader.read().finally(() => endUse(this))
      if (isCancelled) return
      if (!done) return controller.enqueue(value)
      await this.#commitLate()
      if (this.refusal(200) !== undefined) throw new Error('A change of the session was not stored')
      controller.close()
    }
    const cancel = async (reason: unknown): Promise<void> => {
      isCancelled = true
      await reader.cancel(reason)
      await this.#commitLate()
    }
    return new ReadableStream({ pull, cancel }, { highWaterMark: 0 })
  }

  get #current(): Session | undefined {
    const { facade } = this
    return facade === undefined ? undefined : sessionBehind(facade)
  }

  async #commitLate(): Promise<void> {
    await new Promise<void>(resolve =>
      this.whenFresh(() => {
        // With `detect: 'get'` or `'all'`, a second commit would write everything again.
        if (hasChanges(this.#current)) this.commit('end')
        resolve()
      }),
    )
    if (this.isAwaitingReceipts) await new Promise<void>(resolve => this.afterReceipts(resolve))
  }
}

/** Whether the commit has discarded the changes. A second one would report them again. */
function wasDiscarded(session: Session): boolean {
  return session.key === undefined ? session.names().length > 0 : !session.isValid && hasChanges(session)
}

/** Our own response. If it replaces one of the application, it keeps the headers that do not describe the result, such as CORS. */
export function responseOf({ status, headers }: OwnResponse, replaced?: Response): Response {
  // With `x-middleware-next`, Next.js would ignore the response and go on to the page.
  const isKept = (name: string): boolean => !describesResult(name) && !name.startsWith('x-middleware-')
  const all = new Headers([...(replaced?.headers ?? [])].filter(([name]) => isKept(name)))
  for (const [name, values] of Object.entries(headers)) {
    all.delete(name)
    for (const value of [values].flat()) all.append(name, value)
  }
  replaced?.body?.cancel().catch(() => {})
  return new Response(null, { status, headers: all })
}
