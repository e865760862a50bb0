import { Buffer } from 'node:buffer'
import type { Clock, Stream } from '../../base/runtime/runtime.js'

/** If this many bytes wait, they are sent at once. */
const BATCH_BYTES_MAX = 16_384

/**
 * Sends the packets of one turn of the event loop in one system call. So if the process is killed, the web server has
 * all of a short response or nothing, and then repeats the request.
 */
export class PacketBatch {
  readonly #stream: Stream
  readonly #clock: Pick<Clock, 'soon'>
  #packets: Buffer[] = []
  #bytes = 0
  #isDue = false
  #isFull = false
  sentBytes = 0

  constructor(stream: Stream, clock: Pick<Clock, 'soon'>) {
    this.#stream = stream
    this.#clock = clock
  }

  /** Adds a packet. Returns false if the next one must wait for `drained`. */
  add(packet: Buffer): boolean {
    this.#packets.push(packet)
    this.#bytes += packet.length
    if (this.#bytes >= BATCH_BYTES_MAX) this.flush()
    else if (!this.#isDue) {
      this.#isDue = true
      this.#clock.soon(() => {
        this.#isDue = false
        this.flush()
      })
    }
    return !this.#isFull
  }

  flush(): void {
    const packets = this.#packets
    if (packets.length === 0) return
    this.sentBytes += this.#bytes
    this.drop()
    const [only] = packets
    this.#isFull = !this.#stream.write(packets.length === 1 ? (only as Buffer) : Buffer.concat(packets))
  }

  drop(): void {
    this.#packets = []
    this.#bytes = 0
  }

  drained(): void {
    this.#isFull = false
  }
}
