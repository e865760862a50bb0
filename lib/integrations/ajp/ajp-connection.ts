import type { Buffer } from 'node:buffer'
import { type Server, STATUS_CODES } from 'node:http'
import { ProtocolError } from '../../base/errors.js'
import type { Clock, Stream, StreamHandlers } from '../../base/runtime/runtime.js'
import { AjpExchange } from './ajp-exchange.js'
import { AjpSocket } from './ajp-socket.js'
import { REQUEST_CODE } from './codes.js'
import { decodeForwardRequest, type ForwardRequest } from './forward-request.js'
import { httpHead, mayHaveBody } from './http-head.js'
import { PacketBatch } from './packet-batch.js'
import { PacketReader } from './packet-reader.js'
import { bodyBytesMax, bodyPackets, CPONG, endPacket, getBodyPacket, headersPacket } from './response-packets.js'

/** Larger pieces of a response are copied into packets in slices of this size, as fast as the web server takes them. */
const SLICE_BYTES = 65_536

/** Counters for all connections of a server. */
export class AjpCounters {
  /** Forwarded requests, including refused ones. */
  requests = 0
  /** Requests with a missing or wrong secret. */
  wrongSecrets = 0
  /** Requests that HTTP cannot express. They got status 400 or 501. */
  refusedRequests = 0
  /** Connections that were closed because of bytes that AJP does not allow. */
  protocolErrors = 0
  /** Responses whose headers did not fit into a packet. The client got status 500. */
  oversizedHeaders = 0
  /** Requests without a complete response, because the client or the handler gave up. */
  aborted = 0
  /** Connections that were closed after `idleTimeoutMs`. */
  idle = 0
}

/** What the connections of a server share. */
export interface AjpContext {
  readonly server: Server
  readonly packetSize: number
  readonly allowedRequestAttributes: RegExp | undefined
  readonly counters: AjpCounters
  readonly clock: Clock
  admits(secret: string | undefined): boolean
  closed(connection: AjpConnection): void
}

/** One connection of a web server. It carries one request after the other. */
export class AjpConnection implements StreamHandlers {
  readonly #stream: Stream
  readonly #context: AjpContext
  readonly #reader: PacketReader
  readonly #batch: PacketBatch
  /** When a whole packet last came from the web server, or when it last took bytes. */
  #activeMs: number
  /** How many bytes the web server had taken at the last call of `expire`. */
  #takenBytes = 0
  /** The rest of a large piece of the response. The next piece comes after it is sent. */
  #rest: Uint8Array | undefined
  /** Whether the response has ended before its rest was sent. A stream ends even if it is paused. */
  #hasResponseEnded = false
  #exchange: AjpExchange | undefined
  /** A request that waits until the web server has said whether it has a body. */
  #held: ForwardRequest | undefined
  /** How many bytes of the request's body are still to come. Undefined: unknown. */
  #bodyLeft: number | undefined = 0
  /** Whether the next packet belongs to a body, possibly to that of a request that is over. */
  #bodyIsDue = false
  /** Whether a CPing got its CPong, and the request that follows it has not come yet. */
  #isPromised = false
  #isClosing = false
  /** Whether everything that still arrives is ignored. */
  #isDeaf = false

  constructor(stream: Stream, context: AjpContext) {
    this.#stream = stream
    this.#context = context
    this.#reader = new PacketReader(context.packetSize)
    this.#batch = new PacketBatch(stream, context.clock)
    this.#activeMs = context.clock.monotonic()
  }

