import debugging from 'debug'
import type { Clock, Endpoint, Network, Random, StreamEnd, Timer } from '../../base/runtime/runtime.js'
import { TimeLimit } from '../../base/runtime/time-limit.js'
import type { DialResult } from '../membership/dial-book.js'
import type { Member, MemberId } from '../membership/member.js'
import type { SuspicionVerdict } from '../membership/member-table-types.js'
import { encodeFrame } from '../wire/codec.js'
import { frames } from '../wire/frame-space.js'
import { APART_BYTES, encodeHead, encodeMessage, NO_BYTES } from '../wire/hot-frames.js'
import type { ConnectionPurpose, Frame } from '../wire/messages.js'
import type { LaneItem } from './lane.js'
import type { QueueOptions } from './lane-set.js'
import { MemberQueue } from './member-queue.js'
import type { ReceiverOptions, SenderOptions } from './options.js'
import { type DialContext, OutgoingConnection } from './outgoing-connection.js'
import { TRANSPORT_TICK_MS } from './response-watch.js'
import { ackNumber, type OutcomeListener, type OutgoingMessage, type SenderHandlers } from './types.js'

/** Counters since the start; `members`, `queuedBytes`, `dirtyKeys` and `unacknowledged` are the present numbers. */
interface SenderStats {
  members: number
  queuedBytes: number
  dirtyKeys: number
  unacknowledged: number
  messages: number
  messageBytes: number
  queueFull: number
  refills: number
  dials: number
  /** Connections of ours that broke, those given up for their silence included, and failed dials to members. */
  broken: number
  silent: number
}

/** A member that owes a response for `SILENT_MS` counts as silent. After `REPORTED_MS` that is reported. */
const SILENT_MS = 1_000
const REPORTED_MS = 2_000
const debug = debugging('tribeline:transport')
const UNCLAIMED_LIMIT = 64
const UNCLAIMED_MS = 10_000
const ECHO_LIMIT = 1_024
const DIRTY_KEY_LIMIT = 65_536

interface PendingEcho {
  readonly memberId: MemberId
  readonly timer: Timer
  readonly done: (clusterTime: number | undefined) => void
}

/**
 * Sends to many members in parallel (Tribes' PooledParallelSender, with a queue). A message is encoded once. Each member
 * has its own connections and bounded queue, so a slow or dead one does not delay the others.
 */
export class ChannelSender {
  readonly #clock: Clock
  readonly #random: Random
  readonly #handlers: SenderHandlers
  readonly #options: QueueOptions
  readonly #context: DialContext
  readonly #members = new Map<MemberId, MemberQueue>()
  /** Members that have owed a response for a second or more, and for how many milliseconds. */
  readonly silent: Map<MemberId, number> = new Map()
  readonly #reportedSilent = new Set<MemberId>()
  /** The members a message went to last, and their queues. */
  #lastTo: readonly Member[] | undefined
  #lastQueues: readonly (MemberQueue | undefined)[] = []
  readonly #unclaimed = new Map<MemberId, { connection: OutgoingConnection; timer: Timer }>()
  readonly #echoes = new Map<number, PendingEcho>()
  #room: Promise<void> | undefined
  #roomCame: (() => void) | undefined
  readonly #stats = { messages: 0, messageBytes: 0, queueFull: 0, refills: 0, dials: 0, broken: 0 }

