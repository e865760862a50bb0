import type { Clock, Timer } from '../base/runtime/runtime.js'
import { setStepTimer } from '../base/runtime/time-limit.js'

/** The entries with the same timeout, the earliest first, and the timer for the first one. */
interface Queue {
  readonly timeoutMs: number
  first: Dated | undefined
  last: Dated | undefined
  timer: Timer
}

/** An object with a deadline. Only {@link Deadlines} may change its fields. */
export abstract class Dated {
  /** On the monotonic clock, in milliseconds. */
  dueMs = 0
  queue: Queue | undefined = undefined
  before: Dated | undefined = undefined
  after: Dated | undefined = undefined

  abstract timeout(): void
}

/** Empty queues are kept until there are more queues than this. */
const IDLE_QUEUES_MAX = 16

/**
 * Deadlines of many things that are nearly all removed before. All that wait equally long share one timer. The time
 * in which this process is paused counts only in part; see `stepOf`.
 *
 * Links, not a Set: a Set that grows and shrinks replaces its table every few operations, and V8 keeps the later tables
 * as long as an old one. That was a third of a writer's memory.
 */
export class Deadlines<D extends Dated = Dated> implements Iterable<D> {
  readonly #clock: Clock
  readonly #queues = new Map<number, Queue>()
  #size = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get size(): number {
    return this.#size
  }

  /** Iterates over a copy, so that entries can be removed meanwhile. */
  [Symbol.iterator](): Iterator<D> {
    const all: D[] = []
    for (const { first } of this.#queues.values()) {
      for (let dated = first; dated !== undefined; dated = dated.after) all.push(dated as D)
    }
    return all.values()
  }

  /** For each timeout, the oldest entry, if it has waited at least this long. */
  olderThan(ms: number): D[] {
    const nowMs = this.#clock.monotonic()
    return [...this.#queues.values()].flatMap(({ first, timeoutMs }) =>
      first !== undefined && nowMs - (first.dueMs - timeoutMs) >= ms ? (first as D) : [],
    )
  }

  /** Calls its `timeout` once after `timeoutMs`, unless it is removed. It must not be waiting already. */
  add(dated: D, timeoutMs: number): void {
    const now = this.#clock.monotonic()
    dated.dueMs = now + timeoutMs
    let queue = this.#queues.get(timeoutMs)
    if (queue === undefined) {
      queue = { timeoutMs, first: undefined, last: undefined, timer: this.#timer(timeoutMs, now, dated.dueMs) }
      this.#queues.set(timeoutMs, queue)
    }
    dated.queue = queue
    dated.before = queue.last
    if (queue.last === undefined) queue.first = dated
    else queue.last.after = dated
    queue.last = dated
    this.#size++
  }

  remove(dated: D): boolean {
    const { queue, before, after } = dated
    if (queue === undefined) return false
    if (before === undefined) queue.first = after
    else before.after = after
    if (after === undefined) queue.last = before
    else after.before = before
    // An old object must not keep a young one in memory.
    dated.queue = dated.before = dated.after = undefined
    this.#size--
    if (queue.first === undefined && this.#queues.size > IDLE_QUEUES_MAX) {
      queue.timer.cancel()
      this.#queues.delete(queue.timeoutMs)
    }
    return true
  }

  clear(): void {
    for (const { timer } of this.#queues.values()) timer.cancel()
    for (const dated of this) this.remove(dated)
    this.#queues.clear()
  }

  #timer(timeoutMs: number, nowMs: number, dueMs: number): Timer {
    return setStepTimer(this.#clock, timeoutMs, nowMs, dueMs, (pauseMs, now) => this.#due(timeoutMs, pauseMs, now))
  }

  #due(timeoutMs: number, pauseMs: number, now: number): void {
    const queue = this.#queues.get(timeoutMs)
    if (queue === undefined) return
    if (pauseMs > 0) postpone(queue, pauseMs, now)
    for (let dated = queue.first; dated !== undefined; dated = queue.first) {
      if (dated.dueMs > now) {
        queue.timer = this.#timer(timeoutMs, now, dated.dueMs)
        return
      }
      this.remove(dated as D)
      dated.timeout()
    }
    // Unless another queue has begun meanwhile.
    if (this.#queues.get(timeoutMs) === queue) this.#queues.delete(timeoutMs)
  }
}

/** Entries that were added during or after the pause get no more than their whole timeout. */
function postpone({ first, timeoutMs }: Queue, pauseMs: number, nowMs: number): void {
  for (let dated = first; dated !== undefined; dated = dated.after)
    dated.dueMs = Math.min(dated.dueMs + pauseMs, nowMs + timeoutMs)
}
