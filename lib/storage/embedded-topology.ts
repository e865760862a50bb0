import { hashText } from '../base/collections/hash64.js'
import type { MemberId } from '../channel/membership/member.js'
import type { RecordKey } from '../replication/model/record-key.js'
import { isOfPartition } from '../sessions/contract/partition-mark.js'
import type { BackendContext } from '../sessions/contract/session-backend.js'
import type { Ownership, PlacementStats, Topology } from '../sessions/contract/topology.js'
import type { PartitionedStore } from './placement/partitioned-store.js'
import type { PlacementOptions } from './placement/placement.js'

const SOLE_OWNER: Ownership = { isPrimary: true, isInSync: true }

interface EmbeddedTopologyDeps extends Pick<BackendContext, 'channel' | 'replicated' | 'keyOf'> {
  /** Undefined with `manager: 'delta'`. */
  readonly options: PlacementOptions | undefined
}

/** Knows which records are fully replicated and which are partitioned, and who owns them. */
export class EmbeddedTopology implements Topology {
  readonly kind: 'replicated' | 'partitioned'
  readonly copiesMax: number | undefined
  readonly #deps: EmbeddedTopologyDeps
  #partitioned: PartitionedStore | undefined
  #isServing = false

  constructor(deps: EmbeddedTopologyDeps) {
    this.#deps = deps
    this.kind = deps.options === undefined ? 'replicated' : 'partitioned'
    this.copiesMax = deps.options?.backupCopies
  }

  /** Undefined while no member uses partitions. */
  get partitioned(): PartitionedStore | undefined {
    return this.#partitioned
  }

  set partitioned(store: PartitionedStore | undefined) {
    this.#partitioned = store
    if (this.#isServing) this.serve()
  }

  /** The partitions, unless the record is fully replicated. `key`: undefined if the record is not here. */
  storeOf(key: RecordKey | undefined): PartitionedStore | undefined {
    if (key === undefined || this.#partitioned === undefined) return this.#partitioned
    // The keys of members up to release 0.1 can look like keys of partitioned records.
    return isOfPartition(key) && !this.#deps.replicated.scope.replica.has(key) ? this.#partitioned : undefined
  }

  owners(id: string): string[] {
    const { local, hosts } = this.#deps.channel
    const store = this.storeOf(this.#deps.keyOf(id))
    if (store === undefined) return (local.isClient ? hosts : [local, ...hosts]).map(({ name }) => name)
    const { partitions } = store
    const partition = store.partitionOf(id)
    const others = partitions.owners(partition).map(({ name }) => name)
    if (!partitions.copies.has(partition)) return others
    return others.toSpliced(partitions.led.has(partition) ? 0 : 1, 0, local.name)
  }

  ownership(key: RecordKey): Ownership | undefined {
    const store = this.storeOf(key)
    if (store !== undefined) return store.ownership(key)
    const { replica } = this.#deps.replicated.scope
    if (!replica.has(key)) return undefined
    // Without partitions, no other member is asked.
    if (this.#partitioned === undefined) return SOLE_OWNER
    const { local, hosts } = this.#deps.channel
    return { isPrimary: !local.isClient && hosts.every(({ id }) => replica.id < id), isInSync: replica.ready }
  }

  routeOf(id: string): string | undefined {
    const store = this.storeOf(this.#deps.keyOf(id))
    return store?.partitions.served(store.partitionOf(id))?.name
  }

  serve(): void {
    this.#isServing = true
    this.#partitioned?.partitions.serve()
  }

  setWeight(weight: number): void {
    this.#partitioned?.partitions.weigh(weight)
  }

  weightOf(id: MemberId): number | undefined {
    const { local } = this.#deps.channel
    if (local.isClient && id === local.id) return 0
    return this.#partitioned === undefined ? 1 : this.#partitioned.partitions.weightOf(id)
  }

  unreached(): string[] {
    return this.#partitioned?.partitions.unreached ?? []
  }

  placement(): PlacementStats | undefined {
    if (this.#partitioned === undefined) return undefined
    const { partitions, cached } = this.#partitioned
    return {
      partitions: partitions.options.partitions,
      held: partitions.copies.size,
      led: partitions.led.size,
      incomplete: partitions.incomplete,
      cached,
    }
  }

  /** Whether each partition has an owner that is present and in sync, and no other owner is awaited. */
  get isCovered(): boolean {
    const partitions = this.#partitioned?.partitions
    return this.#primaries().every((primary, each) => primary !== undefined && partitions?.isInDoubt(each) === false)
  }

  /** Changes when a partition gets another acting primary. */
  get layout(): number {
    return hashText(this.#primaries().join(), 0)
  }

  #primaries(): (MemberId | undefined)[] {
    const partitions = this.#partitioned?.partitions
    return Array.from({ length: partitions?.options.partitions ?? 0 }, (_, partition) => partitions?.first(partition))
  }
}
