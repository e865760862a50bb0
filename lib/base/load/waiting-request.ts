// A wait in the request queue must not cost a request any of its input or events.
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Http2ServerRequest } from 'node:http2'

/** By response, the waits that keep its connection paused. */
const pauses = new WeakMap<ServerResponse, Set<() => void>>()

/**
 * Whether something could be lost during a wait: the first messages of a WebSocket, a body to which somebody listens already, or
 * what {@link pauseConnection} cannot protect. It has no effect with HTTP/2 and AJP, and TLS can read a hang-up with the request.
 */
export function mustNotWait(request: IncomingMessage): boolean {
  const { headers, httpVersionMajor, readableFlowing, socket } = request
  if (headers.upgrade?.toLowerCase() === 'websocket') return true
  // The sockets of TLS and AJP have this property.
  if (headers.accept === 'text/event-stream' && (httpVersionMajor === 2 || 'encrypted' in Object(socket))) return true
  return (readableFlowing === true || httpVersionMajor === 2) && hasUnreadBody(request)
}

/** Whether the request has a body that the application has not read to its end. */
export function hasUnreadBody(request: IncomingMessage & Partial<Pick<Http2ServerRequest, 'stream'>>): boolean {
  const { headers, readableEnded, stream } = request
  const hasUnknownLength = headers['transfer-encoding'] !== undefined || stream?.endAfterHeaders === false
  return !readableEnded && (hasUnknownLength || Number(headers['content-length']) > 0)
}

/** The response that the connection of a request is about to send for it. Undefined for an upgrade, and with HTTP/2. */
export function pendingResponseOf(request: IncomingMessage | undefined): ServerResponse | undefined {
  const response = (request?.socket as { _httpMessage?: ServerResponse | null } | undefined)?._httpMessage
  return response && response.req === request ? response : undefined
}

/**
 * When Node sees that a client has hung up, it emits `close`, and discards the unread body and the client's address. A handler that
 * starts later would miss all three. So the connection is not read until the result is called, or the response has ended.
 */
export function pauseConnection(request: IncomingMessage | undefined): (() => void) | undefined {
  const response = pendingResponseOf(request)
  if (response === undefined || response.writableEnded) return undefined
  const { socket } = response.req
  // The stand-in socket of an injected request can only be written to.
  if (typeof socket.pause !== 'function') return undefined
  const waits = pauses.get(response) ?? new Set()
  const resume = (): void => void (waits.delete(resume) && waits.size === 0 && socket.resume())
  // Node resumes the socket at the end of the body. It reads again at that event, even if the stream is no longer flowing by then.
  const pause = (): void => void (waits.size > 0 && Object.assign(socket, { readableFlowing: true }).pause())
  if (!pauses.has(response)) {
    // The socket remembers the address, which the operating system forgets if the client resets the connection.
    void socket.remoteAddress
    socket.on('resume', pause)
    // Not `finish`, to which Node listens too. V8 can put an array of listeners into the old generation, where it keeps the response.
    response.on('prefinish', () => {
      socket.off('resume', pause)
      for (const end of waits) end()
    })
  }
  pauses.set(response, waits.add(resume))
  pause()
  return resume
}
