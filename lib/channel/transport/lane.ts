import debugging from 'debug'
import { ProtocolError } from '../../base/errors.js'
import type { StreamEnd, Timer } from '../../base/runtime/runtime.js'
import type { Member } from '../membership/member.js'
import { encodeFrame } from '../wire/codec.js'
import { type FrameChunk, frames, release } from '../wire/frame-space.js'
import type { ExceptionReason, Frame, Hello } from '../wire/messages.js'
import { memoryOf } from '../wire/view.js'
import { type DialContext, OutgoingConnection, streamEndOf } from './outgoing-connection.js'
import { ResponseWatch } from './response-watch.js'
import { SpareConnection } from './spare-connection.js'
import type { OutcomeListener, OutgoingMessage } from './types.js'

/** A queued frame, and the listener for its acknowledgement. All members that it goes to share one item. */
export interface LaneItem {
  readonly frame: Uint8Array
  /** The rest of the frame, if it is stored elsewhere, in pieces. */
  readonly body: readonly Uint8Array[] | undefined
  readonly bytes: number
  readonly topic: string
  readonly ack: 0 | 1 | 2
  readonly onOutcome: OutcomeListener | undefined
  readonly alone: boolean
  readonly fragment?: OutgoingMessage['fragment']
  /** False if no echo has to follow it, because the receiver notices when it is missing. Default true. */
  readonly needsConfirmation?: boolean
}

/** The callbacks of a lane. */
export interface LaneHandlers {
  dequeued(item: LaneItem): void
  empty(): void
  /** An open connection broke, or a dial failed. `topics`: messages of these may be lost. */
  broken(end: StreamEnd, topics: ReadonlySet<string>): void
  control(frame: Frame): void
  responds(): void
}

const debug = debugging('tribeline:transport')

const BACK_OFF_MIN_MS = 100
const BACK_OFF_MAX_MS = 1_000
const UNACKNOWLEDGED_LIMIT = 65_536
const TOPIC_LIMIT = 1_024
/**
 * How many awaited messages leave together, if they go to several members. To a single member half of those under way
 * leave at once: it works on them while we make the others, and neither process falls asleep.
 */
const AWAITED_TOGETHER = 16
const NO_CHUNKS: readonly FrameChunk[] = []
const NONE_EXCEPTED: ReadonlyMap<number, ExceptionReason> = new Map()

/** A waiting item, and since when it waits. The chunks that contain its frame and its body are held. */
interface Waiting {
  readonly item: LaneItem
  readonly at: number
  readonly chunk: FrameChunk | undefined
  readonly bodyChunks: readonly FrameChunk[]
}

/** Written and not acknowledged; without the frame, whose memory is free once it is written. */
interface Unacknowledged {
  readonly number: number
  readonly ack: LaneItem['ack']
  readonly onOutcome: LaneItem['onOutcome']
  heard: 'nothing' | 'received' | 'all'
  after: Unacknowledged | undefined
}

/**
 * One ordered queue to one member, and its connection. That is opened for the first frame, and again, with back-off, if
 * it broke while frames wait; a control connection always. Frames on a broken connection are not repeated: they settle as
 * `disappeared`, or their topic is reported for a refill.
 */
export class Lane {
  readonly #context: DialContext
  readonly #member: Member
  readonly #purpose: Hello['purpose']
  readonly #handlers: LaneHandlers
  #connection: OutgoingConnection | undefined
  #queue: Waiting[] = []
  #head = 0
  /** Links instead of a list, see Deadlines. */
  #first: Unacknowledged | undefined
  #last: Unacknowledged | undefined
  #unacknowledged = 0
  /** How many of them were written since the last flush. */
  #gathered = 0
  #sent = 0
  #topics = new Set<string>()
  #lastTopic = ''
  #backOff: Timer | undefined
  #backOffMs = BACK_OFF_MIN_MS
  /** Messages were lost, and `refill` needs a new connection. */
  #owing = false
  #closed = false
  readonly #watch = new ResponseWatch()
  /** The connection may be dead, so nothing is written until that is known. */
  #isHeld = false
  readonly #spare: SpareConnection

