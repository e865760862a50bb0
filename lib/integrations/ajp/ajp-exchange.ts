import type { Buffer } from 'node:buffer'
import {
  type ClientRequest,
  maxHeaderSize as headBytesUsual,
  request as httpRequest,
  type IncomingMessage,
  type Server,
} from 'node:http'
import { ClientSocket, PairedSocket } from '../../base/runtime/node-socket.js'
import type { AjpSocket } from './ajp-socket.js'
import { endToEnd, type HttpHead } from './http-head.js'

/** Called by an exchange. After `end` or `failed` it calls nothing more. */
interface ExchangeHandlers {
  /** Called first, once. `headers`: names and values in turn, without those of the connection. */
  headers(status: number, message: string, headers: readonly string[]): void
  /** A piece of the response. Returns false if the next one must wait for `resume`. */
  data(bytes: Uint8Array): boolean
  end(): void
  /** The response will never be complete. */
  failed(): void
  hungry(): void
}

/**
 * Passes one request to an `http.Server`, over a connection inside the process. HTTP is parsed once more in each
 * direction, so the application gets a real request and response.
 */
export class AjpExchange {
  readonly #handlers: ExchangeHandlers
  readonly #client: ClientSocket = new ClientSocket()
  readonly #socket: AjpSocket
  readonly #request: ClientRequest
  readonly #headBytesMax: number
  #response: IncomingMessage | undefined
  #isOver = false

  /** `headBytesMax`: for request and response. Throws if HTTP cannot express the head, such as a line break in it. */
  constructor(head: HttpHead, socket: AjpSocket, headBytesMax: number, handlers: ExchangeHandlers) {
    const client = this.#client
    this.#handlers = handlers
    this.#socket = socket
    this.#headBytesMax = headBytesMax
    this.#request = httpRequest({
      method: head.method,
      path: head.path,
      headers: head.headers as string[],
      maxHeaderSize: headBytesMax,
      createConnection: () => client,
    })
    this.#request.on('response', response => this.#respond(response))
    this.#request.on('error', () => this.#fail())
    this.#request.on('drain', () => this.#isOver || handlers.hungry())
    // The server has responded. Its handler must not wait for the rest of the body.
    client.once('end', () => this.#request.writableEnded || client.destroy())
    PairedSocket.join(client, socket)
    // The handler begins before the body arrives. It may not need it.
    if (head.bodyBytes === 0) this.#request.end()
    else this.#request.flushHeaders()
  }

  start(server: Server): void {
    // Node reads this limit when a connection begins. The limit for HTTP connections stays as it is.
    const limited = server as Server & { maxHeaderSize?: number | undefined }
    const { maxHeaderSize } = limited
    limited.maxHeaderSize = Math.max(maxHeaderSize || headBytesUsual, this.#headBytesMax)
    try {
      server.emit('connection', this.#socket)
    } finally {
      limited.maxHeaderSize = maxHeaderSize
    }
  }

  /** A piece of the request's body. `hungry` is called when there is room for more. */
  write(bytes: Uint8Array): void {
    if (this.#request.write(bytes) && !this.#isOver) this.#handlers.hungry()
  }

  endBody(): void {
    this.#request.end()
  }

  resume(): void {
    this.#response?.resume()
  }

  abort(): void {
    this.#isOver = true
    this.#client.destroy()
  }

  #respond(response: IncomingMessage): void {
    this.#response = response
    response.on('error', () => this.#fail())
    response.on('close', () => response.complete || this.#fail())
    this.#handlers.headers(response.statusCode ?? 500, response.statusMessage ?? '', endToEnd(response.rawHeaders))
    response.on('data', (bytes: Buffer) => {
      if (!this.#isOver && !this.#handlers.data(bytes)) response.pause()
    })
    response.on('end', () => {
      if (this.#isOver) return
      this.#isOver = true
      this.#handlers.end()
    })
  }

  #fail(): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#client.destroy()
    this.#handlers.failed()
  }
}
