import type { IncomingMessage, ServerResponse } from 'node:http'
import { SessionUnavailableError } from '../../../base/errors.js'
import { removeCookies } from '../../cookies/shared-caches.js'
import { Http2Connections } from '../../service/http2-connections.js'
import { callAfter } from '../after-wait.js'
import {
  breakResponse,
  corkOutput,
  fixedBody,
  isResponseOver,
  replaceResponse,
  setHead,
} from '../respond/held-response.js'
import { addCookies, guardHeaders, headersOf } from '../respond/node-headers.js'
import { ResponseOutlet } from '../respond/response-outlet.js'
import { type Carrier, SessionExchange } from '../session-exchange.js'
import type { SessionGate } from '../session-gate.js'
import { endUse, runningUses } from '../use/running-accesses.js'
import { SessionMethods } from '../use/session-methods.js'
import { METHODS, type NodeMethods } from './node-hooks.js'
import { carryOut, isUpgrade, NodeRequest } from './node-request.js'

/** A request and response of `node:http`. */
export class NodeCarrier extends NodeRequest implements Carrier<IncomingMessage> {
  readonly exchange: SessionExchange<IncomingMessage>
  protected outlet!: ResponseOutlet
  protected readonly response: ServerResponse
  /** Whether `end` has decided on the headers. */
  #isEnding = false
  #ignoresEnd = false

  constructor(
    gate: SessionGate<IncomingMessage>,
    res: ServerResponse,
    ...request: ConstructorParameters<typeof NodeRequest>
  ) {
    super(...request)
    this.response = res
    this.exchange = new SessionExchange(gate, this)
    Http2Connections.note(this.request)
  }

  get areHeadersSent(): boolean {
    return this.response.headersSent
  }

  get isOver(): boolean {
    return isResponseOver(this.response)
  }

  override get isGone(): boolean {
    return this.isOver
  }

  get isUpgrade(): boolean {
    return isUpgrade(this.request)
  }

  get dropsCookies(): boolean {
    return isInner(this.response)
  }

  /** Calls `proceed` when the request may go on with its session, or `next` if it goes on without one. Otherwise it responds. */
  admit(next: (error?: Error) => void, proceed: () => void): void {
    carryOut(this.exchange.admit(), this.response, next, proceed)
  }

  /** Gives the request its session, and has this object called when the response's headers are sent and when it ends. */
  attach(methods: NodeMethods = new SessionMethods(this.exchange)): void {
    ;(this.request as { [METHODS]?: NodeMethods })[METHODS] = methods
    this.outlet = new ResponseOutlet(this.response, this)
  }

  /** Takes the place of `res.writeHead`. */
  writeHead(args: unknown[]): ServerResponse {
    const res = this.response
    if (this.exchange.isClosed || this.#isEnding) return this.#sendHead(args)
    const cookies = this.exchange.takeCookies('head')
    const refusal = this.exchange.refusal(Number(args[0]))
    if (refusal !== undefined) {
      replaceResponse(res, refusal)
      addCookies(res, [], this.exchange.cookies.withoutOutdated(cookies, this.exchange.loaded))
      return this.outlet.writeHead([refusal.status])
    }
    addCookies(res, args, cookies)
    if (this.exchange.writes.isAwaitingReceipts) this.#corkUntilReceipts()
    return this.#sendHead(args)
  }

  #sendHead(args: unknown[]): ServerResponse {
    const res = this.response
    const { privateCookies } = this.exchange
    if (privateCookies !== undefined && !res.headersSent) guardHeaders(res, args, privateCookies)
    return this.outlet.writeHead(args)
  }

