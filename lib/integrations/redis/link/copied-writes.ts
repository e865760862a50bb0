import type { Clock } from '../../../base/runtime/runtime.js'
import { type CopiesWanted, DatabaseRefusedError } from '../../database/session-database.js'
import type { Connection } from './connection.js'

/** The longest time for which one `WAIT` holds up later writes. */
const WAIT_MAX_MS = 1_000

interface Waiter extends CopiesWanted {
  readonly endMs: number
  readonly socket: Connection['socket']
  copies: number
  resolve(copies: number): void
}

/**
 * The writes to one server that must also be on its replicas. `WAIT` counts the earlier writes of its socket, and holds up the later
 * ones. So these writes have a connection of their own and go in rounds: all that are queued, then one `WAIT`.
 */
export class CopiedWrites {
  readonly #clock: Clock
  readonly #connection: Connection
  readonly #failed: (error: Error) => void
  readonly #queue: (() => Promise<void>)[] = []
  #waiters: Waiter[] = []
  #isRunning = false

  constructor(clock: Clock, connection: Connection, failed: (error: Error) => void) {
    this.#failed = failed
    this.#clock = clock
    this.#connection = connection
  }

  /** Calls `write` in the next round. Resolves to its response, and later to the number of servers that have the write. */
  run<T>(
    write: () => Promise<T>,
    { wanted, timeoutMs }: CopiesWanted,
  ): Promise<[response: T, copies: Promise<number>]> {
    const endMs = this.#clock.monotonic() + timeoutMs
    if (!this.#isRunning) this.#clock.soon(() => void this.#rounds())
    this.#isRunning = true
    return new Promise((responded, failed) => {
      this.#queue.push(() => {
        const { socket } = this.#connection
        const counted = (): Promise<number> =>
          new Promise(resolve => this.#waiters.push({ wanted, timeoutMs, endMs, socket, copies: 1, resolve }))
        return write().then(response => responded([response, counted()]), failed)
      })
    })
  }

  async #rounds(): Promise<void> {
    while (this.#queue.length + this.#waiters.length > 0) {
      await this.#connection.waiting
      await Promise.all(this.#queue.splice(0).map(write => write()))
      this.#settleReplaced()
      if (this.#waiters.length > 0) await this.#wait()
    }
    this.#isRunning = false
  }

  async #wait(): Promise<void> {
    const startMs = this.#clock.monotonic()
    let [replicas, waitMs] = [1, WAIT_MAX_MS]
    for (const { wanted, timeoutMs, endMs } of this.#waiters) {
      replicas = Math.max(replicas, wanted - 1)
      // Each round adds writes. If the rounds were very short, a slow replica would never have all of them.
      waitMs = Math.min(waitMs, Math.ceil(Math.max(1, endMs - startMs, timeoutMs / 4)))
    }
    try {
      const copies = 1 + Number(await this.#connection.send(['WAIT', String(replicas), String(waitMs)], waitMs))
      this.#settleReplaced()
      for (const waiter of this.#waiters) waiter.copies = Math.max(waiter.copies, copies)
      this.#settle(waiter => waiter.copies >= waiter.wanted)
      const isLate = (waiter: Waiter): boolean => waiter.endMs <= startMs + waitMs
      if (this.#waiters.some(isLate))
        this.#failed(new DatabaseRefusedError(`only ${copies - 1} of ${replicas} replicas confirm writes in time`))
      this.#settle(isLate)
    } catch (error) {
      this.#failed(error as Error)
      this.#settle(() => true)
    }
  }

  /** A `WAIT` on a new socket says nothing about the writes of the old one. */
  #settleReplaced(): void {
    this.#settle(({ socket }) => socket !== this.#connection.socket)
  }

  #settle(isOver: (waiter: Waiter) => boolean): void {
    for (const { resolve, copies } of this.#waiters.filter(isOver)) resolve(copies)
    this.#waiters = this.#waiters.filter(waiter => !isOver(waiter))
  }
}
