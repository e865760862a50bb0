import type { Channel } from '../../channel/channel.js'

/** The response of a member that starts or drains: it has not counted the hit. */
const ELSEWHERE = 'elsewhere'

/** The counters of this member, as earlier releases use them. */
interface HitCounter {
  mayOwn(): boolean
  /** Validates the hit, and counts it here. */
  count(key: unknown, by: unknown, operation: unknown): Promise<readonly number[]>
}

/** Responds to the exact hits of members of 0.3.0 and earlier. They choose among the members that have the records. */
export function serveOldHits(channel: Pick<Channel, 'rpc'>, name: string, counter: HitCounter): { close(): void } {
  return channel.rpc(`~counters:${name}`, async request => {
    const [key, by, operation, asksOthers] = request as unknown[]
    // Without that flag, the asking member would fail its request.
    if (asksOthers === true && !counter.mayOwn()) return ELSEWHERE
    const state = await counter.count(key, by, operation)
    // For an aligned window they expect only the count and the end.
    return typeof operation === 'number' ? state.slice(0, 2) : state
  })
}
