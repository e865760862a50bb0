import type { Clock, Timer } from '../../base/runtime/runtime.js'
import { LastTick, untilTick } from '../../base/runtime/tick.js'
import type { SessionDatabase } from './session-database.js'

const TICK_MS = 500
/** The connections are closed at most so long after the last request. */
const IDLE_MS = 15_000
/** A longer time without a tick shows that the process was frozen. */
const FROZEN_MS = 2_000
/** A shorter freeze interrupts no request to the database. Otherwise a process that often blocks would never finish one. */
const LONG_FROZEN_MS = 10_000

interface ActivityDeps {
  readonly clock: Clock
  readonly database: SessionDatabase
  /** Whether the database has not confirmed all writes. */
  isWriting(): boolean
  /** Notices may be missed, so no copy may be shown before it is read again. */
  distrust(): void
}

/**
 * Keeps the database connected only while it is used, so that it can scale to zero. Replaces the connections after a freeze of the
 * process, because they may have been dropped without a notice.
 */
export class Activity {
  readonly #deps: ActivityDeps
  readonly #lastTick: LastTick
  #state: 'connected' | 'idle' | 'closed' = 'connected'
  #timer: Timer | undefined
  #usedMs: number
  #running = 0
  #wasTracked = false

  constructor(deps: ActivityDeps) {
    const { clock } = deps
    this.#deps = deps
    this.#lastTick = new LastTick({
      monotonic: () => clock.monotonic(),
      wall: () => clock.recentWall(),
    })
    this.#usedMs = clock.monotonic()
    this.#tickLater(this.#usedMs)
  }

  /** Whether the database sends notices. An idle member reports its last state, because nothing has failed. */
  get isTracked(): boolean {
    return this.#state === 'idle' ? this.#wasTracked : this.#deps.database.epoch !== 0
  }

  /** Call it before a copy or the database is used. After a freeze, a request can come before any timer runs. */
  use(): void {
    this.#usedMs = this.#deps.clock.monotonic()
    if (this.#state === 'connected') this.#checkFreeze(this.#usedMs)
    if (this.#state !== 'idle') return
    this.#state = 'connected'
    this.#tickLater(this.#usedMs)
    this.#deps.database.connection?.open()
  }

  /** The database stays connected until `request` has settled. */
  during<T>(request: (database: SessionDatabase) => Promise<T>): Promise<T> {
    this.use()
    this.#running++
    return request(this.#deps.database).finally(() => this.#running--)
  }

  close(): void {
    this.#state = 'closed'
    this.#timer?.cancel()
  }

  get #isBusy(): boolean {
    return this.#running > 0 || this.#deps.isWriting()
  }

  #tickLater(nowMs: number): void {
    this.#lastTick.now(nowMs)
    this.#timer = this.#deps.clock.setTimer(untilTick(nowMs, TICK_MS), () => this.#tick())
  }

  #tick(): void {
    const { clock, database, distrust } = this.#deps
    const nowMs = clock.monotonic()
    // In an outage the member goes on connecting. Otherwise its status could not show when that is over.
    if (nowMs - this.#usedMs < IDLE_MS - TICK_MS || this.#isBusy || database.connection?.isDown !== false) {
      this.#checkFreeze(nowMs)
      return this.#tickLater(nowMs)
    }
    this.#wasTracked = this.isTracked
    this.#state = 'idle'
    database.connection.close()
    distrust()
  }

  #checkFreeze(nowMs: number): void {
    const frozenMs = this.#lastTick.agoMs(nowMs)
    if (frozenMs <= FROZEN_MS) return
    const { database, distrust } = this.#deps
    this.#lastTick.now(nowMs)
    distrust()
    if (this.#isBusy && frozenMs < LONG_FROZEN_MS) return
    database.connection?.close()
    database.connection?.open()
  }
}
