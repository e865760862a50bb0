import type { IncomingMessage, OutgoingHttpHeader, OutgoingHttpHeaders, ServerResponse } from 'node:http'
import { Http2Connections } from '../service/http2-connections.js'
import { breakResponse, corkOutput, endLate, isResponseOver, showAsSent } from './held-response.js'
import { isSecureRequest, urlOf } from './node-request.js'
import { replaceResponse, setHead } from './refusal.js'
import { endUse } from './running-accesses.js'
import { SessionExchange } from './session-exchange.js'
import type { SessionGate } from './session-gate.js'

/** A request and response of `node:http`. `attach` has it called when the response is written. */
export class NodeExchange extends SessionExchange<IncomingMessage> {
  /** The copy of the library whose hooks on the prototype call this. Undefined if the response has its own hooks. */
  hookedBy: symbol | undefined
  override readonly request: IncomingMessage
  readonly #res: ServerResponse
  /** Whether `end` was called and waits. */
  #held = false
  /** Whether `end` has decided on the headers. */
  #isEnding = false

  constructor(gate: SessionGate<IncomingMessage>, req: IncomingMessage, res: ServerResponse) {
    super(gate, req.headers.cookie)
    this.request = req
    this.#res = res
    Http2Connections.note(req)
  }

  /** Whether `req.session` is the {@link facade}. */
  get showsFacade(): boolean {
    return true
  }

  override get method(): string | undefined {
    return this.request.method
  }

  override header(name: 'accept' | 'cookie' | 'upgrade'): string | undefined {
    return this.request.headers[name]
  }

  override get url(): string {
    return urlOf(this.request)
  }

  override get isSecure(): boolean {
    return isSecureRequest(this.request, this.gate)
  }

  protected override get areHeadersSent(): boolean {
    return this.#res.headersSent
  }

  protected override get isOver(): boolean {
    return isResponseOver(this.#res)
  }

  /** Takes the place of `res.writeHead`. `original`: the function that was there before. */
  writeHead(original: ServerResponse['writeHead'], args: unknown[]): ServerResponse {
    const res = this.#res
    if (this.isClosed || this.#isEnding) return Reflect.apply(original, res, args) as ServerResponse
    const cookies = this.commitAndTakeCookies('head')
    const refusal = this.refusal(Number(args[0]))
    if (refusal !== undefined) {
      replaceResponse(res, refusal)
      addCookies(res, [], this.withoutOutdated(cookies))
      return original.call(res, refusal.status)
    }
    addCookies(res, args, cookies)
    if (this.isAwaitingReceipts) this.#corkUntilReceipts()
    return Reflect.apply(original, res, args) as ServerResponse
  }

  /** A client acts on a redirect, or on a body of known length, without waiting for `end`. So it must not get them yet. */
  #corkUntilReceipts(): void {
    const res = this.#res
    const uncork = corkOutput(res)
    this.afterReceipts(() => {
      if (this.refusal(res.statusCode) === undefined) uncork()
      else breakResponse(res)
    })
  }

  /** Takes the place of `res.end`. `original`: the function that was there before. */
  end(original: ServerResponse['end'], args: unknown[]): ServerResponse {
    if (this.isClosed) {
      endUse(this)
      return Reflect.apply(original, this.#res, args) as ServerResponse
    }
    // `end` was called before and waits. It has already fixed what will be sent.
    if (this.#held) return this.#res
    if (this.isFresh) this.#finish(original, args)
    else this.#finishLater(original, args)
    return this.#res
  }

  #finishLater(original: ServerResponse['end'], args: unknown[]): void {
    this.#held = true
    showAsSent(this.#res, true)
    this.whenFresh(() => {
      showAsSent(this.#res, false)
      this.#held = false
      endLate(this.#res, () => this.#finish(original, args))
    })
  }

  #finish(original: ServerResponse['end'], args: unknown[]): void {
    const res = this.#res
    endUse(this)
    if (res.headersSent) {
      if (!res.writableEnded) this.commit('end')
    } else addCookies(res, [], this.commitAndTakeCookies('end'))
    this.#isEnding = true
    if (!this.isAwaitingReceipts || res.writableEnded) return this.#send(original, args)
    this.#held = true
    this.#endAfterReceipts(original, args)
  }

  #endAfterReceipts(original: ServerResponse['end'], args: unknown[]): void {
    const res = this.#res
    showAsSent(res, true)
    this.afterReceipts(() => {
      showAsSent(res, false)
      if (!res.headersSent) {
        const cookies = listOf(res.getHeader('Set-Cookie'))
        const left = this.withoutOutdated(cookies)
        if (left.length < cookies.length) res.setHeader('Set-Cookie', left)
      }
      endLate(res, () => this.#send(original, args))
    })
  }

  /** Ends the response. If a change was dropped, the client gets an error status, or else a broken response. */
  #send(original: ServerResponse['end'], args: unknown[]): void {
    const res = this.#res
    const refusal = this.refusal(res.statusCode)
    if (refusal === undefined) Reflect.apply(original, res, args)
    else if (res.headersSent) breakResponse(res)
    else {
      setHead(res, refusal)
      Reflect.apply(
        original,
        res,
        args.filter(arg => typeof arg === 'function'),
      )
    }
  }
}

/** Adds `Set-Cookie` headers to those that the application has set or passes to `writeHead` in `args`. */
export function addCookies(res: ServerResponse, args: unknown[], cookies: readonly string[]): void {
  if (cookies.length === 0) return
  const headers = args.find(arg => typeof arg === 'object' && arg !== null)
  if (Array.isArray(headers) && hasSetCookie(headers)) {
    const pairs = Array.isArray(headers[0])
    const more = cookies.flatMap<unknown>(value => (pairs ? [['Set-Cookie', value]] : ['Set-Cookie', value]))
    args[args.indexOf(headers)] = [...headers, ...more]
    return
  }
  const map = Array.isArray(headers) ? undefined : (headers as OutgoingHttpHeaders | undefined)
  const name = Object.keys(map ?? {}).find(key => key.toLowerCase() === 'set-cookie')
  if (map !== undefined && name !== undefined) {
    args[args.indexOf(map)] = { ...map, [name]: [...listOf(map[name]), ...cookies] }
    return
  }
  res.setHeader('Set-Cookie', [...listOf(res.getHeader('Set-Cookie')), ...cookies])
}

function hasSetCookie(headers: readonly unknown[]): boolean {
  const names = Array.isArray(headers[0])
    ? headers.map(pair => (pair as unknown[])[0])
    : headers.filter((_, index) => index % 2 === 0)
  return names.some(name => String(name).toLowerCase() === 'set-cookie')
}

function listOf(header: OutgoingHttpHeader | undefined): string[] {
  if (header === undefined) return []
  return Array.isArray(header) ? header : [String(header)]
}
