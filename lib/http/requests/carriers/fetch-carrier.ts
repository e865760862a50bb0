import type { ServerResponse } from 'node:http'
import { nextTurn } from '../../../base/runtime/node-clock.js'
import { warn } from '../../../base/warnings.js'
import { type Session, sessionBehind } from '../../../sessions/session/session.js'
import { CACHING, keepPrivate, nameOf, type PrivateCookies, pairOf } from '../../cookies/shared-caches.js'
import type { Admission } from '../admit/admission.js'
import { hasChanges } from '../commit/request-writes.js'
import { beforeHeaders, guardHeaders } from '../respond/node-headers.js'
import { describesResult, type OwnResponse } from '../respond/refusal.js'
import { type Carrier, type Occasion, SessionExchange } from '../session-exchange.js'
import { SECRET_NAMES, type SessionGate } from '../session-gate.js'
import type { RequestSession } from '../use/request-session.js'
import { endUse, startUse } from '../use/running-accesses.js'
import { SessionMethods } from '../use/session-methods.js'
import { isForwardedSecure } from './node-request.js'

/** Next.js loads one copy of the library for its proxy, and one for the routes. */
const NEEDED: unique symbol = Symbol.for('tribeline.needed-cookies')

const TWO_SESSIONS =
  'An inner request has got a session of its own, and its cookie has the same name. The client keeps only the outer one, so a ' +
  'login in the inner one can be lost. Give the inner middleware another name, or the same options and the same Request. With Hono, ' +
  'use app.route, or mount the inner application with replaceRequest: false and give it its basePath'

const CARRIERS: unique symbol = Symbol('carriers')

/** A carrier of any adapter. */
// biome-ignore lint/suspicious/noExplicitAny: each adapter gives its callbacks another type of request.
export type AnyCarrier = FetchCarrier<any>

/** The carriers that serve a request. */
export function carriersOf(request: Request & { [CARRIERS]?: AnyCarrier[] }): AnyCarrier[] {
  request[CARRIERS] ??= []
  return request[CARRIERS]
}

/** A `Request` of the Fetch API and its session. `R`: what the application's callbacks get. */
export class FetchCarrier<R = Request> implements Carrier<R> {
  readonly request: R
  readonly exchange: SessionExchange<R>
  readonly methods: SessionMethods<R>
  readonly hasManyResponses = true
  areHeadersSent = false
  readonly #raw: Request
  readonly #cookie: string | undefined
  /** The response of Node that will carry ours, if the framework shows it. The framework may still change the headers. */
  nodeResponse: ServerResponse | undefined
  /** Whether the application's handler is running. A call inside it leaves the writes to the outer call. */
  isRunning = false
  /** Called if the application has to see another session object, or none. */
  readonly onReplaced: ((facade: RequestSession | undefined) => void)[] = []
  #admission: Admission | Promise<Admission> | undefined
  /** Calls that have entered and not finished. */
  #calls = 0
  /** Whether a commit of late changes is still to come. */
  #commitsLate = false

  constructor(gate: SessionGate<R>, request: R, raw: Request, cookie: string | null = raw.headers.get('cookie')) {
    this.request = request
    this.#raw = raw
    this.#cookie = cookie ?? undefined
    this.exchange = new SessionExchange(gate, this)
    this.methods = new SessionMethods(this.exchange)
  }

  get method(): string {
    return this.#raw.method
  }

  header(name: string): string | undefined {
    return name === 'cookie' ? this.#cookie : (this.#raw.headers.get(name) ?? undefined)
  }

