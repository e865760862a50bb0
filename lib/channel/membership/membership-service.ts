import type { Endpoint } from '../../base/runtime/runtime.js'
import type { Heartbeat } from '../wire/messages.js'

/** Counters of a MembershipService. */
export interface MembershipCounts {
  readonly sent: number
  readonly heard: number
  /** Well-formed heartbeats of other groups. */
  readonly foreign: number
  /** Datagrams that are no heartbeat of ours: another protocol, another version, garbage. */
  readonly garbage: number
}

/** The callbacks of a MembershipService. */
export interface MembershipServiceHandlers {
  /** A heartbeat of the group; our own included. */
  heartbeat(heartbeat: Heartbeat): void
  /** A heartbeat of another group. */
  foreign(heartbeat: Heartbeat): void
  /** A datagram that only members with a secret can read. */
  encrypted(from: Endpoint): void
  /** A member of the group may be at this address: worth a dial, and no sign of life. */
  address(endpoint: Endpoint): void
}

/** How heartbeats travel. What is heard are hints; only handshakes make members. */
export interface MembershipService {
  /** Whether `broadcast` reaches members we are not connected to; if not, heartbeats travel over connections only. */
  readonly broadcasts: boolean
  readonly counts: MembershipCounts
  /** Set while the system refuses to send the heartbeats: a sentence without the member's name. */
  readonly problem?: string | undefined
  /**
   * @throws {ListenError} when the port is taken or the interface does not exist
   */
  start(handlers: MembershipServiceHandlers): Promise<void>
  /** Best effort. */
  broadcast(heartbeat: Heartbeat): void
  stop(): void
}
