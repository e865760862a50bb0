import type { Clock } from '../../base/runtime/runtime.js'
import type { MemberId } from '../../channel/membership/member.js'
import { type Digest, SeenSet } from '../../replication/model/seen-set.js'
import { AWAITED_MS } from '../../replication/repair/awaited-disks.js'
import type { Replica } from '../../replication/replica.js'

interface Target {
  readonly untilMs: number
  /** Its digest from before it was unreachable. If nothing has changed since, no other one comes. */
  readonly outdated: Digest | undefined
  /** Its first digest. Later ones name newer writes, and the wait might never end. */
  digest?: Digest | undefined
}

/**
 * Knows whether a copy has merged what other copies had when it met them. A replica gives up that wait after seconds, which on
 * a busy machine is too early: the copy would show sessions that have ended. Here the limit is a minute.
 */
export class SyncTargets {
  readonly #clock: Clock
  readonly #replica: Replica
  readonly #targets = new Map<MemberId, Target>()
  #met: ReadonlySet<MemberId> = new Set()

  constructor(clock: Clock, replica: Replica) {
    this.#clock = clock
    this.#replica = replica
  }

  /** `behind`: another copy has writes that this one lacks. `unknown`: one has not sent its digest yet. */
  get state(): 'in sync' | 'behind' | 'unknown' {
    if (this.#targets.size === 0) return 'in sync'
    const nowMs = this.#clock.monotonic()
    const seen = SeenSet.from(this.#replica.digest())
    let isKnown = true
    for (const [id, target] of this.#targets) {
      const latest = this.#replica.handOver.digestOf(id)
      if (latest !== target.outdated) target.digest ??= latest
      const isMerged = target.digest !== undefined && seen.covers(target.digest)
      if (isMerged || nowMs >= target.untilMs) this.#targets.delete(id)
      else if (target.digest !== undefined) return 'behind'
      else isKnown &&= latest !== undefined && seen.covers(latest)
    }
    return isKnown ? 'in sync' : 'unknown'
  }

  /** `copies`: the other copies that are present, and for each whether it brings records of its own. */
  meet(copies: ReadonlyMap<MemberId, boolean>): void {
    for (const id of this.#targets.keys()) if (!copies.has(id)) this.#targets.delete(id)
    for (const [id, hasRecords] of copies) {
      if (!hasRecords || this.#met.has(id)) continue
      this.#targets.set(id, {
        untilMs: this.#clock.monotonic() + AWAITED_MS,
        outdated: this.#replica.handOver.digestOf(id),
      })
    }
    this.#met = new Set(copies.keys())
  }
}
