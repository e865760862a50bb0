import type { MembershipCounts, MembershipService } from './membership-service.js'

/** No datagrams, for networks without multicast. Heartbeats travel over the control connections. */
export class StaticService implements MembershipService {
  readonly broadcasts = false
  readonly counts: MembershipCounts = { sent: 0, heard: 0, foreign: 0, garbage: 0 }

  async start(): Promise<void> {}

  broadcast(): void {}

  stop(): void {}
}
