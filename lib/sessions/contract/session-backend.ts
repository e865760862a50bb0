import type { Clock, Random, Runtime } from '../../base/runtime/runtime.js'
import type { Channel } from '../../channel/channel.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import type { AttributeWrites } from '../../replication/model/record-store.js'
import type { Dot, SeenDot } from '../../replication/model/stamp.js'
import type { RecordMemory } from '../../replication/records/table-memory.js'
import type { HandOverReport } from '../../replication/repair/hand-over.js'
import type { ReadinessRule } from '../../replication/repair/readiness.js'
import type { Freshness } from '../../replication/repair/stall-fence.js'
import type { ScopeStats } from '../../replication/replica-scope.js'
import type { CompositeStore } from './composite-store.js'
import type { ReplicatedRecords } from './replicated-records.js'
import type { SessionIndex } from './session-index.js'
import type { Topology } from './topology.js'

/**
 * What a member can say about a session.
 *
 * - `current`: the store has it.
 * - `stale`: the store has a copy that may be shown, but that may lack changes.
 * - `absent`: there is no such session.
 * - `unavailable`: this member cannot tell whether it exists. It must not be shown, and no new session may replace it.
 */
export type SessionState = 'current' | 'stale' | 'absent' | 'unavailable'

/** The client of a waiting request. */
export interface WaitingClient {
  /** Whether it has hung up. */
  readonly isGone: boolean
}

/** How a request waits if the database lacks a write of its client. */
export interface WriteWait {
  /** After this time the session is served as stale. Undefined: the load fails after the database's timeout. */
  readonly catchUpMs: number | undefined
  /** The wait ends when the client has hung up. */
  readonly client: WaitingClient
}

/**
 * Where the sessions are stored. Sessions, users, HTTP and administration know a backend only through this contract.
 * `test/conformance/backend-suite.ts` checks it for each set-up.
 */
export interface SessionBackend {
  /** The records on this member. Synchronous. */
  readonly store: CompositeStore
  /** Finds sessions in the whole cluster. */
  readonly index: SessionIndex
  readonly topology: Topology
  readonly freshness: Freshness
  /** Whether the store has every session, so that none must be loaded. It can change while the member runs. */
  readonly hasAllLocally: boolean
  /** Whether members that cannot be reached may be storing new sessions. */
  mayBeSplit(): Promise<boolean>
  /**
   * Resolves when this member has all sessions that it should own. Rejects with an InvalidOptionError if its options differ
   * from those of the other members.
   */
  readonly ready: Promise<void>
  /** Replaces the codec that it was given. */
  readonly codec?: BackendContext['codec']
  /** Changes while copies of partitions arrive. */
  readonly transferProgress?: number
  /** In a handover: how many records are in partitions that only leaving or starting members have. */
  readonly lastCopies?: number
  /** Unset: the sessions do not depend on other members, so this one is ready when it has started. */
  readonly readiness?: ReadinessRule
  /**
   * Brings a session into the store. This counts as an access, unless `isPeek`. `seen`: writes that the client knows of. The
   * result holds for this client only, because it depends on `seen`. Undefined: there is nothing to wait for, and `stateOf` has
   * the result. `isUncached`: a copy in the cache of a database does not count. Never rejects.
   */
  load(
    id: string,
    seen: readonly SeenDot[],
    isPeek?: boolean,
    isUncached?: boolean,
    wait?: WriteWait,
  ): Promise<SessionState> | undefined
  /** Whether this member owns the session and has these writes. Then `load` has nothing to do. */
  isCurrent?(id: string, seen: readonly Dot[]): boolean
  /** As `load`, but it is no access, so the session does not live longer. */
  peek(id: string): Promise<SessionState> | undefined
  /** What this member knows without a request to others. Never remember it: a cache can evict the session at any time. */
  stateOf(id: string): SessionState
  /** Only with a database: a member has made this write, so a copy that lacks it must be read again. */
  noteWrite?(dot: Dot): void
  /** Only with a database: resolves when no cache can lack the writes that the database has confirmed so far. Never rejects. */
  outlastCaches?(): Promise<void> | undefined
  /** Whether a record has been unused for too long. Undefined: its idle limit decides. `isPeek`: its load was no access. */
  hasExpired?(key: RecordKey, isPeek?: boolean): boolean | undefined
  /** Whether this member has a record only in a cache of partitions, which does not learn of accesses on other members. */
  isCached?(key: RecordKey): boolean
  /** Changes a random id so that it leads to the right owners. `key`: the record that gets it, if it is stored. */
  placedId(id: string, key: RecordKey | undefined): string
  /** From now on this member learns when the record ends, wherever it is stored. */
  watch(key: RecordKey): void
  stats(): ScopeStats
  /** The memory of the records that this member owns. */
  memory(): RecordMemory
  /** Frees the memory of one expired record that is only kept for absent members. Returns false if there is none. */
  forgetExpired?(): boolean
  /** This member is up to date with `sessions.quorum` members again. That says nothing of records that are not fully replicated. */
  quorumRegained?(): void
  /** This member will leave. It begins to move its sessions to others, while it still serves requests. */
  beginHandOver(): void
  /** Waits until others have everything that only this member has, for `timeoutMs` at most. Never rejects. */
  handOver(timeoutMs: number, signal?: AbortSignal): Promise<HandOverReport>
  /** Waits for pending writes, for a limited time, and stops. */
  close(): Promise<void>
}

/** What a backend gets from its cluster. */
export interface BackendContext {
  readonly clock: Clock
  readonly random: Random
  readonly runtime: Runtime
  readonly channel: Channel
  /** The group for which a database is claimed. Unset for clients, which claim nothing. */
  readonly group?: string | undefined
  /** The records that every member has, such as sign-ons. The backend closes it. */
  readonly replicated: ReplicatedRecords
  /** Finds the sessions that this member owns. */
  readonly localIndex: SessionIndex
  /** The record in the store that has this session id. */
  keyOf(id: string): RecordKey | undefined
  /** Call it if `regenerate` ends a record that had ended for good before. Then the new session ends too. */
  endedBefore(key: RecordKey, attributes: AttributeWrites): void
  /** Call it if a session is ended by its id. Requests on other members may still use their cached copies. */
  endedById(id: string): void
  /** The cluster's options `sessions`. */
  readonly sessions: {
    readonly copies: number | 'all'
    readonly maxInactiveInterval: number
    readonly maxLifetime: number
  }
  readonly codec: { encode(value: unknown): Uint8Array; decode(bytes: Uint8Array): unknown }
  /** `sessions.ackTimeoutMs`, only if the application has set it. */
  readonly ackTimeoutMs?: number | undefined
}

/** Creates a backend that stores the sessions in another way than the members' own replication. Pass it as `sessions.home`. */
export interface SessionHome {
  /** Whether every member holds all sessions, so that the limits of its memory apply. Default false. @internal */
  readonly isInMembers?: boolean
  /** The highest `sessions.copies` that it can confirm. Default: any. @internal */
  readonly copiesMax?: number
  /** For `createCluster`. @internal */
  open(context: BackendContext): SessionBackend
}
