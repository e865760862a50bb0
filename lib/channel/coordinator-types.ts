import type { Clock, Random } from '../base/runtime/runtime.js'
import type { MembershipOptions } from './channel-options.js'
import type { Discovery } from './membership/discovery/discovery.js'
import type { AloneReport } from './membership/discovery/solitude.js'
import type { Member } from './membership/member.js'
import type { MembershipService } from './membership/membership-service.js'
import type { ReceiverHandlers, SenderHandlers } from './transport/types.js'
import type { TransportPort } from './transport-port.js'
import type { Advertisement } from './wire/messages.js'

/** What the coordinator tells the channel, apart from what goes up the chain. */
export interface CoordinatorEvents {
  advertisements(): Advertisement[]
  /** See `TopicListener.needsAll`. */
  needsAll(): boolean
  advertised(advertisements: readonly Advertisement[], from: Member): void
  refill(member: Member, topic: string, keys: ReadonlySet<string>, lost: boolean): void
  clockDivergence(member: Member, aheadMs: number): void
  silent(member: Member, isSilent: boolean): void
  /** Some members do not answer, and time has passed. */
  waited(): void
  alone(report: AloneReport): void
}

/** What the coordinator is made of. */
export interface CoordinatorDeps {
  readonly clock: Clock
  readonly random: Random
  readonly service: MembershipService
  /** Unset: nobody is looked for, and members find each other by what the service hears. */
  readonly discovery?: Discovery | undefined
  readonly options: MembershipOptions
  readonly group: string
  readonly events: CoordinatorEvents
  readonly transport: (receiver: ReceiverHandlers, sender: SenderHandlers) => TransportPort
}

/** Runs something later, unless the coordinator has ended by then. */
export type After = (delayMs: number, run: () => void) => void
