/** Everything that applications import from `tribeline`. */

export type { SessionHome, SessionState } from './backend/session-backend.js'
export type { ExternalStatus, ForeignCookie, ForeignServer, ForeignStatus, PlacementStats } from './backend/topology.js'
export type { RebalanceOptions } from './balance/options.js'
export type { RebalanceEvents, Rebalancer, RebalanceStats } from './balance/rebalancer.js'
export { Channel, type ChannelEvents, type ChannelSendOptions } from './channel/channel.js'
export type { ChannelOptions, MembershipOptions, ReceiverOptions, SenderOptions } from './channel/channel-options.js'
export type {
  ChannelMessage,
  IncomingMessage,
  Interceptor,
  InterceptorContext,
  Suspicion,
} from './channel/interceptor.js'
export { type CompressOptions, compress } from './channel/interceptors/compress.js'
export { type DispatchInterceptor, type DispatchOptions, dispatch } from './channel/interceptors/dispatch.js'
export {
  type TcpFailureDetector,
  type TcpFailureDetectorOptions,
  tcpFailureDetector,
} from './channel/interceptors/tcp-failure-detector.js'
export {
  type Flow,
  type ThroughputInterceptor,
  type ThroughputSnapshot,
  throughput,
} from './channel/interceptors/throughput.js'
export type { RpcChannel, RpcHandler, RpcReply, RpcRequestOptions, RpcResult } from './channel/rpc-channel.js'
export type {
  AckMode,
  ApplicationListener,
  DeliveryOutcome,
  DroppedMessage,
  FaultyMember,
  SendReceipt,
  Topic,
  TopicListener,
  TopicSendOptions,
} from './channel/topic.js'
export { Cluster, type ClusterEvents, type ClusterStats, createChannel, createCluster } from './cluster/cluster.js'
export type { ClusterOptions, ClusterOptionsInput } from './cluster/cluster-options.js'
export type { DrainOptions, DrainReport } from './cluster/drain.js'
export type { BackupTimeOptions, SessionsOptions } from './cluster/sessions-options.js'
export { type SharedCluster, sharedCluster } from './cluster/shared-cluster.js'
export type { SessionLimitOptions } from './embedded/limit/limit-options.js'
export * from './errors.js'
export type { ClientMover } from './http/cookies/better-route.js'
export type { HostUsers, SessionHost } from './http/requests/session-host.js'
export type { ClusterState } from './http/service/readiness.js'
export type { EndableServer } from './http/service/server-end.js'
export type { AloneReport } from './membership/discovery/solitude.js'
export type { Member, MemberId } from './membership/member.js'
export type { DisappearedReason, SuspicionVerdict, SuspicionWhy } from './membership/member-table-types.js'
export type { SessionPlacementOptions } from './placement/placement-options.js'
export type { ReplicaOptions, ReplicaOptionsInput } from './replication/model/options.js'
export type { Dot } from './replication/model/stamp.js'
export type { ReplicaCounters, ReplicaStats } from './replication/model/stats.js'
export type { ReplicationRules } from './replication/model/test-rules.js'
export type { SessionStorage } from './replication/record-keeper.js'
export type { HandOverReport } from './replication/repair/hand-over.js'
export type { ScopeStats } from './replication/replica-scope.js'
export type * from './runtime/runtime.js'
export { readSecrets, type SecretSource } from './security/secrets.js'
export type { SecurityOptions } from './security/security-options.js'
export { AttributeScope, type AttributeScopeOptions } from './session/attribute-scope.js'
export { DeltaManager } from './session/delta-manager.js'
export type { CommitOptions, DeltaManagerOptions, StoredAckOptions } from './session/delta-manager-options.js'
export type { LargeAttributeEvent } from './session/large-attributes.js'
export type { AttributeFilter } from './session/local-rule.js'
export type { MergeFunction, MergeStrategy, MergeValues } from './session/merge-strategy.js'
export { Session } from './session/session.js'
export type { SessionCodec } from './session/session-codec.js'
export type { ChangeDetection } from './session/session-delta.js'
export type { InvalidateOptions, SessionWhy, ToldWhy } from './session/session-ending.js'
export type {
  CreateSessionOptions,
  SessionCause,
  SessionDestroyedEvent,
  SessionEnd,
  SessionEvents,
  SessionManager,
  SessionStats,
  ViewOptions,
  WriteWhereabouts,
} from './session/session-manager.js'
export {
  type Count,
  type Counters,
  type CountersOptions,
  type CountOptions,
  CountUnavailableError,
} from './shared/counters.js'
export type { Leader, LeaderEvents, LeaderOptions } from './shared/leader.js'
export type { MapOptions, MapSetOptions } from './shared/replicated-map.js'
export {
  type AckOptions,
  ReplicatedMap,
  type ReplicatedMapEvents,
  type ReplicatedMapStats,
} from './shared/replicated-map.js'
export type { MemberOutcome } from './transport/types.js'
export type { LoginPolicy, UsersOptions, WhenFull } from './users/login-policy.js'
export type { LoginWriteOptions } from './users/login-writer.js'
export type {
  ListPrincipalsOptions,
  PrincipalList,
  UserSession,
  UserSessionList,
} from './users/user-lists.js'
export {
  type EndAllOptions,
  type LoginOptions,
  type UserSessionEndedEvent,
  Users,
  type UsersEvents,
} from './users/users.js'
