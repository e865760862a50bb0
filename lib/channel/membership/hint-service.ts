import type { Heartbeat } from '../wire/messages.js'
import type { MembershipCounts, MembershipService, MembershipServiceHandlers } from './membership-service.js'

/**
 * Multicast whose datagrams are not encrypted, between members whose connections are. It tells others where to dial, and
 * nothing else. Heartbeats travel over the connections.
 */
export class HintService implements MembershipService {
  readonly broadcasts = false
  readonly #service: MembershipService

  constructor(service: MembershipService) {
    this.#service = service
  }

  get counts(): MembershipCounts {
    return this.#service.counts
  }

  get problem(): string | undefined {
    return this.#service.problem
  }

  start(handlers: MembershipServiceHandlers): Promise<void> {
    return this.#service.start({
      ...handlers,
      heartbeat: ({ member: { host, port } }) => handlers.address({ host, port }),
    })
  }

  broadcast(heartbeat: Heartbeat): void {
    if (!heartbeat.leaving) this.#service.broadcast(hintOf(heartbeat))
  }

  stop(): void {
    this.#service.stop()
  }
}

/** The form is that of a heartbeat, but only the group and the address in it are true. */
function hintOf({ group, member: { host, port } }: Heartbeat): Heartbeat {
  return {
    group,
    member: { id: '0'.repeat(32), name: 'member', host, port },
    incarnation: 0,
    count: 0,
    view: '0'.repeat(16),
    // Members without encryption ignore the goodbye of a member that they do not know.
    leaving: true,
    clusterTime: 0,
    advertisements: [],
  }
}