  constructor(
    { clock, random, network }: { readonly clock: Clock; readonly random: Random; readonly network: Network },
    options: SenderOptions & Pick<ReceiverOptions, 'maxFrameBytes'>,
    handlers: SenderHandlers,
  ) {
    this.#clock = clock
    this.#random = random
    this.#handlers = handlers
    this.#options = { ...options, dirtyKeyLimit: DIRTY_KEY_LIMIT }
    this.#context = {
      clock,
      network,
      maxFrameBytes: options.maxFrameBytes,
      dialTimeoutMs: options.timeout,
      health: handlers.health,
      hello: purpose => {
        this.#stats.dials += 1
        return handlers.hello(purpose)
      },
    }
  }

  /** Starts to serve a member: takes over a control connection {@link dial} has made to it, or makes one. */
  addMember(member: Member): void {
    if (this.#members.has(member.id)) return
    const queue = new MemberQueue(member, this.#context, this.#options, {
      ended: (ended, end) => this.#ended(ended, end),
      control: (frame, from) => this.#control(frame, from),
      refill: (drained, topic, keys, lost) => {
        this.#stats.refills += 1
        this.#handlers.refill(drained, topic, keys, lost)
      },
      emptied: () => this.#wake(),
      responds: () => this.#judge(queue),
    })
    this.#members.set(member.id, queue)
    this.#lastTo = undefined
    const unclaimed = this.#unclaimed.get(member.id)
    if (unclaimed === undefined) return queue.control.connect()
    this.#unclaimed.delete(member.id)
    unclaimed.timer.cancel()
    queue.control.adopt(unclaimed.connection)
  }

  /** Stops serving a member; what waits for it settles as `disappeared`. After `left`, what was handed to its connections still leaves. */
  removeMember(id: MemberId, reason: 'left' | 'disappeared'): void {
    const queue = this.#members.get(id)
    if (queue === undefined) return
    this.#members.delete(id)
    this.silent.delete(id)
    this.#reportedSilent.delete(id)
    this.#lastTo = undefined
    queue.close(reason === 'left')
    this.#wake()
    for (const [nonce, echo] of this.#echoes) if (echo.memberId === id) this.#settleEcho(nonce, undefined)
  }

  /**
   * Sends one message to each of the members, in the order of the calls for one key. `onOutcome` may be called before `send`
   * returns. It is called for each member until `final`; with ack `none` only for members it was not queued for.
   *
   * @throws {ProtocolError} when the topic's name is over its limit
   */
  send(members: readonly Member[], message: OutgoingMessage, onOutcome: OutcomeListener, isApplication = false): void {
    const ack = ackNumber(message.ack)
    const { topic, payload, rest, fragment } = message
    const isApart = payload.length >= APART_BYTES
    const begin = isApart ? NO_BYTES : payload
    const body = isApart ? [payload, ...(rest ?? [])] : rest
    const bodyBytes = body?.reduce((sum, { length }) => sum + length, 0) ?? 0
    const frame =
      body === undefined ? encodeMessage(topic, ack, payload) : encodeHead(topic, ack, begin.length + bodyBytes, begin)
    const bytes = frame.length + bodyBytes
    const alone = members.length === 1
    const item: LaneItem = {
      frame,
      body,
      bytes,
      topic,
      ack,
      onOutcome: ack === 0 ? undefined : onOutcome,
      alone,
      fragment,
      needsConfirmation: true,
    }
    const queues = members === this.#lastTo ? this.#lastQueues : this.#queuesOf(members)
    frames.pinCount++
    try {
      for (let place = 0; place < members.length; place++) {
        this.#put(item, queues[place], members[place] as Member, message, isApplication, onOutcome)
      }
    } finally {
      frames.pinCount--
    }
  }

  /** Undefined for members not served. Kept, because mostly the next message goes to the same members. */
  #queuesOf(members: readonly Member[]): readonly (MemberQueue | undefined)[] {
    this.#lastTo = members
    this.#lastQueues = members.map(({ id }) => this.#members.get(id))
    return this.#lastQueues
  }

  #put(
    item: LaneItem,
    queue: MemberQueue | undefined,
    member: Member,
    message: OutgoingMessage,
    isApplication: boolean,
    onOutcome: OutcomeListener,
  ): void {
    if (queue === undefined || queue.closed) return onOutcome(member, 'disappeared', true)
    this.#stats.messages += 1
    this.#stats.messageBytes += item.bytes
    if (queue.put(item, message.key, message.bulk === true, isApplication)) return
    this.#stats.queueFull += 1
    onOutcome(member, 'queue-full', true)
  }

  /** See `TransportPort.isCalm`. */
  get isCalm(): boolean {
    for (const queue of this.#members.values()) if (!queue.isCalm) return false
    return true
  }

  /** Finds out who does not respond, and dials anew where that may help. See `TransportPort.tick`. */
  tick(ticks = 1): void {
    for (const queue of this.#members.values()) {
      queue.tick(ticks)
      this.#judge(queue)
    }
    this.#wake()
  }

  /** Undefined if no message of the application waits for a member that responds. Otherwise it resolves when that is so. */
  whenRoom(): Promise<void> | undefined {
    if (this.#hasRoom()) return undefined
    return (this.#room ??= new Promise(resolve => (this.#roomCame = resolve)))
  }

  /** Whether each member that responds has acknowledged all messages of the application. */
  isDelivered(): boolean {
    return [...this.#members].every(([id, queue]) => !queue.isApplicationBusy || this.#reportedSilent.has(id))
  }

  #hasRoom(): boolean {
    for (const [id, queue] of this.#members)
      if (queue.applicationBytes > 0 && !this.#reportedSilent.has(id)) return false
    return true
  }

  #wake(): void {
    if (this.#room === undefined || !this.#hasRoom()) return
    this.#room = undefined
    this.#roomCame?.()
  }

  ask(id: MemberId): void {
    this.#members.get(id)?.ask()
  }

  /** Sends a frame over the member's control connection. `false`: no such member, or too much waits already. */
  sendControl(memberId: MemberId, frame: Frame, needsConfirmation = true): boolean {
    // The connection to a busy member can seem dead, and a goodbye cannot wait for another one.
    if (frame.kind === 'goodbye') this.#members.get(memberId)?.control.release()
    return this.#members.get(memberId)?.putControl(encodeFrame(frame), needsConfirmation) ?? false
  }

  /** Dials an address and shakes hands. A welcomed `control` connection waits 10 s for {@link addMember}; others are closed. */
  dial(endpoint: Endpoint, purpose: ConnectionPurpose, done: (result: DialResult) => void): void {
    const { dialTimeoutMs } = this.#context
    const connection = new OutgoingConnection(this.#context, endpoint, purpose, dialTimeoutMs, result => {
      if (result.kind === 'welcome') {
        if (purpose === 'control') this.#keep(result.welcome.member.id, connection)
        else connection.end()
      }
      done(result)
    })
  }

  probe(endpoint: Endpoint, timeoutMs: number, done: (result: SuspicionVerdict, memberId?: MemberId) => void): void {
    let finished = false
    const timer = new TimeLimit(this.#clock, timeoutMs * (this.#context.health?.slowdown ?? 1), () =>
      finish(connection.opened ? 'hung' : 'silent'),
    )
    const finish = (result: SuspicionVerdict, memberId?: MemberId): void => {
      if (finished) return
      finished = true
      timer.cancel()
      connection.destroy()
      done(result, memberId)
    }
    const connection = new OutgoingConnection(this.#context, endpoint, 'probe', timeoutMs, result => {
      if (result.kind !== 'welcome') return finish(probeResult(result, connection.opened))
      const nonce = this.#random.uint32()
      connection.own({
        frame: frame => {
          if (frame.kind === 'echoReply' && frame.nonce === nonce) finish('alive', result.welcome.member.id)
        },
        drained() {},
        closed: () => finish('hung'),
      })
      connection.write(encodeFrame({ kind: 'echo', nonce }))
    })
  }

  /** Asks a member for its time over the control connection; undefined: no response in time, or no such connection. */
  echo(memberId: MemberId, timeoutMs: number, done: (clusterTime: number | undefined) => void): void {
    const queue = this.#members.get(memberId)
    const nonce = this.#random.uint32()
    const asked = this.#echoes.size < ECHO_LIMIT && !this.#echoes.has(nonce) && queue?.control.open === true
    if (!asked || queue?.putControl(encodeFrame({ kind: 'echo', nonce })) !== true) {
      return this.#clock.soon(() => done(undefined))
    }
    const timer = new TimeLimit(this.#clock, timeoutMs, () => this.#settleEcho(nonce, undefined))
    this.#echoes.set(nonce, { memberId, timer, done })
  }

  stop(): void {
    for (const id of [...this.#members.keys()]) this.removeMember(id, 'left')
    for (const { connection, timer } of this.#unclaimed.values()) {
      timer.cancel()
      connection.end()
    }
    this.#unclaimed.clear()
  }

  stats(): SenderStats {
    const present = { members: this.#members.size, queuedBytes: 0, dirtyKeys: 0, unacknowledged: 0 }
    for (const queue of this.#members.values()) {
      present.queuedBytes += queue.queuedBytes
      present.dirtyKeys += queue.dirtyKeys
      present.unacknowledged += queue.unacknowledged
    }
    return { ...present, ...this.#stats, silent: this.silent.size }
  }

  #judge({ member, silentTicks, closed }: MemberQueue): void {
    const { id } = member
    const silentMs = silentTicks * TRANSPORT_TICK_MS
    if (closed) return
    if (silentMs >= SILENT_MS) this.silent.set(id, silentMs)
    else this.silent.delete(id)
    const isReported = this.#reportedSilent.has(id)
    if (silentMs >= REPORTED_MS && !isReported) this.#reportedSilent.add(id)
    else if (silentMs === 0 && isReported) this.#reportedSilent.delete(id)
    else return
    debug(isReported ? '%s answers again' : '%s does not answer; messages do not wait for it', member.name)
    this.#handlers.silent(member, !isReported)
  }

  #keep(id: MemberId, connection: OutgoingConnection): void {
    const member = this.#members.get(id)
    if (member !== undefined) return member.control.adopt(connection)
    this.#drop(id)
    const oldest = this.#unclaimed.keys().next()
    if (this.#unclaimed.size >= UNCLAIMED_LIMIT && !oldest.done) this.#drop(oldest.value)
    const timer = this.#clock.setTimer(UNCLAIMED_MS, () => this.#drop(id))
    this.#unclaimed.set(id, { connection, timer })
    connection.own({ frame() {}, drained() {}, closed: () => this.#drop(id) })
  }

  #drop(id: MemberId): void {
    const unclaimed = this.#unclaimed.get(id)
    if (unclaimed === undefined) return
    this.#unclaimed.delete(id)
    unclaimed.timer.cancel()
    unclaimed.connection.end()
  }

  #ended(member: Member, end: StreamEnd): void {
    this.#stats.broken += 1
    this.#handlers.ended(member, end)
  }

  #control(frame: Frame, from: Member): void {
    if (frame.kind === 'echoReply') {
      const echo = this.#echoes.get(frame.nonce)
      if (echo?.memberId === from.id) this.#settleEcho(frame.nonce, frame.clusterTime)
    }
    this.#handlers.control(frame, from)
  }

  #settleEcho(nonce: number, clusterTime: number | undefined): void {
    const echo = this.#echoes.get(nonce)
    if (echo === undefined) return
    this.#echoes.delete(nonce)
    echo.timer.cancel()
    echo.done(clusterTime)
  }
}

function probeResult(result: Exclude<DialResult, { kind: 'welcome' }>, opened: boolean): SuspicionVerdict {
  // A full receiver is alive.
  if (result.kind === 'refused') return result.reason === 'limit' ? 'hung' : 'refused'
  if (opened) return 'hung'
  return result.end === 'refused' || result.end === 'reset' ? 'refused' : 'silent'
}
