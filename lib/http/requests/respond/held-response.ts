import { Buffer } from 'node:buffer'
import type { ServerResponse } from 'node:http'
import type { Duplex } from 'node:stream'
import { SessionUnavailableError } from '../../../base/errors.js'
import { pulse } from '../../../base/runtime/node-clock.js'
import { warn } from '../../../base/warnings.js'
import { describesResult, type OwnResponse } from './refusal.js'

/** All copies of the library use the same symbol, because their middleware can hold the same response. */
const HELD: unique symbol = Symbol.for('tribeline.held-response')

/** A stream may never finish, so a call that closes its connection waits no longer than this. */
const CLOSE_WAIT_MS = 1_000

type Holdable = ServerResponse & { [HELD]?: HeldResponse | undefined }

/** These getters stay after the release, because V8 needs long to delete a property. */
const [HEADERS_SENT, WRITABLE_ENDED] = ['headersSent', 'writableEnded'].map(name => ({
  configurable: true,
  get(this: Holdable): unknown {
    return this[HELD] !== undefined || Reflect.get(Object.getPrototypeOf(this), name, this)
  },
})) as [PropertyDescriptor, PropertyDescriptor]

/**
 * Holds a response until the returned function is called, which takes the function that sends it. If a response has several holds,
 * they can be released in any order, and it is sent after the last one.
 */
export function holdResponse(res: Holdable): (send?: () => void) => void {
  res[HELD] ??= new HeldResponse(res)
  return res[HELD].hold()
}

/**
 * A response that the application has ended, and that waits for a write. It behaves like one that has left: its status, headers
 * and body are fixed. Otherwise a second `send`, or an error handler, would change it.
 */
class HeldResponse {
  readonly #res: ServerResponse
  readonly #restore: () => void
  /** Calls that came after the end. They are made after the real end, so that they fail as Node lets them fail. */
  readonly #late: (() => unknown)[] = []
  readonly #sends: (() => void)[] = []
  #holds = 0

  constructor(res: Holdable) {
    this.#res = res
    const { statusCode, setHeader, appendHeader, setHeaders, removeHeader, writeHead, flushHeaders, write, end } = res
    // HTTP/2 has no status message, and warns if somebody reads it.
    const statusMessage = streamOf(res) === undefined ? res.statusMessage : undefined
    const restoreSocket = this.#holdSocket()
    const restore = (): void => {
      res[HELD] = undefined
      res.statusCode = statusCode
      if (streamOf(res) === undefined) res.statusMessage = statusMessage as string
      res.setHeader = setHeader
      res.appendHeader = appendHeader
      res.setHeaders = setHeaders
      res.removeHeader = removeHeader
      res.writeHead = writeHead
      res.flushHeaders = flushHeaders
      res.write = write
      res.end = end
      restoreSocket?.()
    }
    const lateWrite = (...args: unknown[]) => this.#later(() => Reflect.apply(res.write, res, args), false)
    const lateEnd = (...args: unknown[]) => this.#later(() => Reflect.apply(res.end, res, args), res)
    this.#restore = restore
    res.setHeader = res.appendHeader = res.setHeaders = res.removeHeader = res.writeHead = refuseHeaders
    res.flushHeaders = ignore
    res.write = lateWrite
    res.end = lateEnd
    Object.defineProperty(res, 'headersSent', HEADERS_SENT)
    Object.defineProperty(res, 'writableEnded', WRITABLE_ENDED)
  }

  hold(): (send?: () => void) => void {
    this.#holds++
    return send => {
      if (send !== undefined) this.#sends.push(send)
      if (--this.#holds === 0) this.#release()
    }
  }

  /** Node throws for an invalid status or body. The handler has returned by now, so that would end the process. */
  #release(): void {
    this.#restore()
    try {
      for (const send of this.#sends) send()
      // Node emits no error for a late call once the response has closed. Here they all come before that, and must not end the process.
      if (this.#late.length > 0) this.#res.on('error', ignore)
      for (const call of this.#late) call()
    } catch (error) {
      breakResponse(this.#res)
      warn('TRIBELINE_RESPONSE_FAILED', `A response could not be sent: ${String(error)}`)
    }
  }

  #later<T>(call: () => unknown, result: T): T {
    this.#late.push(call)
    return result
  }

  /** Earlier middleware, such as compression, can need more time after the release to end the response. */
  #closeLater<T>(close: () => unknown, result: T): T {
    const res = this.#res
    let isDue = true
    const closeOnce = (): boolean => {
      if (isDue) close()
      isDue = false
      return false
    }
    return this.#later(() => {
      if (isResponseOver(res)) return close()
      res.once('finish', closeOnce)
      return pulse(CLOSE_WAIT_MS, closeOnce)
    }, result)
  }

