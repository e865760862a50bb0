import { processWide } from '../library-copies.js'
import type { Lane, RequestQueue } from './request-queue.js'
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

/** Calls `run` when the request may continue, at once if possible. It runs outside of promises, as callbacks do. */
export function callInTurn(queue: RequestQueue | undefined, lane: Lane, run: () => void): void {
  const turn = queue?.enter(lane)
  if (turn === undefined) run()
  else void turn.then(() => process.nextTick(run))
}
