import type { Clock } from '../../base/runtime/runtime.js'
import { pollUntil } from '../../base/runtime/time-limit.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import type { Dot } from '../../replication/model/stamp.js'
import type { RecordMemory } from '../../replication/records/record-table.js'
import type { HandOverReport } from '../../replication/repair/hand-over.js'
import type { Freshness } from '../../replication/repair/stall-fence.js'
import type { ReplicaScope, ScopeStats } from '../../replication/replica-scope.js'
import { AbsentIds } from '../../sessions/contract/absent-ids.js'
import type { CompositeStore } from '../../sessions/contract/composite-store.js'
import type { BackendContext, SessionBackend, SessionState } from '../../sessions/contract/session-backend.js'
import type { Topology } from '../../sessions/contract/topology.js'
import { idIn, PUBLIC_ID } from '../../sessions/session/session.js'
import type { FormerLayout } from './connect-redis.js'
import { GridIndex } from './grid-index.js'
import { GridStore, type GridStoreDeps } from './grid-store.js'
import { nextId } from './layout.js'
import { writerIn } from './write-name.js'

/** The options of `redisHome`, checked. */
interface GridSettings extends Pick<GridStoreDeps, 'client' | 'layout' | 'tracking' | 'cachedSessions' | 'queueBytes'> {
  readonly reads: FormerLayout | undefined
}

/** Stores the sessions in Redis or Valkey. Records without a session id, such as sign-ons, stay on every member. */
export class GridBackend implements SessionBackend {
  readonly store: CompositeStore
  readonly index: GridIndex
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
      problem: this.#sessions.link.problem,
      pending: this.#sessions.pending,
      isTracked: this.#sessions.link.epoch !== 0,
    }),
  }
  readonly freshness: Freshness
  readonly hasAllLocally = false
  readonly ready: Promise<void>
  readonly #clock: Clock
  readonly #replicated: ReplicaScope
  readonly #sessions: GridStore
  readonly #absent = new AbsentIds()

  constructor({ clock, channel, replicated, sessions, codec }: BackendContext, { reads, ...settings }: GridSettings) {
    this.#clock = clock
    this.#replicated = replicated.scope
    this.#sessions = new GridStore({
      ...settings,
      clock,
      writer: writerIn(channel.local.id),
      former: reads && {
        keys: id => prefixed(reads.key(id), settings.client.keyPrefix),
        read: (id, text) =>
          reads.read(id, text, { ...sessions, codec, wallMs: clock.wall(), clusterMs: channel.clusterTime() }),
      },
      // Otherwise writes wait until the grid responds.
      failsFast: sessions.onShortfall === 'throw',
      clusterMs: () => channel.clusterTime(),
      isPresent: writer => channel.members.some(({ id }) => writerIn(id) === writer),
      changed: replicated.emit,
    })
    this.index = new GridIndex(
      this.#sessions,
      settings.layout,
      typeof sessions.copies === 'number' ? Math.max(1, sessions.copies) : 1,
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
    this.ready = Promise.all([replicated.scope.ready, this.#sessions.link.ready]).then()
  }

  load(id: string, seen: readonly Dot[]): Promise<SessionState> | undefined {
    return this.#sessions.load(id, seen)?.then(outcome => this.#absent.loaded(id, outcome))
  }

  peek(id: string): Promise<SessionState> {
    return this.#sessions.peek(id).then(outcome => this.#absent.loaded(id, outcome))
  }

  mayBeSplit(): Promise<boolean> {
    return Promise.resolve(false)
  }

  stateOf(id: string): SessionState {
    return this.#sessions.stateOf(id) ?? (this.#absent.has(id) ? 'absent' : 'unavailable')
  }

  placedId(id: string, key: RecordKey | undefined): string {
    const old = key === undefined ? undefined : this.#sessions.idOf(key)
    return old === undefined ? id : nextId(id, old)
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

  /** Waits until the grid has all writes, and the other members the other records. */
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

/** The other library has written through the application's client. The application may have put its `keyPrefix` into the key. */
function prefixed(key: string, keyPrefix: string): string[] {
  return keyPrefix !== '' && key.startsWith(keyPrefix) ? [keyPrefix + key, key] : [keyPrefix + key]
}