  constructor(context: DialContext, member: Member, purpose: Hello['purpose'], handlers: LaneHandlers) {
    this.#context = context
    this.#member = member
    this.#purpose = purpose
    this.#handlers = handlers
    this.#spare = new SpareConnection(context, member, purpose, () => this.#connection?.reset())
  }

  get silentTicks(): number {
    return this.#watch.silentTicks
  }

  get isCalm(): boolean {
    return this.#first === undefined && this.queued === 0 && this.#watch.isCalm
  }

  get queued(): number {
    return this.#queue.length - this.#head
  }

  get unacknowledged(): number {
    return this.#unacknowledged
  }

  get open(): boolean {
    return this.#connection?.welcome !== undefined && !this.#connection.closed
  }

  /** Age of the oldest waiting frame, to a fraction of a second; 0 while they wait for another connection. */
  get waitingMs(): number {
    if (this.#isHeld) return 0
    const oldest = this.#queue[this.#head]
    return oldest === undefined ? 0 : this.#context.clock.recent() - oldest.at
  }

  /** Hands a frame over if it leaves at once; `false`: it has to wait. */
  pass(item: LaneItem): boolean {
    if (this.queued > 0 || !this.#takes()) return false
    this.#write(item)
    return true
  }

  put(item: LaneItem): void {
    if (!this.pass(item)) this.wait(item)
  }

  wait(item: LaneItem): void {
    const { frame, body } = item
    const bodyChunks = body === undefined ? NO_CHUNKS : body.flatMap(piece => frames.hold(memoryOf(piece)) ?? [])
    const { clock } = this.#context
    const at = this.queued === 0 ? clock.monotonic() : clock.recent()
    this.#queue.push({ item, at, chunk: frames.hold(memoryOf(frame)), bodyChunks })
    this.connect()
  }

  connect(): void {
    if (this.#connection !== undefined || this.#backOff !== undefined || this.#closed) return
    const { dialTimeoutMs } = this.#context
    const connection = new OutgoingConnection(this.#context, this.#member, this.#purpose, dialTimeoutMs, result => {
      if (this.#connection !== connection) return
      if (result.kind === 'welcome' && result.welcome.member.id === this.#member.id) return this.adopt(connection)
      connection.destroy()
      if (result.kind === 'failed') return this.#break(streamEndOf(result.end))
      // A full receiver is alive. Otherwise another process responds there, so this member is gone.
      this.#break(result.kind === 'refused' && result.reason === 'limit' ? 'reset' : 'refused')
    })
    this.#connection = connection
  }

  /** Goes on over this welcomed connection, whoever dialled it. */
  adopt(connection: OutgoingConnection): void {
    if (this.#connection !== connection) this.#connection?.end()
    this.#use(connection)
    this.#pump()
  }

  /** Finds out whether the member still responds here, and dials anew if not. See `TransportPort.tick`. */
  tick(ticks = 1): void {
    if (this.#closed) return
    if (!this.open) return this.#watch.tickClosed(this.queued > 0 || this.#owing || this.#purpose === 'control')
    if (this.#watch.tick(this.#first !== undefined, this.#context.health?.slowdown, ticks)) this.ask()
    const spare = this.#spare.tick(this.#watch.silentTicks)
    if (spare !== undefined) return this.#replace(spare)
    this.#isHeld = this.#watch.silentTicks > 0 && !this.#spare.hangs
    if (this.queued > 0) this.#pump()
  }

  /** Writes what waits, although the connection may be dead. */
  release(): void {
    this.#isHeld = false
    this.#pump()
  }

  ask(): void {
    if (!this.open) return
    this.#watch.asked()
    this.#connection?.write(encodeFrame({ kind: 'echo', nonce: 0 }))
  }

  /** The member is gone: everything settles as `disappeared`. */
  close(graceful: boolean): void {
    this.#closed = true
    this.#backOff?.cancel()
    this.#spare.drop()
    const connection = this.#connection
    this.#connection = undefined
    if (graceful) connection?.end()
    else connection?.destroy()
    const waiting = this.#queue.slice(this.#head)
    this.#queue = []
    this.#head = 0
    for (const one of waiting) releaseWaiting(one)
    this.#abandon()
    for (const { item } of waiting) item.onOutcome?.(this.#member, 'disappeared', true)
  }

  #use(connection: OutgoingConnection): void {
    this.#backOff?.cancel()
    this.#backOff = undefined
    this.#backOffMs = BACK_OFF_MIN_MS
    this.#owing = false
    this.#connection = connection
    connection.own({
      frame: frame => this.#frame(frame),
      drained: () => {
        this.#watch.moved()
        this.#pump()
      },
      closed: end => this.#break(streamEndOf(end)),
    })
    this.#heard(true)
  }

  /** What was written to the old connection counts as lost, and none of it arrives later, behind what is newer. */
  #replace(spare: OutgoingConnection): void {
    debug('%s is silent on a %s connection and answers on a new one', this.#member.name, this.#purpose)
    const topics = this.#topics
    this.#connection?.discard()
    this.#use(spare)
    this.#abandon()
    this.#handlers.broken('timeout', topics)
    if (!this.#closed) this.#pump()
  }

  #heard(all: boolean): void {
    this.#isHeld = false
    if (!this.#watch.heard(all)) return
    this.#spare.drop()
    this.#handlers.responds()
  }

  #takes(): boolean {
    return this.open && !this.#isHeld && !this.#connection?.congested && this.unacknowledged < UNACKNOWLEDGED_LIMIT
  }

  #write(item: LaneItem): void {
    if (item.needsConfirmation !== false) this.#watch.isOwed = true
    this.#connection?.write(item.frame)
    if (item.body !== undefined) for (const piece of item.body) this.#connection?.write(piece)
    if (item.topic === '') return
    this.#sent += 1
    if (item.topic !== this.#lastTopic) {
      this.#lastTopic = item.topic
      if (this.#topics.size < TOPIC_LIMIT) this.#topics.add(item.topic)
    }
    const { ack, onOutcome } = item
    if (ack === 0) return
    const entry: Unacknowledged = { number: this.#sent, ack, onOutcome, heard: 'nothing', after: undefined }
    if (this.#last === undefined) this.#first = entry
    else this.#last.after = entry
    this.#last = entry
    this.#unacknowledged += 1
    // Some leave before the turn ends: the member works on them while we make the next.
    this.#gathered += 1
    if (item.alone ? 2 * this.#gathered < this.#unacknowledged : this.#gathered < AWAITED_TOGETHER) return
    this.#gathered = 0
    this.#connection?.flush()
  }

  #pump(): void {
    while (this.queued > 0 && this.#takes()) {
      const waiting = this.#queue[this.#head] as Waiting
      const { item } = waiting
      this.#head += 1
      if (this.#head >= 1_024 && this.#head * 2 >= this.#queue.length) {
        this.#queue = this.#queue.slice(this.#head)
        this.#head = 0
      }
      this.#write(item)
      releaseWaiting(waiting)
      this.#handlers.dequeued(item)
    }
    if (this.queued > 0) return
    this.#queue = []
    this.#head = 0
    if (this.open) this.#handlers.empty()
  }

  #frame(frame: Frame): void {
    this.#heard(frame.kind === 'ack' ? frame.received >= this.#sent : frame.kind === 'echoReply')
    if (frame.kind === 'ack') this.#acknowledged(frame)
    else if (frame.kind === 'heartbeat' || frame.kind === 'goodbye' || frame.kind === 'echoReply') {
      this.#handlers.control(frame)
      if (this.queued > 0) this.#pump()
    } else throw new ProtocolError(`Unexpected ${frame.kind}`)
  }

  #acknowledged({ received, applied, exceptions }: Extract<Frame, { kind: 'ack' }>): void {
    if (received > this.#sent || applied > received) throw new ProtocolError('Acknowledges what was not sent')
    const excepted =
      exceptions.length === 0 ? NONE_EXCEPTED : new Map(exceptions.map(({ number, reason }) => [number, reason]))
    const settled = this.#settled(received, applied)
    const ahead = this.#ahead(received)
    for (let entry = settled; entry !== undefined;) {
      const { after } = entry
      // An old entry must not keep a young one in memory.
      entry.after = undefined
      if (entry.heard !== 'all') this.#report(entry, applied, excepted.get(entry.number), true)
      entry = after
    }
    for (const entry of ahead) this.#report(entry, applied, excepted.get(entry.number), entry.ack === 1)
    this.#pump()
  }

  #report(entry: Unacknowledged, applied: number, exception: ExceptionReason | undefined, final: boolean): void {
    entry.onOutcome?.(this.#member, outcomeOf(entry, applied, exception), final, exception === 'excused')
  }

  /** Removes and returns those of which nothing more will be heard. */
  #settled(received: number, applied: number): Unacknowledged | undefined {
    const first = this.#first
    let last: Unacknowledged | undefined
    for (let entry = first; entry !== undefined && entry.number <= received; entry = entry.after) {
      if (entry.number > applied && entry.ack === 2) break
      last = entry
      this.#unacknowledged -= 1
    }
    if (last === undefined) return undefined
    this.#first = last.after
    if (this.#first === undefined) this.#last = undefined
    last.after = undefined
    return first
  }

  /** The remaining entries that were received, unless that was reported already. */
  #ahead(received: number): readonly Unacknowledged[] {
    if (this.#first === undefined || this.#first.number > received) return []
    const ahead: Unacknowledged[] = []
    for (let entry: Unacknowledged | undefined = this.#first; entry !== undefined; entry = entry.after) {
      if (entry.number > received) break
      if (entry.heard !== 'nothing') continue
      entry.heard = entry.ack === 1 ? 'all' : 'received'
      ahead.push(entry)
    }
    return ahead
  }

  #break(end: StreamEnd): void {
    this.#connection = undefined
    this.#isHeld = false
    this.#spare.drop()
    const topics = this.#topics
    this.#abandon()
    if (this.#closed) return
    if (topics.size > 0) this.#owing = true
    if (this.queued > 0 || this.#owing || this.#purpose === 'control') {
      this.#backOff = this.#context.clock.setTimer(this.#backOffMs, () => {
        this.#backOff = undefined
        this.connect()
      })
      this.#backOffMs = Math.min(BACK_OFF_MAX_MS, this.#backOffMs * 2)
    }
    this.#handlers.broken(end, topics)
  }

  #abandon(): void {
    const abandoned = this.#first
    this.#first = undefined
    this.#last = undefined
    this.#unacknowledged = 0
    this.#gathered = 0
    this.#sent = 0
    this.#topics = new Set()
    this.#lastTopic = ''
    for (let entry = abandoned; entry !== undefined; entry = entry.after) {
      if (entry.heard !== 'all') entry.onOutcome?.(this.#member, 'disappeared', true)
    }
  }
}

/** Allows the memory of a waiting item to be used again. */
function releaseWaiting({ chunk, bodyChunks }: Waiting): void {
  if (chunk !== undefined) chunk.holders--
  if (bodyChunks.length > 0) release(bodyChunks)
}

function outcomeOf(
  { number, ack }: Unacknowledged,
  applied: number,
  exception: ExceptionReason | undefined,
): 'received' | 'applied' | 'rejected' | 'deferred' {
  if (exception === 'rejected' || exception === 'excused') return 'rejected'
  if (ack === 1 || number > applied) return 'received'
  return exception ?? 'applied'
}
