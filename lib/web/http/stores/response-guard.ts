import type { IncomingMessage, ServerResponse } from 'node:http'
import { SessionUnavailableError } from '../../../base/errors.js'
import { SendError } from '../../../channel/send-error.js'
import { breakResponse, corkOutput, endLate, isResponseOver, showAsSent } from '../requests/held-response.js'
import { type OwnResponse, refusalOf, replaceResponse } from '../requests/refusal.js'
import type { Callback } from './callbacks.js'

/** Not a WeakMap, whose entries outlive the cheap garbage collections and would keep each response alive: 2 to 10 % more CPU. */
const GUARD = Symbol('guard')

/** The response of a request. Express puts it on the request. With Connect and Fastify only the socket knows it. */
export function responseOf(req: IncomingMessage | undefined): ServerResponse | undefined {
  const { res, socket } = (req ?? {}) as { res?: ServerResponse; socket?: { _httpMessage?: ServerResponse | null } }
  return res ?? (req !== undefined && socket?._httpMessage?.req === req ? socket._httpMessage : undefined)
}

/**
 * Call it before a store writes. The responses do not end before the returned callback is called, and they report no success
 * if it gets an error. Session libraries do not see to that: express-session finishes its response after a failed save, and many
 * applications ignore the error of `destroy`.
 */
export function guarded(
  responses: readonly (ServerResponse | undefined)[],
  callback: Callback<[]> | undefined,
): Callback<[]> | undefined {
  const held: ResponseGuard[] = []
  for (const res of responses) if (res !== undefined && !isResponseOver(res)) held.push(guardOf(res).hold())
  if (held.length === 0) return callback
  return error => {
    for (const guard of held) guard.settle(error)
    try {
      callback?.(error)
    } finally {
      for (const guard of held) guard.release()
    }
  }
}

/**
 * Call it when a request gets its session, before later middleware such as `compression` takes `res.end` for itself.
 * `beforeEarlyHeaders` is called if the headers are made before `end`, as for a stream.
 */
export function guardResponse(res: ServerResponse, beforeEarlyHeaders: () => void): void {
  guardOf(res).beforeEarlyHeaders = beforeEarlyHeaders
}

function guardOf(res: ServerResponse & { [GUARD]?: ResponseGuard }): ResponseGuard {
  res[GUARD] ??= new ResponseGuard(res)
  return res[GUARD]
}

class ResponseGuard {
  beforeEarlyHeaders: (() => void) | undefined
  readonly #res: ServerResponse
  #pending = 0
  #uncork: (() => void) | undefined
  #delayedEnd: (() => void) | undefined
  #refusal: OwnResponse | undefined
  /** Whether a write is lost for good. After other errors the application can change the session and save it again. */
  #isLost = false
  #isEnding = false

  constructor(res: ServerResponse) {
    this.#res = res
    const { end, writeHead } = res
    res.end = ((...args: unknown[]) => this.#end(end, args)) as ServerResponse['end']
    res.writeHead = ((...args: unknown[]) => this.#writeHead(writeHead, args)) as ServerResponse['writeHead']
  }

  hold(): this {
    this.#pending++
    // express-session sends all but the last byte before the write is acknowledged. Corked, the response leaves in one piece.
    // With three servers under full load, requests that write need a tenth less CPU, and there are 14 % more of them per second.
    this.#uncork ??= corkOutput(this.#res)
    return this
  }

  settle(error: unknown): void {
    this.#pending--
    // After a SendError the write is kept, but short of copies.
    const isDropped = error !== undefined && error !== null && !(error instanceof SendError)
    if (!this.#isLost) this.#refusal = isDropped ? refusalOf(error) : undefined
    this.#isLost ||= error instanceof SessionUnavailableError
    if (this.#delayedEnd === undefined) this.#breakIfDropped()
  }

  release(): void {
    if (this.#pending > 0) return
    const [end, uncork] = [this.#delayedEnd, this.#uncork]
    this.#delayedEnd = undefined
    this.#uncork = undefined
    end?.()
    uncork?.()
  }

  #end(original: ServerResponse['end'], args: unknown[]): ServerResponse {
    const res = this.#res
    if (this.#delayedEnd !== undefined) return res
    if (this.#pending > 0 && !this.#isEnding) {
      showAsSent(res, true)
      this.#delayedEnd = () => {
        showAsSent(res, false)
        endLate(res, () => this.#end(original, args))
      }
      return res
    }
    this.#isEnding = true
    return this.#breakIfDropped() ? res : Reflect.apply(original, res, args)
  }

  #writeHead(original: ServerResponse['writeHead'], args: unknown[]): ServerResponse {
    const res = this.#res
    if (!this.#isEnding) this.beforeEarlyHeaders?.()
    const refusal = this.#refusal
    if (refusal === undefined || Number(args[0]) >= 400) return Reflect.apply(original, res, args)
    replaceResponse(res, refusal)
    // express-session passes the error on after the response, and Express then closes the connection.
    res.shouldKeepAlive = false
    return original.call(res, refusal.status)
  }

  /** Breaks a response whose headers report a success that did not happen. Returns whether it did. */
  #breakIfDropped(): boolean {
    const res = this.#res
    const breaks = this.#refusal !== undefined && res.headersSent && res.statusCode < 400
    if (breaks) breakResponse(res)
    return breaks
  }
}
