/** The outside world as the library sees it. All code gets one of these, so the same code runs on a host and in the simulator. */

/** A pending timer. Cancelling one that has run, or twice, does nothing. */
export interface Timer {
  /** Keeps it from running, unless it has run. */
  cancel(): void
}

/** Time. All values are milliseconds. */
export interface Clock {
  /** The host's wall clock since the epoch. It may jump: it is no measure of how much time has gone by. */
  wall(): number
  /** A clock that never steps back; its origin means nothing. */
  monotonic(): number
  /**
   * The last result of `monotonic`, for any caller. It is free, while reading the clock costs as much as a small message. The
   * clock is read before each timer, and before a connection passes on its input.
   */
  recent(): number
  /** The wall clock's time at the moment of `recent`, a few microseconds old at most. */
  recentWall(): number
  /** Like `monotonic`, with the time in which the machine was suspended. Asked if the wall clock has jumped. Unset: unknown. */
  uptime?(): number
  /** The CPU time that this process has used. */
  cpuMs(): number
  /** How long the event loop has waited for input or timers, in total. */
  idleMs(): number
  /** Runs once after `delayMs`; never keeps the process alive. */
  setTimer(delayMs: number, run: () => void): Timer
  /** Keeps the process alive until the result is cancelled. Unset: a listening socket does that all the time. */
  hold?(): Timer
  /** Runs once at the end of this turn of the event loop, after the input at hand has been read. */
  soon(run: () => void): void
  /** Runs once when the code that runs now has returned, before more input is read. */
  next(run: () => void): void
}

/** Randomness. */
export interface Random {
  /** Returns new random bytes, which the caller may change. */
  bytes(length: number): Uint8Array
  /** A whole number from 0 to 2^32 - 1. */
  uint32(): number
}

/** Where something listens. */
export interface Endpoint {
  /** An IP address or a name. */
  readonly host: string
  /** 0 to 65,535. To listen on 0 means to take any free port. */
  readonly port: number
}

/**
 * Why a stream is over. `local`: we destroyed it. `untrusted`: one end does not accept the key or certificate of the other.
 */
export type StreamEnd = 'end' | 'reset' | 'refused' | 'timeout' | 'unreachable' | 'local' | 'untrusted'

/** One reliable, ordered stream of bytes. */
export interface Stream {
  /** The other end: for an accepted stream, where it came from. */
  readonly remote: Endpoint
  /** Bytes handed over and not yet taken by the system. */
  readonly bufferedBytes: number
  /** Hands bytes over in order. They must not change until `bufferedBytes` is 0. `false`: full, wait for `drain`. */
  write(bytes: Uint8Array): boolean
  /** Like `write`, for several pieces in one system call. */
  writeAll(pieces: readonly Uint8Array[]): boolean
  /** Sends what is buffered, then closes. */
  end(): void
  /** Closes at once, dropping what is buffered. `closed('local')` follows. */
  destroy(): void
  /** Like `destroy`, but also drops bytes that the system has taken and not sent yet. */
  reset(): void
  /** Stops calls of `data`, so that the sender gets backpressure. */
  pause(): void
  /** Lets `data` go on. */
  resume(): void
}

/** The callbacks of a stream. Nothing is called after `closed`, which is called exactly once. */
export interface StreamHandlers {
  /** The stream is connected (once, for streams made by `connect`; never for accepted ones). */
  opened?(): void
  /** Bytes came in; they stay valid after the call, unless the owner `borrows` them. */
  data(bytes: Uint8Array): void
  /** Whether `data` keeps nothing of the bytes: the stream may read into the same memory again. Default: it keeps them. */
  readonly borrows?: boolean
  /** There is room again after `write` said `false`. */
  drain?(): void
  /** It is over, and why. */
  closed(end: StreamEnd): void
}

/** A key that two ends share. */
export interface StreamKey {
  /** Names the key in clear text. */
  readonly id: string
  /** 32 bytes. */
  readonly key: Uint8Array
}

/** Certificate, its private key, and the authorities whose certificates are accepted: each a file name, or PEM text. */
export interface CertificateFiles {
  readonly key: string
  readonly cert: string
  readonly ca: string
}

/** How streams are encrypted, and which other ends are accepted. */
export interface StreamSecurity {
  /** Streams are opened with the first key; other ends may use any of them. */
  readonly keys: readonly StreamKey[]
  /** If set, both ends prove themselves by certificates, and `keys` are not used. */
  readonly certificates?: CertificateFiles | undefined
  /** Whether other ends may do without encryption. Then they are dialled without it if they have none. */
  readonly acceptsPlain: boolean
  /** An end was not accepted, by this end or by the other; `why` is a clause about the other end. */
  refused(remote: Endpoint, why: string): void
}

