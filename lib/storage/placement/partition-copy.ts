import type { DisappearedReason } from '../../channel/membership/member-table-types.js'
import type { Topic, TopicListener } from '../../channel/topic.js'
import type { ReplicaOptionsInput } from '../../replication/model/options.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import type { RecordChange } from '../../replication/model/record-store.js'
import type { Dot } from '../../replication/model/stamp.js'
import type { RecordPersistence } from '../../replication/record-persistence.js'
import type { Freshness } from '../../replication/repair/stall-fence.js'
import type { Replica } from '../../replication/replica.js'
import { ReplicaScope, type ScopeStats } from '../../replication/replica-scope.js'
import type { SharedEnvironment } from '../../replication/topic-environment.js'
import { type Fellow, PartitionTopic } from './partition-topic.js'
import { SyncTargets } from './sync-targets.js'
import { UnmergedWrites } from './unmerged-writes.js'

interface CopyDeps extends SharedEnvironment {
  /** The topic that all partitions share. */
  readonly topic: Topic
  readonly replication: ReplicaOptionsInput
  readonly persistence: RecordPersistence | undefined
  /** Whether the disk has the copy of an earlier process. */
  readonly isRestored: boolean
  changed(change: RecordChange): void
  /** The copy has everything that the partition's other owners have. */
  completed(): void
}

/** A partition that this member has open, from its opening to its closing. */
export class PartitionCopy {
  readonly openedAtMs: number
  readonly isRestored: boolean
  readonly topic: PartitionTopic
  /** Set while this member asks others whether it may close the copy. */
  closing: object | undefined
  readonly #targets: SyncTargets
  readonly #unmerged: UnmergedWrites
  readonly #completed: () => void
  #isComplete = false
  #isRechecking = false
  readonly #scope: ReplicaScope
  readonly #persistence: RecordPersistence | undefined

  constructor(deps: CopyDeps, partition: number, openedAtMs: number) {
    this.openedAtMs = openedAtMs
    this.isRestored = deps.isRestored
    this.#persistence = deps.persistence
    this.#unmerged = new UnmergedWrites(deps.clock)
    this.topic = new PartitionTopic(deps.topic, partition, openedAtMs)
    const openTopic = (listener: TopicListener): Topic => this.topic.opened(listener)
    this.#scope = new ReplicaScope({ ...deps, openTopic, isPartition: true }, deps.replication, {
      onChange: change => deps.changed(change),
      onReady: () => this.#checkComplete(),
      onDeferred: delta => this.#unmerged.add(delta),
      onTick: () => {
        this.#unmerged.forgetOld()
        this.#checkComplete()
      },
    })
    this.#targets = new SyncTargets(deps.clock, this.replica)
    this.#completed = () => deps.completed()
  }

  #checkComplete(): void {
    if (this.#targets.state !== 'in sync' || this.#isComplete || !this.replica.ready) return
    this.#isComplete = true
    this.#completed()
  }

  /** Call when other members have opened or closed the partition. `why`: the reason why one has it no more. */
  meet(fellows: readonly Fellow[], why: (fellow: Fellow) => DisappearedReason): void {
    this.#targets.meet(new Map(fellows.map(fellow => [this.topic.idOf(fellow), fellow.hasRecords === true])))
    this.topic.meet(fellows, why)
  }

  stats(): ScopeStats {
    return this.#scope.stats()
  }

  get freshness(): Freshness {
    return this.#scope
  }

  get replica(): Replica {
    return this.#scope.replica
  }

  get isComplete(): boolean {
    return this.#isComplete
  }

  /** Whether it is known to have what the other copies had when it met them. */
  get isInSync(): boolean {
    return this.#isComplete && this.#targets.state === 'in sync'
  }

  /** Whether it is still merging a copy that was cut off from it, or came back from a disk. */
  get isBehind(): boolean {
    this.#isRechecking &&= !this.replica.fresh
    return this.#isRechecking || this.#targets.state === 'behind'
  }

  /** Call if this member may have missed writes. The copy is behind until it has compared itself with another one. */
  recheck(): void {
    if (!this.#isComplete) return
    this.#isRechecking = true
    this.replica.recheck()
  }

  /** Whether it is still coming back from the disk. It may then have records that no other copy has, and ended ones. */
  get isRestoring(): boolean {
    return this.isRestored && !this.isComplete
  }

  /** Whether no record is left, nor the memory of one that has ended. */
  get isEmpty(): boolean {
    return this.replica.copy.isEmpty
  }

  /** Whether it may serve requests and take writes. */
  get serves(): boolean {
    return this.isComplete && !this.topic.isSilent
  }

  /** Begins to ask whether the copy may be closed. Until it is, or `stay` is called, it neither responds nor acknowledges. */
  ask(isSilent: boolean): object {
    this.closing = {}
    this.topic.isSilent = isSilent
    return this.closing
  }

  stay(closing: object): void {
    if (this.closing !== closing) return
    this.closing = undefined
    this.topic.isSilent = false
  }

  /** Whether a write to this record has arrived that is not merged yet. Other owners may have confirmed it already. */
  lags(key: RecordKey | undefined): boolean {
    return key !== undefined && this.#unmerged.lacks(key, this.replica)
  }

  /** Whether the copy has all these writes. */
  covers(dots: readonly Dot[]): boolean {
    return dots.every(({ origin, seq }) => this.replica.seen(origin, seq))
  }

  /** Sends and receives nothing more. The records can still be read. */
  stop(): void {
    this.#scope.close()
  }

  /** Also forgets all records. */
  close(): void {
    this.stop()
    this.#persistence?.drop()
    this.replica.copy.clear()
  }
}
