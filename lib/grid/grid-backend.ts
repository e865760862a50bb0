import { CompositeStore } from '../backend/composite-store.js'
import { ChangeListeners, type LoadOutcome, type OnChange, type SessionBackend } from '../backend/session-backend.js'
import type { Channel } from '../channel/channel.js'
import type { ReplicaOptionsInput } from '../replication/model/options.js'
import type { RecordKey } from '../replication/model/record-key.js'
import type { RecordChange, RecordStore } from '../replication/model/record-store.js'
import type { Dot } from '../replication/model/stamp.js'
import type { HandOverReport } from '../replication/repair/hand-over.js'
import type { Freshness } from '../replication/repair/stall-fence.js'
import { ReplicaScope, type ScopeEnvironment, type ScopeStats } from '../replication/replica-scope.js'
import type { Clock } from '../runtime/runtime.js'
import type { DeltaManagerOptions } from '../session/delta-manager-options.js'
import { PUBLIC_ID } from '../session/session.js'
import { OWN_CODEC, type SessionCodec } from '../session/session-codec.js'
import type { FormerLayout } from './connect-redis.js'
import { GridSearch } from './grid-search.js'
import { GridStore, type GridStoreParts } from './grid-store.js'
import { GridUsers } from './grid-users.js'
import { nextId } from './layout.js'
import { writerIn } from './write-name.js'

/** How long a member waits for its first connection before it serves requests. */
const CONNECT_MS = 2_000
const LOOK_MS = 20

/** What the home needs to know of the cluster's options. */
export interface HomeOptions {
  readonly replication: ReplicaOptionsInput
  readonly sessions: Pick<Required<DeltaManagerOptions>, 'onShortfall' | 'maxInactiveInterval' | 'maxLifetime'>
  readonly codec: SessionCodec | undefined
}

/** The part of the home's configuration that does not depend on the cluster. */
export interface GridSettings
  extends Pick<GridStoreParts, 'client' | 'layout' | 'tracking' | 'cachedSessions' | 'queueBytes'> {
  readonly reads: FormerLayout | undefined
}

/** A home whose sessions lie in a data grid. Records without a session id, such as sign-ons, lie on every member. */
export class GridBackend implements SessionBackend {
  readonly store: RecordStore
  readonly freshness: Freshness
  readonly ready: Promise<void>
  readonly onChange: OnChange
  /** The records that lie on every member. */
  readonly everywhere: ReplicaScope
  readonly sessions: GridStore
  readonly users: GridUsers
  /** For administrators. */
  readonly search: GridSearch
  readonly #clock: Clock

  /** `usedWith`: a record on every member that counts as used together with this one, such as the sign-on of a session. */
  constructor(
    environment: ScopeEnvironment,
    channel: Pick<Channel, 'local' | 'members' | 'clusterTime'>,
    { replication, sessions, codec = OWN_CODEC }: HomeOptions,
    usedWith: (key: RecordKey) => RecordKey | undefined,
    { reads, ...settings }: GridSettings,
  ) {
    const { clock } = environment
    this.#clock = clock
    const listeners = new ChangeListeners()
    this.onChange = listeners.add
    const tell = (change: RecordChange): void => listeners.tell(change)
    const onChange = (change: RecordChange): void => {
      this.users.changed(change)
      tell(change)
    }
    this.everywhere = new ReplicaScope(environment, replication, { onChange })
    this.sessions = new GridStore({
      ...settings,
      clock,
      writer: writerIn(channel.local.id),
      former: reads && {
        key: id => reads.key(id),
        read: (id, text) =>
          reads.read(id, text, { ...sessions, codec, wallMs: clock.wall(), clusterMs: channel.clusterTime() }),
      },
      // Otherwise they wait until the grid answers.
      failsFast: sessions.onShortfall === 'throw',
      clusterMs: () => channel.clusterTime(),
      isPresent: writer => channel.members.some(({ id }) => writerIn(id) === writer),
      changed: tell,
    })
    this.users = new GridUsers(this.sessions)
    this.search = new GridSearch(this.sessions, settings.layout, clock, settings.client.feed !== undefined)
    this.store = new CompositeStore(this.everywhere.replica, this.sessions, writes => writes.has(PUBLIC_ID), usedWith)
    this.freshness = this.everywhere
    this.ready = Promise.all([this.everywhere.ready, this.#until(() => this.sessions.link.isOpen, CONNECT_MS)]).then()
  }

  load(id: string, seen: readonly Dot[]): Promise<LoadOutcome> | undefined {
    return this.sessions.load(id, seen)
  }

  placedId(id: string, key: RecordKey | undefined): string {
    const old = key === undefined ? undefined : this.sessions.idOf(key)
    return old === undefined ? id : nextId(id, old)
  }

  watch(key: RecordKey): void {
    this.sessions.watch(key)
  }

  stats(): ScopeStats {
    return this.everywhere.stats()
  }

  /** Waits until the grid has all writes, and the other members the other records. */
  async handOver(timeoutMs: number, signal?: AbortSignal): Promise<HandOverReport> {
    const [report] = await Promise.all([
      this.everywhere.handOver(timeoutMs, signal),
      this.#until(() => this.sessions.pending === 0 || signal?.aborted === true, timeoutMs),
    ])
    return { ...report, undelivered: report.undelivered + this.sessions.pending }
  }

  close(): void {
    this.everywhere.close()
    this.sessions.close()
  }

  /** Resolves when the test is met, or after `timeoutMs`. */
  #until(test: () => boolean, timeoutMs: number): Promise<void> {
    const endMs = this.#clock.monotonic() + timeoutMs
    return new Promise(resolve => {
      const look = (): void => {
        if (test() || this.#clock.monotonic() >= endMs) resolve()
        else this.#clock.setTimer(LOOK_MS, look)
      }
      look()
    })
  }
}
