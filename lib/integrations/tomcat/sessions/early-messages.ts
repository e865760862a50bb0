import { Buffer } from 'node:buffer'
import { LRUCache } from 'lru-cache'
import type { Clock } from '../../../base/runtime/runtime.js'
import { idOf, type SessionMessage } from './messages.js'

const KEPT_MS = 5_000
const PER_SESSION_MAX = 64
const LIMITS = { max: 10_000, maxSize: 32 * 2 ** 20 }

/** About the memory of a message that is kept. */
export function sizeOf({ data, label, fullId }: SessionMessage): number {
  return 500 + (data?.length ?? 0) + label.length + fullId.length
}

/** A message that does not keep its whole frame in memory. */
export function detached(message: SessionMessage): SessionMessage {
  return { ...message, data: message.data && Buffer.from(message.data) }
}

interface Kept {
  readonly message: SessionMessage
  readonly untilMs: number
}

/** Keeps messages for unknown ids for some seconds, because a Tomcat's change can overtake the creation of its session. */
export class EarlyMessages {
  readonly #clock: Clock
  readonly #kept = new LRUCache<string, readonly Kept[]>({
    ...LIMITS,
    sizeCalculation: kept => kept.reduce((sum, { message }) => sum + sizeOf(message), 0),
  })

  constructor(clock: Clock) {
    this.#clock = clock
  }

  add(message: SessionMessage): void {
    const id = idOf(message.fullId)
    const kept = { message: detached(message), untilMs: this.#clock.monotonic() + KEPT_MS }
    this.#kept.set(id, [...this.#recent(id), kept].slice(-PER_SESSION_MAX))
  }

  /** Removes the messages for an id, and returns them in the order of their sending. */
  take(fullId: string): SessionMessage[] {
    const messages = this.#recent(idOf(fullId)).map(({ message }) => message)
    this.#kept.delete(idOf(fullId))
    return messages.sort((a, b) => a.atMs - b.atMs)
  }

  #recent(id: string): Kept[] {
    return this.#kept.peek(id)?.filter(({ untilMs }) => untilMs > this.#clock.monotonic()) ?? []
  }
}
