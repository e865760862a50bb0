import { isOverdue } from '../../../lib/sessions/session/session-numbers.js'
import type { Pace } from '../pace.js'
import { type Checker, Violation } from '../world.js'

/** For how long after its last access a session may be served, if its news is late `hops` times. See `lib/replication/README.md`. */
export function servedAtMostMs(timeoutMs: number, hops = 1): number {
  return timeoutMs + Math.min(60_000, timeoutMs / 20) + hops * Math.min(10_000, timeoutMs)
}

/**
 * Invariant 16: a record that no member has used for its idle timeout, plus the documented slack, is not served again. `knowsTime`:
 * whether the members agree on the time, and can tell how long they were suspended.
 */
export function expiryIsFinal(pace: Pace, members: number, knowsTime: () => boolean): Checker {
  return {
    invariant: '16 expiry is final',
    sample(world) {
      for (const node of knowsTime() ? world.live : []) {
        const { name, replica } = node
        if (world.lifeOf(node).state !== 'running' || !replica.ready) continue
        for (const key of replica.keys()) {
          const timeoutMs = world.maxInactiveMs.get(key) ?? Infinity
          const unusedMs = Math.min(...world.nodes.map(({ id }) => world.unusedMs(key, id)))
          if (unusedMs <= servedAtMostMs(timeoutMs, members - 1) + 2 * pace.skewMaxMs + pace.marginMs) continue
          // Like a request, this reads `fresh` first, because that adds a pause of the process to the idle time.
          if (!replica.fresh || isOverdue(replica.idleMs(key) ?? 0, timeoutMs / 1_000)) continue
          throw new Violation(this.invariant, `${name} serves ${key}, unused for ${unusedMs} of ${timeoutMs} ms`)
        }
      }
    },
  }
}