  /** If a handler throws after its response, Express closes the connection. So can the handler. The response must leave first. */
  #holdSocket(): (() => void) | undefined {
    const res = this.#res
    const socket = socketOf(res)
    if (socket === undefined) return undefined
    const { destroy, end } = socket
    const lateDestroy: typeof destroy = error =>
      error || res.destroyed ? destroy.call(socket, error) : this.#closeLater(() => socket.destroy(), socket)
    const lateEnd = (...args: unknown[]) => this.#closeLater(() => Reflect.apply(socket.end, socket, args), socket)
    socket.destroy = lateDestroy
    socket.end = lateEnd
    return () => {
      socket.destroy = destroy
      socket.end = end
    }
  }
}

function ignore(): void {}

function refuseHeaders(): never {
  const error = new Error('Cannot set headers after they are sent to the client')
  throw Object.assign(error, { code: 'ERR_HTTP_HEADERS_SENT' })
}

/** The arguments of an `end` that waits. The application may use its buffer again. */
export function fixedBody(args: readonly unknown[]): unknown[] {
  return args.map(arg => (arg instanceof Uint8Array ? Buffer.from(arg) : arg))
}

/** Keeps what is written to a response in this process, until the returned function is called. HTTP/2 sends its headers anyway. */
export function corkOutput(res: ServerResponse): () => void {
  const output = streamOf(res) ?? res.socket
  output?.cork?.()
  return () => {
    if (!isResponseOver(res)) output?.uncork?.()
  }
}

/** Node's `end` uncorks the socket. This puts that off until the returned function is called. Use it once at a time. */
export function keepCorked(res: ServerResponse): () => void {
  const socket = socketOf(res)
  if (socket === undefined) return ignore
  const { uncork } = socket
  let calls = 0
  const lateUncork = (): void => void calls++
  socket.uncork = lateUncork
  return () => {
    socket.uncork = uncork
    for (; calls > 0; calls--) socket.uncork()
  }
}

/** Sets the status and the headers, and removes those that describe the application's response. */
export function setHead(res: ServerResponse, { status, headers }: OwnResponse): void {
  for (const name of res.getHeaderNames()) if (describesResult(name)) res.removeHeader(name)
  res.statusCode = status
  if (res.req?.httpVersionMajor !== 2) res.statusMessage = ''
  for (const [name, value] of Object.entries(headers)) res.setHeader(name, value)
}

/** As {@link setHead}, if the application is already writing its response. What it writes is then ignored. */
export function replaceResponse(res: ServerResponse, refusal: OwnResponse): void {
  setHead(res, refusal)
  // Node has no public way to drop a body. Where this flag has no effect, the client gets the body with the error status.
  const internals = res as { _hasBody?: boolean }
  if (internals._hasBody === undefined) return
  internals._hasBody = false
  res.setHeader('Content-Length', 0)
}

/** Ends a response so that its client sees a failure. */
export function breakResponse(res: ServerResponse): void {
  // Without an error, an HTTP/2 stream would end normally.
  res.destroy(streamOf(res) && new SessionUnavailableError())
}

/** Whether a response is complete or its client has hung up. */
export function isResponseOver(res: ServerResponse): boolean {
  // An HTTP/2 response does not say whether its stream is gone.
  return res.destroyed || res.writableEnded || streamOf(res)?.destroyed === true
}

/** HTTP/2 shares its socket between responses. */
function socketOf(res: ServerResponse): Duplex | undefined {
  return streamOf(res) === undefined ? (res.socket ?? undefined) : undefined
}

function streamOf(res: ServerResponse): Duplex | undefined {
  return (res as { stream?: Duplex }).stream
}