  /** A client acts on a redirect, or on a body of known length, without waiting for `end`. So it must not get them yet. */
  #corkUntilReceipts(): void {
    const res = this.response
    const uncork = corkOutput(res)
    this.exchange.writes.afterReceipts(() => {
      if (this.exchange.refusal(res.statusCode) === undefined) uncork()
      else breakResponse(res)
    })
  }

  /** Takes the place of `res.end`. */
  end(args: unknown[]): ServerResponse {
    if (this.#ignoresEnd) return this.response
    const { formerStore, policy, isClosed } = this.exchange
    if (formerStore === undefined || isClosed || this.isOver) this.#end(args)
    else this.#endAfter(formerStore.writeLast(), fixedBody(args))
    // express-session ignores a second `end`.
    this.#ignoresEnd = policy !== undefined
    return this.response
  }

  #endAfter(written: Promise<unknown>, args: unknown[]): void {
    const end = this.outlet.hold(() => this.#end(args))
    callAfter(written, end)
  }

  #end(args: unknown[]): void {
    const { exchange } = this
    if (exchange.isClosed) {
      this.#isEnding = true
      endUse(exchange)
      return void this.outlet.end(args)
    }
    exchange.beginLogin()
    if (exchange.writes.isFresh) this.#finish(args)
    else if (isInner(this.response)) this.#endInner(args, false)
    else this.#finishLater(fixedBody(args))
  }

  #finishLater(args: unknown[]): void {
    this.exchange.writes.whenFresh(this.outlet.hold(() => this.#finish(args)))
  }

  #finish(args: unknown[]): void {
    const { exchange, response: res } = this
    endUse(exchange)
    if (!res.headersSent) addCookies(res, [], exchange.takeCookies('end'))
    else if (!res.writableEnded) {
      exchange.commit('end')
      exchange.countEnd()
    }
    if (!exchange.writes.isAwaitingReceipts) this.#send(args)
    else if (isInner(res)) this.#endInner(args, true)
    else if (res.writableEnded) this.#send(args)
    else this.#endAfterReceipts(fixedBody(args))
  }

  /** An inner response cannot be held, so the response that the client gets waits in its place. */
  #endInner(args: unknown[], isCommitted: boolean): void {
    const { exchange } = this
    const { writes } = exchange
    this.#send(args)
    if (exchange.isClosed) return
    const settled = new Promise<unknown>(resolve => {
      if (isCommitted) writes.afterReceipts(() => resolve(undefined))
      else exchange.conclude('end', resolve)
    })
    // Only the cookies that Nuxt passes on link the two requests. So all running requests with these cookies wait.
    for (const outer of runningUses()) {
      if (!(outer instanceof SessionExchange && outer.carrier instanceof NodeCarrier)) continue
      if (outer.carrier.dropsCookies || outer.carrier.header('cookie') !== this.header('cookie')) continue
      const passOnFailure = (): void => {
        if (exchange.refusal(200) !== undefined) outer.refuse(writes.lostBy ?? new SessionUnavailableError())
      }
      outer.writes.awaitToo(settled.then(passOnFailure))
    }
  }

  #endAfterReceipts(args: unknown[]): void {
    const res = this.response
    const send = (): void => {
      const outdated = res.headersSent ? [] : this.exchange.cookies.outdated(this.exchange.loaded)
      if (outdated.length > 0) removeCookies(headersOf(res), { has: cookie => outdated.includes(cookie) })
      this.#send(args)
    }
    this.exchange.writes.afterReceipts(this.outlet.hold(send))
  }

  /** Ends the response. If a change was dropped, the client gets an error status, or else a broken response. */
  #send(args: unknown[]): void {
    const res = this.response
    this.#isEnding = true
    const refusal = this.exchange.refusal(res.statusCode)
    if (refusal === undefined) this.outlet.end(args)
    else if (res.headersSent) breakResponse(res)
    else {
      setHead(res, refusal)
      this.outlet.end(args.filter(arg => typeof arg === 'function'))
    }
  }
}

/** While Nuxt renders a page, it calls its own routes without a socket, and takes their body as soon as `end` returns. */
function isInner(res: ServerResponse): boolean {
  return '__unenv__' in res
}
