import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { ServerHttp2Session } from 'node:http2'
import type { Clock } from '../../base/runtime/runtime.js'
import { Http2Connections } from './http2-connections.js'

/** How often to poll for connections that have become idle: a request with keep-alive leaves one behind. */
const POLL_MS = 50
/** A request may be on its way on an idle connection, also on one that was just accepted. So these stay open for some polls. */
const IDLE_POLLS = 5

/** The methods that are used of a server of `node:http`, `node:https` or `node:http2`. */
export interface EndableServer {
  on?(event: 'session', listener: (session: ServerHttp2Session) => void): unknown
  listenerCount?(event: string): number
  prependListener(event: 'request', listener: (req: IncomingMessage, res: ServerResponse) => void): unknown
  off(event: 'request', listener: (req: IncomingMessage, res: ServerResponse) => void): unknown
  close(callback?: (error?: Error) => void): unknown
  getConnections?(callback: (error: Error | null, count: number) => void): unknown
  closeIdleConnections?(): void
  closeAllConnections?(): void
}

/** Shuts a server down. From the start, each response asks clients to open their next connection elsewhere. */
export class ServerEnd {
  readonly #server: EndableServer
  readonly #clock: Clock
  readonly #http2: Http2Connections | undefined

  constructor(server: EndableServer, clock: Clock) {
    this.#server = server
    this.#clock = clock
    // Run before the application, which may send its headers at once. An HTTP/2 server without a `request` listener
    // serves streams: with one, Node would read their data.
    if (server.listenerCount?.('request') !== 0) server.prependListener('request', sayClose)
    this.#http2 = hasEvents(server) ? Http2Connections.of(server) : undefined
    this.#http2?.sendAway()
  }

  /**
   * Accepts no new connections, and waits for running requests. After `timeoutMs`, or when the signal is aborted, it
   * closes the remaining connections and resolves with their number. These include upgraded ones (WebSocket), which the
   * application has to end, and those that browsers opened in advance. Never rejects.
   */
  close(timeoutMs: number, signal: AbortSignal): Promise<number> {
    const server = this.#server
    return new Promise(resolve => {
      const deadline = this.#clock.monotonic() + timeoutMs
      let polls = 0
      let timer = this.#clock.setTimer(POLL_MS, () => poll())
      const finish = (cut: number): void => {
        timer.cancel()
        signal.removeEventListener('abort', cutAll)
        server.off('request', sayClose)
        this.#http2?.reset()
        resolve(cut)
      }
      const cutAll = (): void => {
        server.closeIdleConnections?.()
        connections(server, count => {
          this.#http2?.destroy()
          // An HTTP/2 server that also accepts HTTP/1 has such connections, but lacks this method.
          // An `import` of the module would load Node's WebSocket client at each start, which takes 0.3 s.
          const { closeAllConnections = process.getBuiltinModule('node:http').Server.prototype.closeAllConnections } =
            server
          closeAllConnections.call(server as Server)
          finish(count)
        })
      }
      const poll = (): void => {
        if (this.#clock.monotonic() >= deadline) return cutAll()
        if (++polls >= IDLE_POLLS) server.closeIdleConnections?.()
        this.#http2?.close()
        timer = this.#clock.setTimer(POLL_MS, poll)
      }
      signal.addEventListener('abort', cutAll, { once: true })
      // If the server is not running, it calls back with an error. Then there is nothing to wait for.
      stopAccepting(server, () => finish(0))
      if (signal.aborted) cutAll()
    })
  }
}

/** Node's `close` would also close the idle connections at once. */
function stopAccepting(server: EndableServer, closed: () => void): void {
  const { closeIdleConnections } = server
  if (closeIdleConnections === undefined) return void server.close(closed)
  server.closeIdleConnections = keepOpen
  server.close(closed)
  server.closeIdleConnections = closeIdleConnections
}

function keepOpen(): void {}

function sayClose(req: IncomingMessage, res: ServerResponse): void {
  if (req.httpVersionMajor < 2 && !res.headersSent) res.setHeader('Connection', 'close')
}

function hasEvents(server: EndableServer): server is EndableServer & Required<Pick<EndableServer, 'on'>> {
  return typeof server.on === 'function'
}

function connections(server: EndableServer, done: (count: number) => void): void {
  if (server.getConnections === undefined) return done(0)
  server.getConnections((error, count) => done(error === null ? count : 0))
}
