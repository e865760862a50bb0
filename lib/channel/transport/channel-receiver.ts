import { ListenError, ProtocolError } from '../../base/errors.js'
import type { Clock, Endpoint, Listener, Network, Stream, StreamHandlers, Timer } from '../../base/runtime/runtime.js'
import { TimeLimit } from '../../base/runtime/time-limit.js'
import type { Member, MemberId } from '../membership/member.js'
import { ownAddress } from '../membership/own-address.js'
import { encodeFrame } from '../wire/codec.js'
import type { ConnectionPurpose, ExceptionReason, Frame, Hello, Refusal } from '../wire/messages.js'
import { Connection, type ConnectionEnd } from './connection.js'
import type { ReceiverOptions } from './options.js'
import type { ReceiverHandlers } from './types.js'

/** Counters since the start; `connections` and `strangers` are the present numbers. */
export interface ReceiverStats {
  connections: number
  strangers: number
  accepted: number
  refused: number
  messages: number
  messageBytes: number
  acks: number
  badFrames: number
  dropped: number
}

/** Each other member opens up to five connections, and more with `poolSize`. */
const CONNECTION_LIMIT = 8_192
const STRANGER_LIMIT = 32
/** A connection must introduce itself within this time. */
const HELLO_TIMEOUT_MS = 2_000
const REPLY_LIMIT_BYTES = 1_048_576
const LINGER_MS = 1_000
/** Messages without acknowledgement get one this often, so that the sender can tell a slow reader from a dead one. */
const PROGRESS_MS = 100
const EXCEPTION_LIMIT = 65_536
/** The host lacks the address or its family, or the name does not resolve. */
const NOT_OWN_ADDRESS = ['EADDRNOTAVAIL', 'EAFNOSUPPORT', 'ENOTFOUND', 'EAI_AGAIN']
const OWN_ADDRESS_REMEDY =
  'Set receiver.address to an address of this host, or leave it out. Behind NAT, put the outer address in receiver.announce'
/** From this port on, `EACCES` means that the system has reserved the port, as Windows does for Hyper-V. */
const UNPRIVILEGED_PORT_MIN = 1_024
/** The remedy for `EACCES`. */
export const RESERVED_REMEDY = 'The system has reserved this port or forbids it, so change receiver.port'

/** What accepted connections share. */
interface ReceiverContext {
  readonly clock: Clock
  readonly handlers: ReceiverHandlers
  readonly maxFrameBytes: number
  readonly stats: Omit<ReceiverStats, 'connections' | 'strangers'>
}

/** Accepts connections, responds to handshakes and echoes, numbers and acknowledges messages (Tribes' ChannelReceiver). */
export class ChannelReceiver {
  readonly #network: Network
  readonly #options: ReceiverOptions
  readonly #context: ReceiverContext
  readonly #connections = new Set<AcceptedConnection>()
  #listener: Listener | undefined
  #strangers = 0

  constructor(
    { clock, network }: { readonly clock: Clock; readonly network: Network },
    options: ReceiverOptions,
    handlers: ReceiverHandlers,
  ) {
    this.#network = network
    this.#options = options
    const stats = { accepted: 0, refused: 0, messages: 0, messageBytes: 0, acks: 0, badFrames: 0, dropped: 0 }
    this.#context = { clock, handlers, maxFrameBytes: options.maxFrameBytes, stats }
  }

