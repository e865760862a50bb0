import { LRUCache } from 'lru-cache'
import { upTo } from '../../base/collections/up-to.js'
import { ProtocolError } from '../../base/errors.js'
import type { Clock } from '../../base/runtime/runtime.js'
import { Scheduler, type Ticker } from '../../base/runtime/scheduler.js'
import { LastTick } from '../../base/runtime/tick.js'
import { held, pollUntil } from '../../base/runtime/time-limit.js'
import type { Member, MemberId } from '../membership/member.js'
import type { DisappearedReason } from '../membership/member-table-types.js'
import type { DeliveryOutcome, SendReceipt, Topic, TopicListener } from '../topic.js'
import { Backlog } from './backlog.js'
import type { BufferLimit } from './buffer-limit.js'
import { CausalOrder } from './causal-order.js'
import { Incoming } from './incoming.js'
import { type Batch, decodeNote, encodeNote, type Message, type Note, type Probe } from './notes.js'
import { Outgoing } from './outgoing.js'
import { checkedBytesOf, type Outlet } from './outlet.js'

/** A batch has the messages of one turn of the event loop, up to this size. It fits into the smallest frame. */
const BATCH_BYTES = 60_000
/** A publisher has no room while so many messages are unconfirmed. A slow subscriber can then finish them within `FLUSH_MS`. */
const UNCONFIRMED_MESSAGES = 256
const TICK_MS = 200
/** So many publishers are remembered, because one that was declared dead can return. */
const PUBLISHERS_MAX = 4_096

/** What a stream needs of its channel. */
export interface StreamDeps {
  readonly clock: Clock
  readonly limit: BufferLimit
  readonly messageBytesMax: number
  open(listener: TopicListener): Topic
  /** This member has stopped before that one confirmed its messages. */
  dropped(member: Member): void
  /** The backlog has dropped messages that this member, which can be the local one, has not confirmed. */
  overrun(member: Member, isStalled: boolean): void
}

/** Gets what a stream receives. */
export interface StreamListener {
  /** `value` is valid only during the call. */
  message(subject: string, value: Uint8Array, from: Member): void
  gap(from: Member): void
}

/** How long a member that leaves waits until the others have its messages. */
export const FLUSH_MS = 4_000

/** The protocol of one pub/sub name: each publisher's messages arrive once and in order, or a gap is reported. Idle, it sends nothing. */
export class Stream implements Outlet {
  /** Called when the result of a function from `receivers` may have changed. */
  onParted: (() => void) | undefined
  readonly listeners: Set<StreamListener> = new Set()
  readonly #deps: StreamDeps
  readonly #topic: Topic
  /** It also counts the time in which the machine was suspended. */
  readonly #opened: LastTick
  readonly #backlog: Backlog
  readonly #order: CausalOrder
  /** For each present member that may have opened the name. */
  readonly #outgoing = new Map<MemberId, Outgoing>()
  readonly #incoming = new LRUCache<MemberId, Incoming>(upTo(PUBLISHERS_MAX))
  /** The next batch. */
  #messages: Message[] = []
  #messageBytes = 0
  /** The next batch for the subscribers in this process. */
  #localNext = 1
  #isTurnPlanned = false
  readonly #ticker: Ticker
  /** Set while a publisher waits for room. */
  #room: { readonly promise: Promise<void>; resolve(): void } | undefined
  #hasEnded = false

