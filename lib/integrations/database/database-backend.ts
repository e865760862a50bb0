import { flag, type RulesOf, wholeNumber } from '../../base/options.js'
import type { Clock } from '../../base/runtime/runtime.js'
import { pollUntil } from '../../base/runtime/time-limit.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import type { Dot } from '../../replication/model/stamp.js'
import type { RecordMemory } from '../../replication/records/table-memory.js'
import type { HandOverReport } from '../../replication/repair/hand-over.js'
import type { Freshness } from '../../replication/repair/stall-fence.js'
import type { ReplicaScope, ScopeStats } from '../../replication/replica-scope.js'
import { AbsentIds } from '../../sessions/contract/absent-ids.js'
import type { CompositeStore } from '../../sessions/contract/composite-store.js'
import type {
  BackendContext,
  SessionBackend,
  SessionState,
  WriteWait,
} from '../../sessions/contract/session-backend.js'
import type { Topology } from '../../sessions/contract/topology.js'
import { idIn, PUBLIC_ID } from '../../sessions/session/session.js'
import { ComingWrites } from './coming-writes.js'
import { DatabaseIndex } from './database-index.js'
import { DatabaseStore, type DatabaseStoreDeps } from './database-store.js'
import type { ReadFormer } from './former-session.js'
import { GroupClaim } from './group-claim.js'
import { writerIn } from './write-name.js'

/** The options that all databases have. */
export const CACHE_RULES: RulesOf<{ cachedSessions: number; tracking: boolean }> = {
  cachedSessions: wholeNumber(10_000, 1, 10_000_000),
  tracking: flag(true),
}

interface DatabaseSettings extends Pick<DatabaseStoreDeps, 'open' | 'cachedSessions'> {
  readonly readFormer: ReadFormer | undefined
  /** Whether the application has left the prefix or table at its default. */
  readonly isDefaultPlace?: boolean
}

/**
 * Stores the sessions in a database outside of the members. Records without a session id, such as
 * sign-ons, stay on every member.
 */
export class DatabaseBackend implements SessionBackend {
  readonly store: CompositeStore
  readonly index: DatabaseIndex
  readonly topology: Topology = {
    kind: 'external',
    copiesMax: undefined,
    owners: () => [],
    // No member is in sync. But each one ends the sessions in its cache whose sign-on has ended.
    ownership: () => ({ isPrimary: false, isInSync: false }),
    routeOf: () => undefined,
    serve: () => {},
    setWeight: () => {},
    placement: () => undefined,
    external: () => ({
      product: this.#sessions.database.product,
      problem: this.#sessions.database.problem,
      pending: this.#sessions.pending,
      isTracked: this.#sessions.activity.isTracked,
      ...(this.#claim?.conflict !== undefined && { conflict: this.#claim.conflict }),
    }),
  }
  readonly freshness: Freshness
  readonly hasAllLocally = false
  readonly ready: Promise<void>
  readonly #clock: Clock
  readonly #replicated: ReplicaScope
  readonly #sessions: DatabaseStore
  readonly #claim: GroupClaim | undefined
  readonly #absent = new AbsentIds()

  constructor(
    { clock, channel, replicated, sessions, codec, ackTimeoutMs, endedBefore, endedById, group }: BackendContext,
    { readFormer, isDefaultPlace, ...settings }: DatabaseSettings,
  ) {
    this.#clock = clock
    this.#replicated = replicated.scope
    this.#claim = isDefaultPlace && group !== undefined ? new GroupClaim(clock, group) : undefined
    this.#sessions = new DatabaseStore({
      ...settings,
      connected: () => this.#claim?.renew(this.#sessions.database),
      clock,
      writer: writerIn(channel.local.id),
      readFormer:
        readFormer &&
        ((id, { text, ttlMs }) =>
          readFormer(id, text, { ...sessions, codec, ttlMs, wallMs: clock.wall(), clusterMs: channel.clusterTime() })),
      ackTimeoutMs,
      clusterMs: () => channel.clusterTime(),
      coming: new ComingWrites(channel, id => this.#sessions.isWriting(id)),
      changed: replicated.emit,
      endFailed: id => this.#absent.delete(id),
      endedBefore,
      endedById,
    })
    this.index = new DatabaseIndex(
      this.#sessions,
      typeof sessions.copies === 'number' ? Math.max(1, sessions.copies) : 1,
      readFormer !== undefined,
    )
    replicated.onChange(change => {
      if (change.kind !== 'removed' || change.reason === 'moved') return
      const id = idIn(change.before)
      if (id === undefined) this.index.signOnEnded(change)
      else this.#absent.add(id)
    })
    this.store = replicated.store
    this.store.attach(this.#sessions, writes => writes.has(PUBLIC_ID))
    this.freshness = replicated.scope
    const opened = this.#sessions.activity.during(({ ready }) => ready)
    this.ready = Promise.all([replicated.scope.ready, opened]).then(() => this.#claim?.checkStart())
  }

  load(
    id: string,
    seen: readonly Dot[],
    isPeek = false,
    isUncached = false,
    wait?: WriteWait,
  ): Promise<SessionState> | undefined {
    return this.#sessions
      .load({ id, seen, isAccess: !isPeek, wait }, isUncached)
      ?.then(outcome => this.#absent.loaded(id, outcome))
  }

  peek(id: string): Promise<SessionState> {
    return this.#sessions.peek(id).then(outcome => this.#absent.loaded(id, outcome))
  }

  noteWrite(dot: Dot): void {
    this.#sessions.unnamed.add(dot)
  }

  outlastCaches(): Promise<void> | undefined {
    return this.#sessions.outlastCaches()
  }

  /** The database has extended the session, unless its load was no access. */
  hasExpired(key: RecordKey, isPeek = false): boolean {
    return isPeek && this.#sessions.expiresSoon(key)
  }

  mayBeSplit(): Promise<boolean> {
    return Promise.resolve(false)
  }

  stateOf(id: string): SessionState {
    return this.#sessions.stateOf(id) ?? (this.#absent.has(id) ? 'absent' : 'unavailable')
  }

  placedId(id: string, key: RecordKey | undefined): string {
    const old = key === undefined ? undefined : this.#sessions.idOf(key)
    return old === undefined ? id : (this.#sessions.database.nextId?.(id, old) ?? id)
  }

  watch(key: RecordKey): void {
    this.#sessions.watch(key)
  }

  stats(): ScopeStats {
    return this.#replicated.stats()
  }

  memory(): RecordMemory {
    return this.#replicated.replica.memory
  }

  /** No session has to move. */
  beginHandOver(): void {}

  /** Waits until the database has all writes, and the other members the other records. */
  async handOver(timeoutMs: number, signal?: AbortSignal): Promise<HandOverReport> {
    const [report] = await Promise.all([
      this.#replicated.handOver(timeoutMs, signal),
      pollUntil(this.#clock, () => this.#sessions.pending === 0 || signal?.aborted === true, timeoutMs),
    ])
    return { ...report, undelivered: report.undelivered + this.#sessions.pending }
  }

  async close(): Promise<void> {
    this.#replicated.close()
    await this.#sessions.close()
  }
}
