import type { Buffer } from 'node:buffer'
import { Duplex } from 'node:stream'

interface SocketAddresses {
  readonly remoteAddress?: string | undefined
  readonly remotePort?: number | undefined
  readonly localAddress?: string | undefined
  readonly localPort?: number | undefined
  /** Whether the client speaks TLS. */
  readonly encrypted: boolean
}

/** One end of a connection inside the process. */
export class PairedSocket extends Duplex {
  protected peer: PairedSocket | undefined
  #hasEnded = false
  /** The callback of the peer's last write. Called when this end has read the data. */
  #taken: (() => void) | undefined

  static join(one: PairedSocket, other: PairedSocket): void {
    one.peer = other
    other.peer = one
  }

  override _read(): void {
    this.#take()
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, callback: (error?: Error | null) => void): void {
    const { peer } = this
    // As with TCP, data written to a closed end is lost, and the writer learns of it later.
    if (peer === undefined || peer.destroyed || chunk.length === 0) return callback()
    this.active()
    peer.active()
    peer.#taken = callback
    peer.push(chunk)
  }

  override _final(callback: (error?: Error | null) => void): void {
    this.endPeer()
    callback()
  }

  override _destroy(error: Error | null, callback: (error?: Error | null) => void): void {
    callback(error)
    this.#take()
  }

  /** The peer reads the end of the stream after all data that was written. */
  protected endPeer(): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    this.peer?.push(null)
  }

  /** Bytes went in or out. */
  protected active(): void {}

  #take(): void {
    const taken = this.#taken
    this.#taken = undefined
    taken?.()
  }
}

/**
 * The end for a client of `node:http`. The client closes when it has its response, and a server still at work would take
 * that for a client that hung up. So the server sees the end only when it has ended too.
 */
export class ClientSocket extends PairedSocket {
  constructor() {
    super({ allowHalfOpen: false })
  }

  override _final(callback: (error?: Error | null) => void): void {
    if (this.readableEnded) super._final(callback)
    else this.once('end', () => super._final(callback))
  }

  /** Closes at once, even if the server has not read everything, because nobody waits for its response. */
  override _destroy(error: Error | null, callback: (error?: Error | null) => void): void {
    super._destroy(error, callback)
    process.nextTick(() => this.peer?.destroy())
  }
}

/** The end for a server of `node:http`: what applications use of a `net.Socket`, with addresses that are given. */
export class ServerSocket extends PairedSocket {
  readonly encrypted: boolean
  readonly remoteAddress: string | undefined
  readonly remoteFamily: 'IPv4' | 'IPv6'
  readonly remotePort: number | undefined
  readonly localAddress: string | undefined
  readonly localPort: number | undefined
  /** Milliseconds without a byte until `timeout` is emitted; 0 and undefined: never. */
  timeout: number | undefined
  #timer: NodeJS.Timeout | undefined

  constructor({ remoteAddress, remotePort, localAddress, localPort, encrypted }: SocketAddresses) {
    super()
    this.encrypted = encrypted
    this.remoteAddress = remoteAddress
    this.remoteFamily = remoteAddress?.includes(':') ? 'IPv6' : 'IPv4'
    this.remotePort = remotePort
    this.localAddress = localAddress
    this.localPort = localPort
  }

  setTimeout(timeoutMs: number, callback?: () => void): this {
    this.timeout = timeoutMs
    if (callback !== undefined) this.once('timeout', callback)
    this.active()
    return this
  }

  /** This and the next three methods do nothing, because there is no TCP connection. */
  setNoDelay(): this {
    return this
  }

  setKeepAlive(): this {
    return this
  }

  ref(): this {
    return this
  }

  unref(): this {
    return this
  }

  address(): { address?: string | undefined; port?: number | undefined } {
    return { address: this.localAddress, port: this.localPort }
  }

  override _destroy(error: Error | null, callback: (error?: Error | null) => void): void {
    clearTimeout(this.#timer)
    super._destroy(error, callback)
    process.nextTick(() => this.endPeer())
  }

  protected override active(): void {
    if (this.timeout === undefined) return
    clearTimeout(this.#timer)
    if (this.timeout > 0 && !this.destroyed) {
      this.#timer = setTimeout(() => this.emit('timeout'), this.timeout).unref()
    }
  }
}