  get url(): string {
    const { pathname, search } = new URL(this.#raw.url)
    return pathname + search
  }

  get isSecure(): boolean {
    return this.#raw.url.startsWith('https:') || isForwardedSecure(this.header('x-forwarded-proto'))
  }

  get isOver(): boolean {
    return this.#raw.signal.aborted
  }

  get isGone(): boolean {
    return this.isOver
  }

  facadeReplaced(facade: RequestSession | undefined): void {
    for (const show of this.onReplaced) show(facade)
  }

  /** Whether this carrier can take the place of another one for the same request, which may be from another middleware. */
  standsFor(other: AnyCarrier): boolean {
    if (this.#cookie !== other.#cookie) return false
    const [own, its] = [this.exchange.gate, other.exchange.gate]
    if (own === its) return true
    if (!own.hasSameSessions(its) || !own.covers(this) || !its.covers(other)) return false
    return this.exchange.view?.readOnly === other.exchange.view?.readOnly
  }

  /** As `admit`, for each of several calls that serve the same request. A call that proceeds must {@link finish}. */
  enter(): Admission | Promise<Admission> {
    this.#calls++
    this.areHeadersSent = false
    if (this.exchange.stage === 'final') this.exchange.stage = 'taken'
    if (this.#admission !== undefined) startUse(this.exchange)
    this.#admission ??= this.exchange.admit()
    return this.#admission
  }

  /** Writes the changes, and resolves with the `Set-Cookie` values when they are acknowledged. Ask `refusal` afterwards. */
  async finish(occasion: Occasion = 'body'): Promise<readonly string[]> {
    this.#calls = Math.max(0, this.#calls - 1)
    if (this.#calls === 0) endUse(this.exchange)
    const cookies = await new Promise<readonly string[]>(resolve => this.exchange.conclude(occasion, resolve))
    this.areHeadersSent = this.#calls === 0
    this.exchange.stage = this.areHeadersSent ? 'final' : 'taken'
    if (this.exchange.privateCookies !== undefined) this.guardLater(this.exchange.privateCookies)
    return cookies
  }

  /** Guards the cookies when the headers leave. A later exchange of the request takes a new id for a renewal, so it must not decide. */
  protected guardLater(own: PrivateCookies): void {
    const res: (ServerResponse & { [NEEDED]?: readonly PrivateCookies[] }) | undefined = this.nodeResponse
    if (res === undefined) return
    const needed = res[NEEDED] ?? []
    const has = (cookie: string): boolean => own.has(cookie) && !needed.some(earlier => earlier.has(cookie))
    if (!own.isRenewal) res[NEEDED] = [...needed, own]
    beforeHeaders(res, args => guardHeaders(res, args, { ...own, has }))
  }

  /** {@link finish} for a response. Returns it with the cookies, or a refusal in its place. */
  async complete(response: Response): Promise<Response> {
    const isText = isPlainText(response)
    const isFixed = isText || hasFixedBody(response)
    const isComplete = isFixed ? isText : response.body === null
    const cookies = await this.finish(isComplete ? 'end' : 'body')
    const refusal = this.exchange.refusal(response.status)
    if (refusal !== undefined) return this.withCookies(responseOf(refusal, response), cookies)
    // Nobody can construct a copy of a network error or of an upgrade.
    if (response.status < 200) return response
    const body = isFixed || this.exchange.isClosed ? null : response.body
    const inner = this.#innerCookies(response)
    if (body === null && cookies.length === 0 && inner === undefined) return response
    if (inner !== undefined) {
      this.guardLater(inner)
      const taken = response.headers.getSetCookie().filter(inner.has).map(placeOf)
      const isReplacing = (own: string): boolean =>
        nameOf(own) === this.exchange.gate.cookie.name && taken.includes(placeOf(own))
      if (cookies.some(isReplacing)) warn('TRIBELINE_TWO_SESSIONS', TWO_SESSIONS)
    }
    return this.withCookies(response, cookies, body === null ? response.body : this.#follow(body), inner)
  }

  /** The cookies that the handler has taken from an inner request with a session of its own. No shared cache may keep them either. */
  #innerCookies({ headers }: Response): PrivateCookies | undefined {
    if (!headers.has('set-cookie')) return undefined
    const isInner = (cookie: string): boolean =>
      SECRET_NAMES.has(nameOf(cookie)) && !this.exchange.privateCookies?.has(cookie)
    const pairs = headers.getSetCookie().filter(isInner).map(pairOf)
    if (pairs.length === 0) return undefined
    const sent = this.#cookie?.split(/; */) ?? []
    const isRenewal = pairs.every(pair => sent.includes(pair))
    return { has: cookie => pairs.includes(pairOf(cookie)), isRenewal, isOutdated: () => false }
  }

  /** Returns a copy. The original may be immutable, or the application may send it to other clients too. */
  withCookies(
    response: Response,
    cookies: readonly string[],
    body: Response['body'] = response.body,
    inner?: PrivateCookies,
  ): Response {
    const headers = new Headers(response.headers)
    for (const cookie of cookies) headers.append('Set-Cookie', cookie)
    const guarded = [this.exchange.privateCookies, inner].filter(some => some !== undefined)
    const guard = (target: Headers): void => {
      for (const some of guarded) this.keepPrivate(target, some)
    }
    guard(headers)
    const copy = new Response(body, { status: response.status, statusText: response.statusText, headers })
    if (guarded.length > 0) afterCacheHeaders(copy.headers, () => guard(copy.headers))
    return copy
  }

  protected keepPrivate(headers: Headers, own: PrivateCookies): void {
    keepPrivate(headers, own)
  }

  /** Frameworks run work after the response, as Next.js does with `after()`. Its changes must not be lost in silence. */
  changed(): void {
    if (!this.areHeadersSent || this.#commitsLate) return
    this.#commitsLate = true
    nextTurn(() => void this.#commitLate())
  }

  /** Passes a body on. Late changes of the session are written before the body ends. */
  #follow(body: ReadableStream<Uint8Array>): ReadableStream<Uint8Array> {
    const session = this.#current
    if (session === undefined || session.isInvalidated || wasDiscarded(session)) return body
    const reader = body.getReader()
    this.#commitsLate = true
    let isCancelled = false
    const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
      const { done, value } = await reader.read()
      if (isCancelled) return
      if (!done) return controller.enqueue(value)
      await this.#commitLate()
      this.exchange.countEnd()
      if (this.exchange.refusal(200) !== undefined) throw new Error('A change of the session was not stored')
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
    const { facade } = this.methods
    return facade === undefined ? undefined : sessionBehind(facade)
  }

  async #commitLate(): Promise<void> {
    this.#commitsLate = false
    await new Promise<void>(resolve =>
      this.exchange.writes.whenFresh(() => {
        // With `detect: 'get'` or `'all'`, a second commit would write everything again.
        if (hasChanges(this.#current)) this.exchange.commit('body')
        resolve()
      }),
    )
    if (this.exchange.writes.isAwaitingReceipts)
      await new Promise<void>(resolve => this.exchange.writes.afterReceipts(resolve))
  }
}

/** A browser keeps one cookie for each name, domain and path. */
function placeOf(cookie: string): string {
  const [domain, path] = [/; Domain=\.?([^;]*)/, /; Path=([^;]*)/].map(attribute => attribute.exec(cookie)?.[1])
  return [nameOf(cookie), domain?.toLowerCase(), path].join(';')
}

/** Calls `check` whenever code around our handler changes how a response may be cached. */
function afterCacheHeaders(headers: Headers, check: () => void): void {
  let isChecking = false
  for (const method of ['set', 'append', 'delete'] as const) {
    const change = headers[method].bind(headers)
    const value = (name: string, text: string): void => {
      change(name, text)
      if (isChecking || !CACHING.test(name)) return
      isChecking = true
      check()
      isChecking = false
    }
    Object.defineProperty(headers, method, { value, configurable: true, writable: true })
  }
}

/** Whether a body is passed on untouched. Bun chooses a missing type by the body, and could not do so for a stream. */
function hasFixedBody({ headers }: Response): boolean {
  return headers.has('content-length') || ('bun' in process.versions && !headers.has('content-type'))
}

/** `@hono/node-server` keeps a string as it is, and sends it with its length. Reading `body` would turn it into a stream. */
function isPlainText(response: Response): boolean {
  const cache = Object.getOwnPropertySymbols(response).find(({ description }) => description === 'cache')
  return cache !== undefined && typeof Reflect.get(response, cache)?.[1] === 'string'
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