  constructor(deps: StreamDeps) {
    const { clock, limit } = deps
    this.#deps = deps
    this.#opened = new LastTick(clock)
    this.#topic = deps.open({
      borrows: true,
      receive: (payload, from) => this.#receive(payload, from),
      memberAdded: member => this.#connect(member),
      memberDisappeared: (member, reason) => this.#disappeared(member, reason),
    })
    this.#backlog = new Backlog({ limit, firstNeeded: () => this.#firstNeeded(), dropped: () => this.#reportOverrun() })
    this.#order = new CausalOrder({
      clock,
      limit,
      openedAgoMs: () => this.#opened.agoMs(clock.monotonic()),
      incomingOf: id => (id === this.local.id || this.#topic.group.silent.has(id) ? undefined : this.#incomingOf(id)),
      deliver: (batch, from) => this.#deliver(batch, from),
    })
    const isBusy = (): boolean => this.#unconfirmed().length > 0
    this.#ticker = Scheduler.of(clock).add({ tickMs: TICK_MS, isBusy, run: () => this.#tick() })
    for (const member of this.#topic.members) this.#connect(member)
  }

  get clock(): Clock {
    return this.#deps.clock
  }

  get local(): Member {
    return this.#topic.local
  }

  get hasEnded(): boolean {
    return this.#hasEnded
  }

  get bufferedBytes(): number {
    return this.#backlog.bytes
  }

  /** Whether another member may lack a message. */
  get hasUnconfirmed(): boolean {
    return this.#behind(this.#backlog.end + Math.sign(this.#messages.length)).length > 0
  }

  publish(subject: string, value: Uint8Array): void {
    const bytes = checkedBytesOf(subject, value, this.#deps.messageBytesMax)
    if (this.#messageBytes + bytes > BATCH_BYTES) this.#sendBatch()
    this.#messages.push({ subject, value })
    this.#messageBytes += bytes
    this.#planTurn()
  }

  /** Messages were lost before they reached this stream, so all subscribers get a gap. */
  skip(): void {
    this.#sendBatch()
    this.#backlog.skip(this.clock.monotonic())
    this.#planTurn()
    this.#ticker.hurry()
  }

  whenRoom(): Promise<void> | undefined {
    if (this.#hasRoom()) return undefined
    const room = (this.#room ??= Promise.withResolvers<void>())
    // Its end asks the members for their confirmations.
    this.#planTurn()
    return held(this.clock, room.promise)
  }

  /** Call right after a publish. The result says whether a member is still there, and has got that message or may get it. */
  receivers(): (id: MemberId) => boolean {
    const batch = this.#backlog.end
    return id => this.#outgoing.get(id)?.isMeantFor(batch) === true
  }

  /** Waits a bounded time until all members have the messages so far, tells them which was the last, and closes. */
  async flush(timeoutMs: number = FLUSH_MS): Promise<void> {
    this.#sendBatch()
    const target = this.#backlog.end
    const isFlushed = (): boolean => {
      for (const outgoing of this.#outgoing.values()) outgoing.ask()
      return this.#behind(target).length === 0
    }
    await pollUntil(this.clock, isFlushed, timeoutMs)
    this.#sendBatch()
    for (const member of this.#behind(target)) this.#deps.dropped(member)
    for (const outgoing of this.#outgoing.values()) outgoing.probe(true)
    this.close()
  }

  close(): void {
    this.#hasEnded = true
    this.#ticker.cancel()
    this.#outgoing.clear()
    this.#order.close()
    // Otherwise the subscribers in this process get the last messages first.
    if (!this.#isTurnPlanned) this.#backlog.close()
    this.#wake()
    this.onParted?.()
  }

  /** The members that may lack a batch before this one. */
  #behind(end: number): Member[] {
    const unmet =
      end > 1 && !this.#hasEnded ? this.#topic.group.unmet.filter(member => member.isSessionServer !== true) : []
    return [...unmet, ...this.#topic.members.filter(({ id }) => this.#outgoing.get(id)?.lacks(end))]
  }

  #firstNeeded(): number {
    let first = this.#localNext
    for (const { isStalled, firstNeeded } of this.#outgoing.values())
      if (!isStalled) first = Math.min(first, firstNeeded)
    return Math.max(first, this.#backlog.oldest)
  }

  #hasRoom(): boolean {
    const first = this.#firstNeeded()
    const bytes = this.#backlog.bytesBetween(first, this.#backlog.end) + this.#messageBytes
    const messages = this.#backlog.messagesFrom(first) + this.#messages.length
    return this.#hasEnded || (bytes < this.#deps.limit.unconfirmedBytesMax && messages < UNCONFIRMED_MESSAGES)
  }

  /** Lets a waiting publisher continue, or asks for the confirmations that it needs. */
  #wake(): void {
    if (this.#room === undefined) return
    if (this.#hasRoom()) {
      this.#room.resolve()
      this.#room = undefined
    } else for (const outgoing of this.#outgoing.values()) outgoing.ask()
  }

  #reportOverrun(): void {
    const { oldest } = this.#backlog
    if (this.#localNext < oldest) return this.#deps.overrun(this.local, false)
    for (const member of this.#topic.members) {
      const outgoing = this.#outgoing.get(member.id)
      if (outgoing?.hasResponded && outgoing.firstNeeded < oldest) this.#deps.overrun(member, outgoing.isStalled)
    }
  }

  #planTurn(): void {
    if (!this.#isTurnPlanned) this.clock.soon(this.#endTurn)
    this.#isTurnPlanned = true
  }

  readonly #endTurn = (): void => {
    this.#isTurnPlanned = false
    this.#sendBatch()
    this.#deliverOwn()
    if (this.#hasEnded) this.#backlog.close()
    this.#wake()
  }

  #deliverOwn(): void {
    const backlog = this.#backlog
    // What a listener publishes meanwhile waits for the next turn.
    for (const { end } = backlog; this.#localNext < end;) {
      if (this.#localNext >= backlog.oldest)
        this.#deliver(decodeNote(backlog.get(this.#localNext++)).batch!, this.local)
      else {
        this.#localNext = backlog.oldest
        if (!this.#hasEnded) this.#gap(this.local)
      }
    }
  }

  #sendBatch(): void {
    if (this.#messages.length === 0) return
    const [messages, roomBytes] = [this.#messages, this.#deps.messageBytesMax - this.#messageBytes]
    this.#messages = []
    this.#messageBytes = 0
    this.#backlog.add(messages, this.#order.takeCauses(roomBytes), this.clock.monotonic())
    for (const outgoing of this.#outgoing.values()) outgoing.send()
    this.#ticker.hurry()
  }

  #unconfirmed(): Outgoing[] {
    return [...this.#outgoing.values()].filter(({ isConfirmed }) => !isConfirmed)
  }

  #tick(): void {
    this.#backlog.trim(this.clock.monotonic())
    for (const outgoing of this.#unconfirmed()) outgoing.tick(TICK_MS)
    this.#wake()
  }

  /** Asks a member where to begin, unless it has said so. One that has not opened the name refuses, and asks in turn when it does. */
  #connect(member: Member): void {
    const { id } = member
    if (this.#hasEnded || member.isSessionServer === true || this.#outgoing.get(id)?.hasResponded) return
    const to = [id]
    const settled = ({ faulty }: SendReceipt): void => {
      const incoming = this.#incomingOf(id)
      // Its own probe can overtake the refusal.
      if (faulty[0]?.reason !== 'rejected' || incoming.state === 'open') return
      incoming.state = 'closed'
      this.#part(id)
    }
    const outgoing = new Outgoing({
      backlog: this.#backlog,
      now: () => this.#deps.clock.monotonic(),
      send: (note, isProbe) =>
        isProbe ? this.#topic.send(note, { to, ack: 'received' }, settled) : this.#topic.send(note, { to }),
    })
    this.#outgoing.set(id, outgoing)
    outgoing.probe()
    this.#ticker.hurry()
  }

  #part(id: MemberId): void {
    if (!this.#outgoing.delete(id)) return
    this.onParted?.()
    this.#wake()
  }

  #disappeared(member: Member, reason: DisappearedReason): void {
    const incoming = this.#incomingOf(member.id)
    incoming.giveUp()
    this.#order.flush(member.id)
    this.#order.forget(member.id)
    this.#part(member.id)
    if (!this.#hasEnded && incoming.mayHaveMissed(member, reason)) this.#gap(member)
  }

  #receive(payload: Uint8Array, from: Member): DeliveryOutcome {
    // A late batch of a dead member would follow its gap, and no other gap would follow that. If it returns, it sends everything again.
    if (this.#hasEnded || !this.#topic.members.some(({ id }) => id === from.id)) return 'applied'
    let note: Note
    try {
      note = decodeNote(payload)
    } catch (error) {
      if (error instanceof ProtocolError) return 'rejected'
      throw error
    }
    const { batch, probe, position } = note
    if (batch !== null && this.#incomingOf(from.id).accepts(batch.number)) {
      // The batch can be the answer to one that has left before the end of this turn.
      this.#deliverOwn()
      this.#order.add(batch, payload, from)
    } else if (position !== null) {
      this.#outgoing.get(from.id)?.responded(position)
      if (position.next === 0) this.onParted?.()
      this.#wake()
    } else if (probe !== null) this.#probed(probe, from)
    return 'applied'
  }

  #probed(probe: Probe, from: Member): void {
    const incoming = this.#incomingOf(from.id)
    const hasGap = incoming.probed(probe)
    const sinceMs = probe.nowMs - this.#opened.agoMs(this.clock.monotonic())
    this.#topic.send(encodeNote({ position: { ...probe, next: incoming.next, sinceMs } }), { to: [from.id] })
    if (hasGap || incoming.state === 'ended') this.#order.flush(from.id)
    else this.#order.release()
    if (incoming.state === 'ended') this.#part(from.id)
    else this.#connect(from)
    if (hasGap) this.#gap(from)
  }

  #deliver({ messages }: Batch, from: Member): void {
    for (const { subject, value } of messages)
      for (const listener of this.listeners) listener.message(subject, value, from)
  }

  #gap(from: Member): void {
    for (const listener of this.listeners) listener.gap(from)
  }

  #incomingOf(id: MemberId): Incoming {
    let incoming = this.#incoming.get(id)
    if (incoming === undefined) this.#incoming.set(id, (incoming = new Incoming()))
    return incoming
  }
}