  /**
   * Listens on the first free port of the range.
   *
   * @param chosen what the address `auto` stands for, if not for the host's first
   * @throws {ListenError} when no port of the range is free or the address is not this host's
   */
  async start(chosen?: string): Promise<Endpoint> {
    const { address, port, autoBind } = this.#options
    const host = address === 'auto' ? (chosen ?? ownAddress(this.#network)) : address
    const last = port === 0 ? 0 : Math.min(65_535, port + Math.max(1, autoBind) - 1)
    let cause: unknown
    for (let tried = port; tried <= last; tried += 1) {
      try {
        this.#listener = await this.#network.listen({ host, port: tried }, stream => this.#accept(stream))
        if (this.#context.clock.hold !== undefined) this.#listener.unref()
        return this.#listener.endpoint
      } catch (error) {
        const { code = '', message } = error as Error & { readonly code?: string }
        const isReserved = code === 'EACCES' && tried >= UNPRIVILEGED_PORT_MIN
        if (isReserved && tried === last)
          throw new ListenError(`Cannot listen on ${host}:${tried}: ${message}. ${RESERVED_REMEDY}`, error)
        if (code !== 'EADDRINUSE' && !isReserved) {
          const remedy = NOT_OWN_ADDRESS.includes(code) ? `. ${OWN_ADDRESS_REMEDY}` : ''
          throw new ListenError(`Cannot listen on ${host}:${tried}: ${message}${remedy}`, error)
        }
        cause = error
      }
    }
    const remedy =
      'Stop the member or tribeline command that listens there, or change receiver.port or receiver.autoBind'
    throw new ListenError(`No free port on ${host} from ${port} to ${last}. ${remedy}`, cause)
  }

  stop(): void {
    this.#listener?.close()
    this.#listener = undefined
    for (const connection of this.#connections) connection.destroy()
  }

  /** Writes a frame back on the control connections of all callers but these. */
  tellOthers(except: readonly Member[], frame: Frame): void {
    const ids = new Set(except.map(({ id }) => id))
    for (const connection of this.#connections)
      if (connection.purpose === 'control' && !ids.has(connection.member?.id ?? '')) connection.send(frame)
  }

  disconnect(id: MemberId): void {
    for (const connection of this.#connections) if (connection.member?.id === id) connection.destroy()
  }

  stats(): ReceiverStats {
    return { connections: this.#connections.size, strangers: this.#strangers, ...this.#context.stats }
  }

  #accept(stream: Stream): StreamHandlers {
    this.#context.stats.accepted += 1
    const full = this.#strangers >= STRANGER_LIMIT || this.#connections.size >= CONNECTION_LIMIT
    this.#strangers += 1
    const connection = new AcceptedConnection(this.#context, stream, {
      introduced: (member, purpose) => {
        this.#strangers -= 1
        const isRepeated = [...this.#connections].some(
          other => other !== connection && other.member?.id === member.id && other.purpose === purpose,
        )
        if (isRepeated && purpose !== 'probe') this.#context.handlers.repeated(member)
      },
      closed: introduced => {
        if (!introduced) this.#strangers -= 1
        this.#connections.delete(connection)
      },
    })
    this.#connections.add(connection)
    if (full) connection.refuseForLimit()
    return connection.streamHandlers
  }
}

interface AcceptedHandlers {
  introduced(member: Member, purpose: ConnectionPurpose): void
  closed(introduced: boolean): void
}

class AcceptedConnection {
  readonly #clock: Clock
  readonly #handlers: ReceiverHandlers
  readonly #stats: Omit<ReceiverStats, 'connections' | 'strangers'>
  readonly #connection: Connection
  readonly #owner: AcceptedHandlers
  #timer: Timer | undefined
  #state: 'stranger' | 'welcomed' | 'refused' = 'stranger'
  #received = 0
  #exceptions: { number: number; reason: ExceptionReason }[] = []
  #ackWanted = false
  #acknowledged = 0
  #acknowledgedMs = 0
  member: Member | undefined
  purpose: ConnectionPurpose = 'probe'

  constructor(context: ReceiverContext, stream: Stream, owner: AcceptedHandlers) {
    const { clock, handlers, stats, maxFrameBytes } = context
    this.#clock = clock
    this.#handlers = handlers
    this.#stats = stats
    this.#owner = owner
    this.#connection = new Connection(clock, maxFrameBytes, {
      frame: frame => this.#frame(frame),
      read: () => this.#sendAck(),
      drained: () => this.#sendAck(),
      closed: end => this.#closed(end),
    })
    this.#connection.attach(stream)
    this.#timer = new TimeLimit(clock, HELLO_TIMEOUT_MS * (handlers.health?.slowdown ?? 1), () => this.#drop())
  }

  get streamHandlers(): StreamHandlers {
    return this.#connection.streamHandlers
  }

  destroy(): void {
    this.#connection.destroy()
  }

  send(frame: Frame): void {
    this.#connection.send(encodeFrame(frame))
  }

  refuseForLimit(): void {
    this.#stats.dropped += 1
    this.#refuse({ kind: 'refused', reason: 'limit', detail: 'Too many connections' })
  }

  #drop(): void {
    if (this.#state === 'stranger') this.#stats.dropped += 1
    this.destroy()
  }

  #frame(frame: Frame): void {
    if (this.#state === 'refused') return
    if (this.#state === 'stranger') {
      if (frame.kind !== 'hello') throw new ProtocolError('The first frame is not a hello')
      return this.#hello(frame)
    }
    if (frame.kind === 'message') return this.#message(frame)
    if (frame.kind === 'echo') return this.#echo(frame.nonce)
    if (frame.kind !== 'heartbeat' && frame.kind !== 'goodbye') throw new ProtocolError(`Unexpected ${frame.kind}`)
    if (this.purpose === 'probe') throw new ProtocolError(`${frame.kind} on a probe`)
    this.#handlers.control(frame, this.member as Member)
  }

  #hello(hello: Hello): void {
    const response = this.#handlers.hello(hello)
    if (response.kind === 'refused') return this.#refuse(response)
    this.#state = 'welcomed'
    this.#timer?.cancel()
    this.purpose = hello.purpose
    if (hello.purpose === 'bulk') this.#connection.carryBulk()
    this.member = hello.member
    this.#connection.write(encodeFrame(response))
    this.#owner.introduced(hello.member, hello.purpose)
  }

  #refuse(response: Refusal): void {
    this.#stats.refused += 1
    this.#state = 'refused'
    this.#connection.write(encodeFrame(response))
    this.#connection.end()
    this.#timer?.cancel()
    this.#timer = this.#clock.setTimer(LINGER_MS, () => this.#drop())
  }

  #echo(nonce: number): void {
    // A peer that asks and does not read the responses must not fill our memory.
    if (this.#connection.bufferedBytes > REPLY_LIMIT_BYTES) throw new ProtocolError('Answers are not read')
    this.#connection.send(encodeFrame({ kind: 'echoReply', nonce, clusterTime: this.#handlers.clusterTime() }))
  }

  #message({ topic, ack, payload }: Extract<Frame, { kind: 'message' }>): void {
    if (this.purpose !== 'data' && this.purpose !== 'bulk') throw new ProtocolError(`Message on ${this.purpose}`)
    this.#received += 1
    this.#stats.messages += 1
    this.#stats.messageBytes += payload.length
    const number = this.#received
    const outcome = this.#handlers.message(topic, payload, this.member as Member)
    if (ack === 0) return
    if (outcome !== 'applied') this.#exceptions.push({ number, reason: outcome })
    if (this.#exceptions.length > EXCEPTION_LIMIT) throw new ProtocolError('Acknowledgements are not read')
    this.#ackWanted = true
  }

  /** An acknowledgement is cumulative, so a peer that does not read gets one later instead of many. */
  #sendAck(): void {
    if (this.#acknowledged === this.#received || this.#connection.congested) return
    const nowMs = this.#clock.recent()
    if (!this.#ackWanted && nowMs - this.#acknowledgedMs < PROGRESS_MS) return
    this.#ackWanted = false
    this.#acknowledged = this.#received
    this.#acknowledgedMs = nowMs
    this.#stats.acks += 1
    const exceptions = this.#exceptions
    this.#exceptions = []
    this.#connection.send(encodeFrame({ kind: 'ack', received: this.#received, applied: this.#received, exceptions }))
  }

  #closed(end: ConnectionEnd): void {
    this.#timer?.cancel()
    if (end === 'protocol') this.#stats.badFrames += 1
    this.#owner.closed(this.#state === 'welcomed')
    const unexpected = this.#state === 'welcomed' && this.purpose !== 'probe' && end !== 'local'
    if (unexpected) this.#handlers.ended(this.member as Member, end === 'protocol' ? 'reset' : end)
  }
}
