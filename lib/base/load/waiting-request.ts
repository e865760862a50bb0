// A wait in the request queue must not cost a request any of its input.
import type { IncomingMessage } from 'node:http'
import type { Http2ServerRequest } from 'node:http2'
import { Readable } from 'node:stream'

const paused = new WeakSet<object>()

/**
 * Whether input could be lost during a wait: the first messages of a WebSocket, a body to which somebody listens already, or a body
 * that {@link keepBody} cannot protect, because HTTP/2 shares its connection.
 */
export function mustNotWait(request: IncomingMessage): boolean {
  if (request.headers.upgrade?.toLowerCase() === 'websocket') return true
  return (request.readableFlowing === true || request.httpVersionMajor === 2) && hasUnreadBody(request)
}

/** Whether the request has a body that the application has not read to its end. */
export function hasUnreadBody(request: IncomingMessage & Partial<Pick<Http2ServerRequest, 'stream'>>): boolean {
  const { headers, readableEnded, stream } = request
  const hasUnknownLength = headers['transfer-encoding'] !== undefined || stream?.endAfterHeaders === false
  return !readableEnded && (hasUnknownLength || Number(headers['content-length']) > 0)
}

/** Node discards an unread body when it sees that the client has hung up. So the connection is not read during the wait. */
export function keepBody(request: IncomingMessage, wait: Promise<void>): void {
  const { socket } = request
  // An injected request has no real socket.
  if (!hasUnreadBody(request) || !(socket instanceof Readable) || paused.has(socket)) return
  const pause = (): void => void socket.pause()
  // Node resumes the socket at the end of the body.
  paused.add(socket.on('resume', pause).pause())
  void wait.then(() => paused.delete(socket.off('resume', pause).resume()))
}
