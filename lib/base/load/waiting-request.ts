// A wait in the request queue must not cost a request any of its input.
import type { IncomingMessage } from 'node:http'

const paused = new WeakSet<object>()

/** Whether input would be lost during a wait: the first messages of a WebSocket, or a body to which somebody listens already. */
export function mustNotWait(request: IncomingMessage): boolean {
  if (request.headers.upgrade?.toLowerCase() === 'websocket') return true
  return request.readableFlowing === true && hasUnreadBody(request)
}

/** Whether the request has a body that the application has not read to its end. */
export function hasUnreadBody({ headers, readableEnded }: IncomingMessage): boolean {
  return !readableEnded && (Number(headers['content-length']) > 0 || headers['transfer-encoding'] !== undefined)
}

/** Node discards an unread body when it sees that the client has hung up. So the connection is not read during the wait. */
export function keepBody(request: IncomingMessage, wait: Promise<void>): void {
  const { socket } = request
  if (!hasUnreadBody(request) || request.httpVersionMajor !== 1) return
  // An injected request has no real socket.
  if (typeof socket?.pause !== 'function' || paused.has(socket)) return
  const pause = (): void => void socket.pause()
  // Node resumes the socket at the end of the body.
  paused.add(socket.on('resume', pause).pause())
  void wait.then(() => paused.delete(socket.off('resume', pause).resume()))
}