  /**
   * Closes after the response to the running request. With `keepsPromise`, it also waits for the request that follows a CPong. Call it
   * again later, because a web server may notice the end of an idle connection only at its next request.
   */
  close(keepsPromise: boolean): void {
    if (this.#isClosing && this.#isDeaf && this.#stream.bufferedBytes === 0) return this.#stream.destroy()
    this.#isClosing = true
    const isServing = this.#exchange !== undefined || this.#held !== undefined
    if (!isServing && !(keepsPromise && this.#isPromised)) this.#finish()
  }

  destroy(): void {
    this.#isDeaf = true
    this.#rest = undefined
    this.#batch.drop()
    this.#stream.destroy()
  }

  /** Closes if it has been waiting for the web server since `sinceMs`. The application's time does not count. */
  expire(sinceMs: number): void {
    const { bufferedBytes } = this.#stream
    const takenBytes = this.#batch.sentBytes - bufferedBytes
    // If a response is written slowly, some bytes may always be on their way although the web server reads them.
    if (bufferedBytes > 0 && takenBytes > this.#takenBytes) this.#activeMs = this.#context.clock.monotonic()
    this.#takenBytes = takenBytes
    const isItsTurn = this.#exchange === undefined || this.#bodyIsDue || bufferedBytes > 0
    if (!isItsTurn || this.#activeMs > sinceMs) return
    if (!this.#isDeaf) this.#context.counters.idle++
    this.destroy()
  }

  data(bytes: Uint8Array): void {
    if (this.#isDeaf) return
    try {
      for (const payload of this.#reader.read(bytes)) {
        this.#activeMs = this.#context.clock.monotonic()
        this.#take(payload)
        if (this.#isDeaf) return
      }
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error
      this.#context.counters.protocolErrors++
      this.destroy()
    }
  }

  drain(): void {
    this.#activeMs = this.#context.clock.monotonic()
    this.#batch.drained()
    const hasRoom = this.#rest === undefined || this.#sendBody(this.#rest)
    if (this.#hasResponseEnded && this.#rest === undefined) this.#end()
    else if (hasRoom) this.#exchange?.resume()
  }

  closed(): void {
    this.#isDeaf = true
    this.#abandon()
    this.#context.closed(this)
  }

  #take(payload: Buffer): void {
    if (this.#bodyIsDue) return this.#takeBody(payload)
    if (this.#exchange !== undefined) throw new ProtocolError('A packet in the middle of a request')
    switch (payload[0]) {
      case REQUEST_CODE.forwardRequest:
        return this.#serve(decodeForwardRequest(payload))
      case REQUEST_CODE.cping:
        return this.#pong()
      default:
        // This includes Shutdown, which web servers do not send.
        throw new ProtocolError(`Unexpected packet ${payload[0]}`)
    }
  }

  #pong(): void {
    // Without a CPong, the web server sends the request to another server, so nothing is lost.
    if (this.#isClosing) return this.#finish()
    this.#isPromised = true
    if (this.#stream.write(CPONG)) return
    throw new ProtocolError('Pings whose answers nobody reads')
  }

  #serve(request: ForwardRequest): void {
    const { counters } = this.#context
    counters.requests++
    this.#isPromised = false
    if (!this.#context.admits(request.secret)) {
      counters.wrongSecrets++
      return this.#refuse(403)
    }
    if (mayHaveBody(request)) {
      this.#held = request
      this.#bodyLeft = undefined
      return this.#askForBody()
    }
    this.#begin(request, false)
    // If the length is known, the web server sends the beginning of the body without being asked.
    if (this.#bodyLeft === undefined) this.#askForBody()
    else this.#bodyIsDue = this.#bodyLeft > 0
  }

  /** Gives a request to the application. `hasBody`: a body has begun to arrive although no header announces one. */
  #begin(request: ForwardRequest, hasBody: boolean): void {
    const { counters, server, packetSize, allowedRequestAttributes } = this.#context
    this.#bodyLeft = 0
    const head = httpHead(request, hasBody)
    if (typeof head === 'number') {
      counters.refusedRequests++
      return this.#refuse(head)
    }
    const socket = new AjpSocket(request, allowedRequestAttributes)
    try {
      // The head may be longer than its packet: header names may have codes of two bytes, and paths get encoded.
      this.#exchange = new AjpExchange(head, socket, packetSize * 3, {
        headers: (status, message, headers) => this.#head(status, message, headers),
        data: bytes => this.#sendBody(bytes),
        end: () => this.#end(),
        failed: () => this.#fail(),
        hungry: () => this.#askForBody(),
      })
    } catch {
      counters.refusedRequests++
      return this.#refuse(400)
    }
    this.#bodyLeft = head.bodyBytes
    this.#exchange.start(server)
  }

  #takeBody(payload: Buffer): void {
    this.#bodyIsDue = false
    const bytes = payload.length === 0 ? 0 : bodyLength(payload)
    if (this.#held !== undefined) {
      const request = this.#held
      this.#held = undefined
      this.#begin(request, bytes > 0)
      if (bytes === 0) return
    }
    const exchange = this.#exchange
    // It belongs to a request that is over.
    if (exchange === undefined) return
    if (bytes === 0) return this.#endBody(exchange)
    if (this.#bodyLeft !== undefined) {
      if (bytes > this.#bodyLeft) throw new ProtocolError('A body longer than its Content-Length')
      this.#bodyLeft -= bytes
    }
    const isLast = this.#bodyLeft === 0
    exchange.write(payload.subarray(2, 2 + bytes))
    if (isLast) exchange.endBody()
  }

  #endBody(exchange: AjpExchange): void {
    if (this.#bodyLeft === undefined) {
      this.#bodyLeft = 0
      return exchange.endBody()
    }
    // The client gave up. The application must not take a part of the body for the whole.
    this.destroy()
  }

  #askForBody(): void {
    if (this.#bodyIsDue || this.#bodyLeft === 0 || this.#isDeaf) return
    this.#bodyIsDue = true
    const limit = bodyBytesMax(this.#context.packetSize)
    this.#batch.add(getBodyPacket(Math.min(limit, this.#bodyLeft ?? limit)))
  }

  /** Returns false if the next piece must wait for `drain`. */
  #sendBody(bytes: Uint8Array): boolean {
    // The web server has taken everything so far, so its time begins anew.
    if (this.#stream.bufferedBytes === 0) this.#activeMs = this.#context.clock.monotonic()
    this.#rest = undefined
    for (let at = 0; at < bytes.length; at += SLICE_BYTES) {
      const end = at + SLICE_BYTES
      if (this.#batch.add(bodyPackets(bytes.subarray(at, end), this.#context.packetSize))) continue
      if (end < bytes.length) this.#rest = bytes.subarray(end)
      return false
    }
    return true
  }

  #head(status: number, message: string, headers: readonly string[]): void {
    const { packetSize, counters } = this.#context
    const packet = headersPacket(status, message, headers, packetSize)
    if (packet !== undefined) {
      this.#batch.add(packet)
      return
    }
    counters.oversizedHeaders++
    this.#abandon()
    this.#refuse(500)
  }

  #end(): void {
    this.#hasResponseEnded = this.#rest !== undefined
    if (this.#hasResponseEnded) return
    this.#exchange = undefined
    this.#activeMs = this.#context.clock.monotonic()
    this.#batch.add(endPacket(!this.#isClosing))
    if (this.#isClosing) this.#finish()
    else this.#batch.flush()
  }

  #fail(): void {
    // Closing the connection is how the web server learns that there is no response.
    this.#context.counters.aborted++
    this.#exchange = undefined
    this.destroy()
  }

  #abandon(): void {
    if (this.#exchange === undefined) return
    this.#context.counters.aborted++
    this.#exchange.abort()
    this.#exchange = undefined
    this.#rest = undefined
  }

  /** Responds without the application, and closes, because it is unclear where the next request begins. */
  #refuse(status: number): void {
    const { packetSize } = this.#context
    const headers = ['Content-Length', '0']
    this.#batch.add(headersPacket(status, STATUS_CODES[status] ?? '', headers, packetSize) as Buffer)
    this.#batch.add(endPacket(false))
    this.#finish()
  }

  /** Ends the connection, but reads on. Closing with unread bytes would lose the last response. */
  #finish(): void {
    this.#isDeaf = true
    this.#batch.flush()
    this.#stream.end()
  }
}

function bodyLength(payload: Buffer): number {
  if (payload.length < 2) throw new ProtocolError('A body packet without a length')
  const bytes = payload.readUInt16BE()
  if (bytes > payload.length - 2) throw new ProtocolError('A body packet shorter than it says')
  return bytes
}
