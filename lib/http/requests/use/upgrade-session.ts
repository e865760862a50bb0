import type { IncomingMessage } from 'node:http'
import type { Session } from '../../../sessions/session/session.js'
import type { AfterStart } from '../admit/after-start.js'
import { NodeRequest } from '../carriers/node-request.js'
import { gateOf, type SessionGate } from '../session-gate.js'
import type { ClusterSessionOptions } from '../session-options.js'
import { SignOnVisit } from './sign-on.js'

/**
 * Finds the session of an `upgrade` request (WebSocket), which does not pass through middleware. Pass the same options
 * as to the middleware.
 *
 * The returned function resolves with the session that the request's cookie names. Like the middleware, it first waits
 * until this member has what the client wrote at another one. It resolves with undefined if there is no such session,
 * if `filter` or the cookie's path excludes the request, or if the client has hung up. It never throws.
 *
 * The session object shows the session as it was when the connection opened. Call `cluster.sessions.find(session.id)`
 * to read or commit later, and `touch` from time to time, because the connection alone does not keep the session alive.
 *
 * ```ts
 * const sessionOfUpgrade = upgradeSession({ cluster, secret })
 * server.on('upgrade', async (req, socket, head) => {
 *   socket.on('error', () => socket.destroy())   // without a listener, a client that hangs up would end the process
 *   const session = await sessionOfUpgrade(req)
 *   if (session === undefined) return void socket.end('HTTP/1.1 401 Unauthorized\r\nConnection: close\r\n\r\n')
 *   const over = AbortSignal.any([session.signal, cluster.signal])
 *   const end = () => socket.end()
 *   over.addEventListener('abort', end, { once: true })
 *   socket.once('close', () => over.removeEventListener('abort', end))
 *   // …
 * })
 * ```
 *
 * @throws {InvalidOptionError} if an option is unknown or has a wrong value
 */
export function upgradeSession(options: ClusterSessionOptions): (req: IncomingMessage) => Promise<Session | undefined> {
  return upgradesThrough(gateOf<IncomingMessage>(options))
}

/** See {@link upgradeSession}. */
export function upgradesThrough(
  start: AfterStart<SessionGate<IncomingMessage>>,
): (req: IncomingMessage) => Promise<Session | undefined> {
  return async function sessionOfUpgrade(req) {
    const gate = start.now ?? (await waited(start.wait(), req.socket))
    if (gate === undefined) return refuse(req)
    const { cookie } = req.headers
    if (gate.read(cookie).id === undefined) return undefined
    const wait = gate.admit(new NodeRequest(req))
    const admission = wait instanceof Promise ? await waited(wait, req.socket) : wait
    if (admission.kind === 'skip' || req.socket?.destroyed) return undefined
    if (admission.kind !== 'proceed') return refuse(req)
    // If the request has several session cookies, the wait may have changed which of them names a live session.
    const { id } = gate.read(cookie)
    const session = id === undefined ? undefined : gate.open(id, gate.view(req.url ?? '/', req))
    session?.touch()
    if (session === undefined || gate.signOn?.asksAlways !== true) return session
    const visit = new SignOnVisit(gate.signOn, cookie)
    await waited(
      visit.approve(() => session).catch(error => gate.report(error, req)),
      req.socket,
    )
    if (req.socket?.destroyed) return undefined
    visit.hideUnapproved(session)
    return session
  }
}

/** The application would respond that the client has no session. */
function refuse({ socket }: IncomingMessage): undefined {
  socket.on('error', () => {})
  socket.end('HTTP/1.1 503 Service Unavailable\r\nRetry-After: 1\r\nConnection: close\r\n\r\n')
}

/** Waits, and ignores errors of the socket. The application has no listener yet, so they would end the process. */
async function waited<T>(wait: Promise<T>, socket: IncomingMessage['socket']): Promise<T> {
  const ignore = (): void => {}
  socket.on('error', ignore)
  const result = await wait
  socket.off('error', ignore)
  return result
}
