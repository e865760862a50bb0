import type { StreamEnd } from '../../base/runtime/runtime.js'
import type { Member } from '../membership/member.js'
import type { Frame } from '../wire/messages.js'
import { Lane, type LaneHandlers, type LaneItem } from './lane.js'
import { LaneSet, type QueueOptions } from './lane-set.js'
import type { DialContext } from './outgoing-connection.js'

interface MemberQueueHandlers {
  ended(member: Member, end: StreamEnd): void
  control(frame: Frame, member: Member): void
  refill(member: Member, topic: string, keys: ReadonlySet<string>, lost: boolean): void
  responds(member: Member): void
  /** Nothing of the application waits any more. */
  emptied(): void
}

const CONTROL_QUEUE_LIMIT = 256

/** All connections to one member. The application has its own, so that its messages never delay those about sessions. */
export class MemberQueue {
  readonly member: Member
  readonly #context: DialContext
  readonly #options: QueueOptions
  readonly #handlers: MemberQueueHandlers
  readonly control: Lane
  readonly #library: LaneSet
  /** Made for the first message. */
  #application: LaneSet | undefined
  #lanes: readonly Lane[]
  #closed = false

  constructor(member: Member, context: DialContext, options: QueueOptions, handlers: MemberQueueHandlers) {
    this.member = member
    this.#context = context
    this.#options = options
    this.#handlers = handlers
    this.control = this.#lane('control', { dequeued() {}, empty: () => this.#library.refill() }, () => {})
    this.#library = this.#laneSet(options, () => {})
    this.#lanes = [...this.#library.all, this.control]
  }

  get closed(): boolean {
    return this.#closed
  }

  get queuedBytes(): number {
    return this.#closed ? 0 : this.#library.queuedBytes + this.applicationBytes
  }

  get applicationBytes(): number {
    return this.#application?.queuedBytes ?? 0
  }

  get isApplicationBusy(): boolean {
    return this.#application?.all.some(lane => lane.queued + lane.unacknowledged > 0) === true
  }

  get dirtyKeys(): number {
    return this.#library.dirtyKeys + (this.#application?.dirtyKeys ?? 0)
  }

  get unacknowledged(): number {
    return this.#lanes.reduce((sum, lane) => sum + lane.unacknowledged, 0)
  }

  /** For how many ticks the member has owed a response. Bulk and the application's listeners may rightly take long. */
  get silentTicks(): number {
    return this.#library.data.reduce((limit, lane) => Math.max(limit, lane.silentTicks), this.control.silentTicks)
  }

  get isCalm(): boolean {
    return this.#lanes.every(lane => lane.isCalm)
  }

  tick(ticks: number): void {
    const before = this.silentTicks
    for (const lane of this.#lanes) lane.tick(ticks)
    // A firewall that forgot one connection mostly forgot all.
    if (before === 0 && (this.silentTicks > 0 || this.#application?.data.some(lane => lane.silentTicks > 0))) this.ask()
  }

  ask(): void {
    for (const lane of this.#lanes) if (lane.silentTicks === 0) lane.ask()
  }

  /** `false`: too much is waiting, or the member is gone. */
  putControl(frame: Uint8Array, needsConfirmation = true): boolean {
    if (this.#closed || this.control.queued >= CONTROL_QUEUE_LIMIT) return false
    this.control.put({
      frame,
      body: undefined,
      bytes: frame.length,
      topic: '',
      ack: 0,
      onOutcome: undefined,
      alone: true,
      fragment: undefined,
      needsConfirmation,
    })
    return true
  }

  /** `false`: not queued; the key, if there is one, is remembered for `refill`. */
  put(item: LaneItem, key: string | undefined, bulk: boolean, isApplication = false): boolean {
    return (isApplication ? (this.#application ?? this.#openApplication()) : this.#library).put(item, key, bulk)
  }

  close(graceful: boolean): void {
    this.#closed = true
    for (const lane of this.#lanes) lane.close(graceful)
  }

  #openApplication(): LaneSet {
    // Nothing repairs a dropped message of the application, so only the size limits its queue.
    this.#application = this.#laneSet({ ...this.#options, queueAgeMs: Infinity }, this.#handlers.emptied)
    this.#lanes = [...this.#application.all, ...this.#lanes]
    return this.#application
  }

  #laneSet(options: QueueOptions, emptied: () => void): LaneSet {
    return new LaneSet(options, {
      lane: (purpose, handlers, lost) => this.#lane(purpose, handlers, lost),
      refill: (topic, keys, lost) => this.#closed || this.#handlers.refill(this.member, topic, keys, lost),
      emptied,
    })
  }

  #lane(
    purpose: 'control' | 'data' | 'bulk',
    handlers: Pick<LaneHandlers, 'dequeued' | 'empty'>,
    lost: (topics: ReadonlySet<string>) => void,
  ): Lane {
    return new Lane(this.#context, this.member, purpose, {
      ...handlers,
      broken: (end, topics) => {
        lost(topics)
        this.#handlers.ended(this.member, end)
      },
      control: frame => this.#handlers.control(frame, this.member),
      responds: () => this.#handlers.responds(this.member),
    })
  }
}