/** A listening socket. It keeps the process alive until closed. */
export interface Listener {
  /** Where it listens, with the port it got. */
  readonly endpoint: Endpoint
  /** Lets the process exit although this socket is open. */
  unref(): void
  /** Stops listening; accepted streams live on. */
  close(): void
}

/** A bound datagram socket. */
export interface DatagramSocket {
  /** Best effort: may be lost, repeated or overtaken. */
  send(bytes: Uint8Array, to: Endpoint): void
  /** No handler is called after this. */
  close(): void
}

/** What to bind for datagrams. */
export interface DatagramOptions {
  /** The port to receive on; 0: any. */
  readonly port: number
  /** Join this multicast group, of IPv4 or IPv6. */
  readonly multicast?: {
    readonly address: string
    /** Address of the interface to send from and join on; unset: the system's choice. */
    readonly bind?: string
    readonly ttl?: number
  }
}

/** The callbacks of a datagram socket. */
export interface DatagramHandlers {
  /** A datagram came in, whole. */
  message(bytes: Uint8Array, from: Endpoint): void
  /** The socket broke after it was bound; it is closed. */
  failed(error: Error): void
  /** The system refused to send a datagram. The socket stays open. */
  sendFailed?(error: Error): void
}

/** The network. */
export interface Network {
  /** The host's name. Unset: it has none. */
  readonly hostName?: string
  /** The host's own addresses; `internal` marks the loopback interface. */
  addresses(): readonly { readonly address: string; readonly family: 'IPv4' | 'IPv6'; readonly internal: boolean }[]
  /** All IP addresses of a name; rejects with the system's error (`code` ENOTFOUND …). */
  lookup(name: string): Promise<readonly string[]>
  /** Where the SRV records of a name lead; rejects as `lookup` does. */
  services(name: string): Promise<readonly Endpoint[]>
  /** The own address from which the system would reach an IP address. Sends nothing and never rejects. Undefined: no route. */
  sourceAddress(to: Endpoint): Promise<string | undefined>
  /**
   * Rejects with the system's error (`code` EADDRINUSE …). `accept` returns the handlers of each new stream. `isShared`:
   * the workers of a `node:cluster` share the port and its connections.
   */
  listen(endpoint: Endpoint, accept: (stream: Stream) => StreamHandlers, isShared?: boolean): Promise<Listener>
  /**
   * Starts to connect. Not opened within `timeoutMs`: `closed('timeout')`. Bytes may be written before it is open. `isGuess`: another
   * group may listen there, so neither end reports a refusal, and an encrypted stream never falls back to clear text.
   */
  connect(endpoint: Endpoint, timeoutMs: number, handlers: StreamHandlers, isGuess?: boolean): Stream
  /** Listens and connects likewise, with encrypted streams. */
  secured(security: StreamSecurity): Pick<Network, 'listen' | 'connect'>
  /** Rejects with the system's error, for instance when the multicast interface does not exist. */
  bindDatagram(options: DatagramOptions, handlers: DatagramHandlers): Promise<DatagramSocket>
}

/** Measures how long input waits for this process. */
export interface WaitMeter {
  /** The average since the last call, in milliseconds. */
  read(): number
  stop(): void
}

/** A process manager that may replace a process by starting its successor beside it. */
export interface Supervisor {
  /** How long after its signal it kills the process. Unset: not known. */
  readonly killTimeoutMs?: number
}

/** What a member runs on. */
export interface Runtime {
  /** Time and timers. */
  readonly clock: Clock
  /** For ids, secrets and random choices. On a real host it must be unpredictable. */
  readonly random: Random
  /** Streams and datagrams. */
  readonly network: Network
  /** Begins to measure. Unset: nothing ever waits. */
  measureWaits?(): WaitMeter
  /** PM2, or the primary of `node:cluster`. Unset: there is none. */
  readonly supervisor?: Supervisor | undefined
  /** How much memory the process may use. Unset: there is no limit. */
  readonly memoryLimits?: {
    /** The limit of its container, or else the memory of the machine. */
    readonly processBytes: number
    /** The limit of the JavaScript heap. */
    readonly heapBytes: number
    /** How much of the heap is free for long-lived objects. Garbage counts as used. Unset: all of it. */
    freeHeapBytes?(): number
  }
}
