import type { Clock, Endpoint, Random } from '../base/runtime/runtime.js'
import type { MembershipOptions } from './channel-options.js'
import type { Discovery } from './membership/discovery/discovery.js'
import type { AloneReport } from './membership/discovery/isolation-detector.js'
import type { Member } from './membership/member.js'
import type { MembershipService } from './membership/membership-service.js'
import type { ReceiverHandlers, SenderHandlers } from './transport/types.js'
import type { TransportPort } from './transport-port.js'
import type { Advertisement } from './wire/messages.js'

/** The events of the coordinator that do not pass the interceptor chain. */
interface CoordinatorEvents {
  advertisements(): Advertisement[]
  /** See `TopicListener.needsAll`. */
  needsAll(): boolean
  advertised(advertisements: readonly Advertisement[], from: Member): void
  refill(member: Member, topic: string, keys: ReadonlySet<string>, lost: boolean): void
  clockDivergence(member: Member, aheadMs: number): void
  silent(member: Member, isSilent: boolean): void
  /** Called in each tick while some members are silent. */
  waited(): void
  /** This process has not just been paused, so a missing response is another member's delay. */
  tickedOnTime(): void
  alone(report: AloneReport): void
}

/** What the coordinator is made of. */
export interface CoordinatorDeps {
  readonly clock: Clock
  readonly random: Random
  readonly service: MembershipService
  /** Whether only members with the secret can make the heartbeats of `service`. */
  readonly hasSealedDatagrams?: boolean
  /** Unset: members find each other only through the membership service. */
  readonly discovery?: Discovery | undefined
  /** See `mayHaveMovedFrom`. */
  mayHaveMovedFrom(port: number): boolean
  /** The addresses of this host's network interfaces. */
  ownAddresses(): readonly string[]
  /** See `probeLiveness`. */
  probe(endpoint: Endpoint, done: (isRunning: boolean) => void): void
  readonly options: MembershipOptions
  /** See `ChannelOptions.hasDefaultTiming`. */
  readonly hasDefaultTiming?: boolean | undefined
  readonly group: string
  readonly events: CoordinatorEvents
  readonly transport: (receiver: ReceiverHandlers, sender: SenderHandlers) => TransportPort
}

/** Runs something later, unless the coordinator has ended by then. */
export type After = (delayMs: number, run: () => void) => void
