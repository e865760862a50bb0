import { processWide } from '../library-copies.js'
import type { RequestQueue } from './request-queue.js'
import type { StallCause } from './stall-cause.js'

/** What a member needs in a traffic peak. */
interface MemberLoad {
  /** Undefined if the option `requestQueue` is false. */
  readonly queue: RequestQueue | undefined
  readonly stalls: StallCause
}

/** By cluster, and by its session manager. A table keeps them out of the exported types. Simulated members have none. */
export const memberLoads: WeakMap<object, MemberLoad> = processWide('member-loads', () => new WeakMap())

/** The request queue of a cluster or a session manager. */
export function queueOf(owner: object | undefined): RequestQueue | undefined {
  return owner && memberLoads.get(owner)?.queue
}
