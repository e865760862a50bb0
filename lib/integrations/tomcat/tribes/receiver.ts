import type { Buffer } from 'node:buffer'
import { ListenError } from '../../../base/errors.js'
import type { Endpoint, Listener, Runtime, Stream, StreamHandlers } from '../../../base/runtime/runtime.js'
import { UnreadableError } from '../bytes.js'
import { ACK, type ChannelData, decodeData, FrameSplitter, frameOf, OPTION, TooLargeError } from './frames.js'

/** A Tomcat opens up to 25. */
const CONNECTIONS_MAX = 2_048
const UNREAD_ACKS_BYTES_MAX = 65_536
/** An unfinished frame is dropped if nothing of it arrives for this long. */
const STALLED_MS = 60_000
const ACK_FRAME = frameOf(ACK)

/** What a {@link Receiver} needs. */
export interface ReceiverDeps {
  readonly runtime: Runtime
  /** The size of the largest message that is accepted now. All unfinished ones together may have twice as much. */
  maxBytes(): number
  receive(data: ChannelData, body: Buffer): void
  dropped(from: Endpoint, why: string): void
  /** A message has begun, but will not arrive. */
  lost(why: string): void
}

/** Accepts the connections of other members, and acknowledges their messages. */
export class Receiver {
  readonly #deps: ReceiverDeps
  readonly #connections = new Map<Stream, { readonly frames: FrameSplitter; readAtMs: number }>()
  #listener: Listener | undefined
  #heldBytes = 0

  constructor(deps: ReceiverDeps) {
    this.#deps = deps
  }

  /** Listens on the first of these endpoints that is free, and returns it. Throws a ListenError. */
  async listen(candidates: readonly Endpoint[]): Promise<Endpoint> {
    let cause: unknown
    for (const endpoint of candidates) {
      try {
        this.#listener = await this.#deps.runtime.network.listen(endpoint, stream => this.#accept(stream))
        return { host: endpoint.host, port: this.#listener.endpoint.port }
      } catch (error) {
        cause = error
      }
    }
    throw new ListenError(`tomcatHome cannot listen (option receiver): ${(cause as Error).message}`, cause)
  }

  tick(): void {
    const oldestMs = this.#deps.runtime.clock.monotonic() - STALLED_MS
    for (const [stream, { frames, readAtMs }] of this.#connections)
      if (frames.heldBytes > 0 && readAtMs < oldestMs) stream.destroy()
  }

  stopListening(): void {
    this.#listener?.close()
  }

  close(): void {
    for (const stream of this.#connections.keys()) stream.destroy()
  }

  #accept(stream: Stream): StreamHandlers {
    const { runtime, maxBytes, receive, dropped, lost } = this.#deps
    const frames = new FrameSplitter(() => Math.min(maxBytes(), 2 * maxBytes() - this.#heldBytes))
    const connection = { frames, readAtMs: runtime.clock.monotonic() }
    if (this.#connections.size >= CONNECTIONS_MAX) this.#evict()
    this.#connections.set(stream, connection)
    const onBody = (body: Buffer): void => {
      const data = decodeData(body)
      receive(data, body)
      // Also if it was unreadable: a failure would be an error in Tomcat's log, and Tomcat would not repeat it.
      if ((data.options & OPTION.ack) !== 0) stream.write(ACK_FRAME)
      if (stream.bufferedBytes > UNREAD_ACKS_BYTES_MAX) throw new UnreadableError('it reads no acknowledgements')
    }
    return {
      borrows: true,
      data: bytes => {
        connection.readAtMs = runtime.clock.monotonic()
        this.#heldBytes -= frames.heldBytes
        try {
          frames.push(bytes, onBody)
        } catch (error) {
          if (!(error instanceof UnreadableError)) throw error
          if (error instanceof TooLargeError) lost(error.message)
          dropped(stream.remote, error.message)
          stream.destroy()
        } finally {
          this.#heldBytes += frames.heldBytes
        }
      },
      closed: () => {
        if (frames.heldBytes > 0)
          lost(`a message of ${frames.heldBytes} bytes was broken off, probably by the timeout of Tomcat's Transport`)
        this.#heldBytes -= frames.heldBytes
        this.#connections.delete(stream)
      },
    }
  }

  /** Closes the connection that has been unused for longest. A Tomcat opens a new one when it needs it. */
  #evict(): void {
    const [stream] = [...this.#connections].reduce((a, b) => (b[1].readAtMs < a[1].readAtMs ? b : a))
    this.#connections.delete(stream)
    stream.destroy()
  }
}
