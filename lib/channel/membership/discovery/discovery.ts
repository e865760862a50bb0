import type { Endpoint } from '../../../base/runtime/runtime.js'

/** The callbacks for one round of a discovery. */
export interface DiscoveryHandlers {
  /** Members may be at these addresses. `asked`: what was looked up, such as a name. */
  found(endpoints: readonly Endpoint[], asked?: string): void
  /** `asked`, such as a name, could not be looked up, and why. */
  failed(asked: string, reason: string): void
}

/**
 * A way to find other members, such as a list of addresses or the DNS. What it finds are hints: only a handshake makes a
 * member. The search asks again and again, so a discovery needs no timers.
 */
export interface Discovery {
  /** Names whose look-up has had no definite result yet. */
  readonly unanswered?: ReadonlySet<string>
  /** The addresses and names on each of which a server should run, without their ports. */
  readonly hosts?: readonly string[]
  /** Searches once. Calls the handlers at once or later, for each result. */
  find(handlers: DiscoveryHandlers): void
}
