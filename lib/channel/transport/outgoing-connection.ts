import { ProtocolError } from '../../base/errors.js'
import type { Clock, Endpoint, Network, StreamEnd, Timer } from '../../base/runtime/runtime.js'
import { TimeLimit } from '../../base/runtime/time-limit.js'
import { ignoringTlsAlert } from '../../base/runtime/tls-alert.js'
import type { DialResult } from '../membership/dial-book.js'
import type { Health } from '../membership/local-health.js'
import { encodeFrame } from '../wire/codec.js'
import type { Frame, Hello, Welcome } from '../wire/messages.js'
import { Connection, type ConnectionEnd } from './connection.js'

/** The callbacks of an open, welcomed connection. `own` replaces them. */
interface OutgoingHandlers {
  frame(frame: Frame): void
  drained(): void
  closed(end: ConnectionEnd): void
}

/** What every connection of ours is made with. */
export interface DialContext {
  readonly clock: Clock
  readonly network: Pick<Network, 'connect'>
  readonly maxFrameBytes: number
  readonly dialTimeoutMs: number
  readonly health?: Health | undefined
  hello(purpose: Hello['purpose']): Hello
}

/** An attempt that is not accepted within this time is begun anew. The system would only repeat it after 1, 3 and 7 seconds. */
const ATTEMPT_MS = 750

const NOBODY: OutgoingHandlers = { frame() {}, drained() {}, closed() {} }

/** The dialling side of a connection: hello out, welcome or refusal back, then frames. */
export class OutgoingConnection {
  readonly #context: DialContext
  readonly #endpoint: Endpoint
  readonly #purpose: Hello['purpose']
  #connection: Connection
  /** The first attempt, while a later one runs beside it. It stays open because Windows reports a refusal only after 2 s. */
  #first: Connection | undefined
  #settled: ((result: DialResult) => void) | undefined
  #handlers: OutgoingHandlers = NOBODY
  #timer: Timer | undefined
  #attempt: Timer | undefined
  /** Whether the stream was connected: something accepts at that address. */
  opened = false
  welcome: Welcome | undefined
  closed = false

  /** `settled` is called exactly once, never within the constructor. */
  constructor(
    context: DialContext,
    endpoint: Endpoint,
    purpose: Hello['purpose'],
    timeoutMs: number,
    settled: (result: DialResult) => void,
  ) {
    this.#context = context
    this.#endpoint = endpoint
    this.#purpose = purpose
    this.#settled = settled
    this.#connection = this.#connect(timeoutMs)
    this.#timer = new TimeLimit(context.clock, timeoutMs, () => {
      const moreMs = this.opened ? timeoutMs * ((context.health?.slowdown ?? 1) - 1) : 0
      if (moreMs === 0) this.#timedOut()
      else this.#timer = new TimeLimit(context.clock, moreMs, () => this.#timedOut())
    })
  }

  get congested(): boolean {
    return this.#connection.congested
  }

  own(handlers: OutgoingHandlers): void {
    this.#handlers = handlers
  }

  write(frame: Uint8Array): void {
    this.#connection.write(frame)
  }

  flush(): void {
    this.#connection.flush()
  }

  /** Sends what is written, then closes; cut off if the peer does not close within a second. */
  end(): void {
    if (this.closed) return
    this.#handlers = NOBODY
    this.#connection.end()
    this.#timer?.cancel()
    this.#timer = new TimeLimit(this.#context.clock, 1_000, () => this.destroy())
  }

  destroy(): void {
    this.#first?.destroy()
    this.#connection.destroy()
  }

  reset(): void {
    this.#connection.reset()
  }

  /** Resets the connection without a further call of its handlers. */
  discard(): void {
    this.#handlers = NOBODY
    this.reset()
  }

  #connect(timeoutMs: number): Connection {
    const { clock, network, maxFrameBytes } = this.#context
    const connection: Connection = new Connection(clock, maxFrameBytes, {
      opened: () => {
        this.#keepOnly(connection)
        this.opened = true
        this.#attempt?.cancel()
      },
      frame: frame => this.#frame(frame),
      drained: () => this.#handlers.drained(),
      closed: end => {
        if (this.#first === connection && end === 'refused') this.#keepOnly(connection)
        if (this.#connection === connection) this.#closed(end)
      },
    })
    if (this.#purpose === 'bulk') connection.carryBulk()
    connection.attach(network.connect(this.#endpoint, timeoutMs, ignoringTlsAlert(connection.streamHandlers)))
    connection.write(encodeFrame(this.#context.hello(this.#purpose)))
    if (timeoutMs <= ATTEMPT_MS) return connection
    const again = (): void => {
      if (this.opened || this.closed) return
      this.#connection = this.#connect(timeoutMs - ATTEMPT_MS)
      if (this.#first === undefined) this.#first = connection
      else connection.destroy()
    }
    this.#attempt = new TimeLimit(clock, ATTEMPT_MS, again)
    return connection
  }

  /** Ends the other attempt, because this one decides the result. */
  #keepOnly(attempt: Connection): void {
    const other = attempt === this.#first ? this.#connection : this.#first
    this.#connection = attempt
    this.#first = undefined
    other?.destroy()
  }

  #timedOut(): void {
    this.#settle({ kind: 'failed', end: 'timeout' })
    this.destroy()
  }

  #frame(frame: Frame): void {
    if (this.welcome !== undefined) return this.#handlers.frame(frame)
    if (frame.kind === 'welcome') {
      this.welcome = frame
      this.#timer?.cancel()
      this.#settle({ kind: 'welcome', welcome: frame })
    } else if (frame.kind === 'refused') {
      this.#settle({ kind: 'refused', reason: frame.reason, detail: frame.detail })
      this.destroy()
    } else {
      throw new ProtocolError(`${frame.kind} instead of a welcome`)
    }
  }

  #settle(result: DialResult): void {
    const settled = this.#settled
    this.#settled = undefined
    settled?.(result)
  }

  #closed(end: ConnectionEnd): void {
    this.closed = true
    this.#keepOnly(this.#connection)
    this.#timer?.cancel()
    this.#attempt?.cancel()
    this.#settle({ kind: 'failed', end })
    this.#handlers.closed(end)
  }
}

/** The end of a connection as a `StreamEnd`. */
export function streamEndOf(end: ConnectionEnd): StreamEnd {
  return end === 'protocol' ? 'reset' : end
}
