import { hashText } from '../../base/collections/hash64.js'
import type { Lane, LaneHandlers, LaneItem } from './lane.js'
import type { SenderOptions } from './options.js'
import { plainTopic } from './traffic.js'

/** The bounds of one member's queue. */
export interface QueueOptions extends Omit<SenderOptions, 'timeout'> {
  /** Keys remembered for each topic once the queue has overflowed. */
  readonly dirtyKeyLimit: number
}

interface LaneSetOwner {
  lane(
    purpose: 'data' | 'bulk',
    handlers: Pick<LaneHandlers, 'dequeued' | 'empty'>,
    lost: (topics: ReadonlySet<string>) => void,
  ): Lane
  refill(topic: string, keys: ReadonlySet<string>, lost: boolean): void
  /** Nothing waits any more. */
  emptied(): void
}

interface DirtyTopic {
  keys: Set<string>
  /** Too many keys to remember: all later messages with a key stay behind. */
  full: boolean
  /** Messages were lost whose keys nobody noted. */
  lost: boolean
}

const TOPIC_LIMIT = 1_024

/**
 * The connections to one member for one kind of traffic: `poolSize` data lanes chosen by key, and bulk.
 *
 * At most `queueBytes` wait, and as many of bulk. If there are more, only the message's key is remembered, and later
 * messages of that key stay behind as well. So what `refill` sends at the end is the newest.
 *
 * A large message is taken whole, if at most `queueBytes` of other large ones wait.
 */
export class LaneSet {
  readonly data: readonly Lane[]
  readonly all: readonly Lane[]
  readonly #bulk: Lane
  readonly #options: QueueOptions
  readonly #owner: LaneSetOwner
  readonly #dirty = new Map<string, DirtyTopic>()
  readonly #bytes = { data: 0, bulk: 0, large: 0 }

  constructor(options: QueueOptions, owner: LaneSetOwner) {
    this.#options = options
    this.#owner = owner
    this.#bulk = this.#lane('bulk')
    this.data = Array.from({ length: options.poolSize }, () => this.#lane('data'))
    this.all = [...this.data, this.#bulk]
  }

  get queuedBytes(): number {
    return this.#bytes.data + this.#bytes.bulk + this.#bytes.large
  }

  get dirtyKeys(): number {
    let count = 0
    for (const { keys } of this.#dirty.values()) count += keys.size
    return count
  }

  /** `false`: not queued; the key, if there is one, is remembered for `refill`. */
  put(item: LaneItem, key: string | undefined, bulk: boolean): boolean {
    const lane = bulk ? this.#bulk : this.#laneOf(key)
    if (key !== undefined && this.#isDirty(item.topic, key)) return this.#overflow(item.topic, key)
    if (lane.pass(item)) return true
    const kind = item.fragment !== undefined ? 'large' : bulk ? 'bulk' : 'data'
    const bytes = this.#bytes[kind]
    const tooMuch = bytes > 0 && bytes + item.bytes > this.#options.queueBytes
    if (item.fragment !== 'further' && (tooMuch || lane.waitingMs > this.#options.queueAgeMs)) {
      return this.#overflow(item.topic, item.fragment === undefined ? key : undefined)
    }
    this.#bytes[kind] += item.bytes
    lane.wait(item)
    return true
  }

  /** Call when a connection has room again. */
  refill(): void {
    if (this.#dirty.size === 0 || this.queuedBytes > 0) return
    const topics = [...this.#dirty]
    this.#dirty.clear()
    for (const [topic, { keys, full, lost }] of topics) this.#owner.refill(topic, keys, full || lost)
  }

  #lane(purpose: 'data' | 'bulk'): Lane {
    const handlers = {
      dequeued: ({ bytes, fragment }: LaneItem): void => {
        this.#bytes[fragment === undefined ? purpose : 'large'] -= bytes
        if (this.queuedBytes === 0) this.#owner.emptied()
      },
      empty: () => this.refill(),
    }
    return this.#owner.lane(purpose, handlers, topics => {
      for (const topic of topics) this.#dirtyTopic(topic).lost = true
    })
  }

  #laneOf(key: string | undefined): Lane {
    const index = key === undefined || this.data.length === 1 ? 0 : (hashText(key, 0) >>> 0) % this.data.length
    return this.data[index] as Lane
  }

  #isDirty(topic: string, key: string): boolean {
    if (this.#dirty.size === 0) return false
    const dirty = this.#dirty.get(plainTopic(topic))
    return dirty !== undefined && (dirty.full || dirty.keys.has(key))
  }

  #overflow(topic: string, key: string | undefined): false {
    if (key === undefined) return false
    const dirty = this.#dirtyTopic(topic)
    if (dirty.keys.size < this.#options.dirtyKeyLimit) dirty.keys.add(key)
    else if (!dirty.keys.has(key)) dirty.full = true
    return false
  }

  #dirtyTopic(name: string): DirtyTopic {
    const topic = plainTopic(name)
    const known = this.#dirty.get(topic)
    if (known !== undefined) return known
    const dirty: DirtyTopic = { keys: new Set(), full: false, lost: false }
    // Applications name topics. If there are too many, their keys are not remembered.
    if (this.#dirty.size < TOPIC_LIMIT) this.#dirty.set(topic, dirty)
    return dirty
  }
}
