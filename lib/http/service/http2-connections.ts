import type { IncomingMessage } from 'node:http'
import type { Http2ServerRequest, ServerHttp2Session } from 'node:http2'
import { processWide } from '../../base/library-copies.js'

interface Watchable {
  on(event: 'session', listener: (session: ServerHttp2Session) => void): unknown
}

/** In a GOAWAY frame, this number means that all streams already on their way are still served. */
const LAST_STREAM_ID = 2 ** 31 - 1

/** Servers whose HTTP/2 connections are known. Node has no list of them. */
const WATCHED = processWide('http2Connections', () => new WeakMap<object, Http2Connections>())

/** The open HTTP/2 connections of one server. A server without HTTP/2 has none. */
export class Http2Connections {
  readonly #open = new Set<ServerHttp2Session>()
  #isEnding = false

  /** The connections of a server. The first call starts watching for new ones. */
  static of(server: Watchable): Http2Connections {
    let connections = WATCHED.get(server)
    if (connections === undefined) {
      const created = new Http2Connections()
      server.on('session', session => created.#add(session))
      WATCHED.set(server, created)
      connections = created
    }
    return connections
  }

  /** Remembers a request's connection: the only way to find those that were opened before {@link of} was called. */
  static note(req: IncomingMessage | Http2ServerRequest | undefined): void {
    if (req?.httpVersionMajor !== 2) return
    const session = (req as Http2ServerRequest).stream?.session as ServerHttp2Session | undefined
    if (session === undefined || session.destroyed) return
    const { server } = session.socket as { server?: Watchable }
    if (server !== undefined) Http2Connections.of(server).#add(session)
  }

  /**
   * Tells clients to use another connection for their next requests. Those on their way are still served. A connection
   * that is opened later is told with its first request; told earlier, its client would just open the next one.
   */
  sendAway(): void {
    this.#isEnding = true
    for (const session of this.#open) sendAway(session)
  }

  /** Accepts no new requests, and closes each connection when its last response is sent. */
  close(): void {
    for (const session of this.#open) if (!session.closed) session.close()
  }

  /** Closes all connections at once, also those with running requests. */
  destroy(): void {
    for (const session of this.#open) session.destroy()
  }

  /** The server has closed. If it listens again, new clients are not sent away. */
  reset(): void {
    this.#isEnding = false
  }

  #add(session: ServerHttp2Session): void {
    if (this.#open.has(session)) return
    this.#open.add(session)
    session.once('close', () => this.#open.delete(session))
    session.once('stream', () => {
      if (this.#isEnding) sendAway(session)
    })
  }
}

function sendAway(session: ServerHttp2Session): void {
  if (!session.destroyed && !session.closed) session.goaway(0, LAST_STREAM_ID)
}
