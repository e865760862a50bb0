import { LRUCache } from 'lru-cache'
import type { Clock } from '../../../base/runtime/runtime.js'
import type { RecordKey } from '../../../replication/model/record-key.js'
import type { PauseWatch } from '../tribes/pause-watch.js'
import type { Action } from './delta.js'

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
  readonly #pauses: PauseWatch
  /** By session and attribute. */
  readonly #writtenAtMs = new LRUCache<string, number>(TIMES)
  #backlog: { readonly resumedAtWallMs: number; readonly untilMs: number } | undefined

  constructor(clock: Clock, pauses: PauseWatch) {
    this.#pauses = pauses
    pauses.on(PAUSE_MS, (_, nowMs) => (this.#backlog = { resumedAtWallMs: clock.wall(), untilMs: nowMs + BACKLOG_MS }))
  }

  /** Notes a change, and returns its actions without those that a later change has replaced. */
  admit(key: RecordKey, actions: readonly Action[], atMs: number): readonly Action[] {
    const nowMs = this.#pauses.check()
    if (this.#backlog !== undefined && nowMs > this.#backlog.untilMs) {
      this.#backlog = undefined
      this.#writtenAtMs.clear()
    }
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
}
