import type { GroupView } from '../../lib/channel/group-view.js'

/** A few members that all respond in time, and that have nothing to discover. */
export const SMALL_GROUP: GroupView = {
  local: { id: '1'.repeat(32), name: 'a', host: 'h', port: 1 },
  members: [],
  clusterTime: () => 0,
  isVacant: () => false,
  hasLeftExcused: () => false,
  isOnRing: false,
  isLargeGroup: false,
  slowdown: 1,
  clockLeadMs: 0,
  silent: new Map(),
  absent: [],
  unmet: [],
  unreachable: [],
  unmetPeers: undefined,
  listedHosts: undefined,
  addressProblem: undefined,
  clockSettled: true,
  viewHash: () => '',
  hasEnded: () => false,
  kick() {},
  endCalm() {},
  pollDiscovery: () => [],
  pollFailures: () => [],
  pollUnreachable: () => [],
}

/** What a topic of such a group has besides its members and its messages. */
export const SMALL_TOPIC: { group: GroupView; clients: readonly never[]; payloadBytesMax: number } = {
  group: SMALL_GROUP,
  clients: [],
  payloadBytesMax: 60_000,
}
