import { LRUCache } from 'lru-cache'
import type { Clock, Timer } from '../../../base/runtime/runtime.js'
import type { RecordKey } from '../../../replication/model/record-key.js'
import type { Action } from './delta.js'

const TICK_MS = 250
/** By default, senders wait at least this long for an acknowledgement. Until then, changes arrive in order. */
const PAUSE_MS = 1_000
/** How long after a pause its messages may still arrive. */
const BACKLOG_MS = 10_000
const TIMES = { maxSize: 16 * 2 ** 20, sizeCalculation: (_: number, name: string) => 100 + name.length }

/**
 * After a pause of this process, the changes that wait in its sockets are read in any order. The senders' clocks then decide which
 * value of an attribute is the latest. At other times the order of arrival decides, because clocks can differ.
 */
export class BacklogOrder {
  readonly #clock: Clock
  readonly #resumed: (pauseMs: number) => void
  /** By session and attribute. */
  readonly #writtenAtMs = new LRUCache<string, number>(TIMES)
  #backlog: { readonly resumedAtWallMs: number; readonly untilMs: number } | undefined
  #ranAtMs: number
  #timer: Timer | undefined

  constructor(clock: Clock, resumed: (pauseMs: number) => void) {
    this.#clock = clock
    this.#resumed = resumed
    this.#ranAtMs = clock.monotonic()
    this.#tick()
  }

  /** Notes a change, and returns its actions without those that a later change has replaced. */
  admit(key: RecordKey, actions: readonly Action[], atMs: number): readonly Action[] {
    this.#checkPause()
    if (this.#backlog === undefined) return actions
    const hasWaited = atMs < this.#backlog.resumedAtWallMs
    return actions.filter(({ type, name, isRemoval }) => {
      if (type === 'listener') return true
      const field = `${key} ${type} ${name}`
      const latestMs = Math.max(atMs, this.#writtenAtMs.get(field) ?? atMs)
      this.#writtenAtMs.set(field, latestMs)
      // A logout must not depend on a clock.
      return atMs === latestMs || !hasWaited || (type === 'principal' && isRemoval)
    })
  }

  close(): void {
    this.#timer?.cancel()
  }

  #tick(): void {
    this.#checkPause()
    this.#timer = this.#clock.setTimer(TICK_MS, () => this.#tick())
  }

  #checkPause(): void {
    const nowMs = this.#clock.monotonic()
    const pauseMs = nowMs - this.#ranAtMs
    this.#ranAtMs = nowMs
    if (pauseMs > PAUSE_MS) {
      this.#backlog = { resumedAtWallMs: this.#clock.wall(), untilMs: nowMs + BACKLOG_MS }
      this.#resumed(pauseMs)
    } else if (this.#backlog !== undefined && nowMs > this.#backlog.untilMs) {
      this.#backlog = undefined
      this.#writtenAtMs.clear()
    }
  }
}
