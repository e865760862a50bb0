import type { RequestQueue } from './request-queue.js'
import type { StallCause } from './stall-cause.js'

/** What a member needs in a traffic peak. */
export interface MemberLoad {
  /** Undefined if the option `requestQueue` is false. */
  readonly queue: RequestQueue | undefined
  readonly stalls: StallCause
}
