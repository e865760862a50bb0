import type { Clock, Random } from '../../base/runtime/runtime.js'
import type { Channel } from '../../channel/channel.js'
import type { MemberId } from '../../channel/membership/member.js'
import type { RpcChannel, RpcHandler } from '../../channel/rpc/rpc-channel.js'
import type { Topic, TopicListener } from '../../channel/topic.js'
import type { TransferListener } from '../../replication/copy/local-copy.js'
import { SharedLimits } from '../../replication/copy/shared-limits.js'
import { HybridClock } from '../../replication/model/hybrid-clock.js'
import { type ReplicaOptionsInput, resolveReplicaOptions } from '../../replication/model/options.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import type { RecordChange } from '../../replication/model/record-store.js'
import { OtherHosts } from '../../replication/other-hosts.js'
import type { Outbox } from '../../replication/outbox.js'
import type { MemberStorage } from '../../replication/record-persistence.js'
import type { ObjectBudget } from '../../replication/records/table-memory.js'
import { ReplicaScope } from '../../replication/replica-scope.js'
import { type StoredReceipt, StoredWrites } from '../../replication/stored-writes.js'
import { ChangeListeners } from './change-listeners.js'
import { CompositeStore } from './composite-store.js'

const SESSIONS_TOPIC = '~sessions'
const STORED_TOPIC = '~stored'
/** The name under which these records are persisted. */
const PERSISTED_AS = 'all'

interface ReplicatedRecordsDeps {
  readonly clock: Clock
  readonly random: Random
  readonly channel: Channel
  readonly replication: ReplicaOptionsInput
  /** See `TableMemory`. */
  readonly objectBudget?: ObjectBudget | undefined
  /** Collects the writes. Undefined: they are sent at once. */
  readonly outbox: Outbox | undefined
  /** Undefined: the records end with the last member. */
  readonly storage: MemberStorage | undefined
  /** Whether another member drains, so that a hand-over must not count it. */
  isLeaving(id: MemberId): boolean
  readonly onTransfer: TransferListener
  /** The sign-on of a session. An access to the session is an access to the sign-on. */
  signOnOf(key: RecordKey): RecordKey | undefined
}

/**
 * The records that every member has, whatever the backend: sign-ons and revocations, and with `manager: 'delta'` the sessions.
 * A backend attaches its other records to `store`, and passes their changes to `emit`.
 */
export class ReplicatedRecords {
  readonly scope: ReplicaScope
  readonly store: CompositeStore
  /** Stamps the writes. A backend shares it, so that logins and revocations can be ordered. */
  readonly hybridClock: HybridClock = new HybridClock()
  /** Waits until a write is on disk. Undefined without a disk. */
  readonly stored: StoredReceipt | undefined
  readonly isStoredByHolder: StoredWrites['isStoredByHolder'] | undefined
  readonly storedWrites: StoredWrites
  readonly otherHosts: OtherHosts
  readonly #listeners = new ChangeListeners()

  constructor(deps: ReplicatedRecordsDeps) {
    const { clock, random, channel, replication, outbox, storage, isLeaving, onTransfer, signOnOf } = deps
    this.otherHosts = new OtherHosts({
      channel,
      copy: () => this.scope.replica.kept,
      searched: forMs => this.scope.replica.readiness.searched(forMs),
    })
    const persistence = storage?.scope(PERSISTED_AS, this.otherHosts)
    const openTopic = (listener: TopicListener): Topic => channel.topic(SESSIONS_TOPIC, listener, false)
    const environment = {
      clock,
      random,
      openTopic,
      hybridClock: this.hybridClock,
      limits: new SharedLimits(resolveReplicaOptions(replication), deps.objectBudget),
      outbox,
      persistence,
      isLeaving,
      onTransfer,
    }
    this.scope = new ReplicaScope(environment, replication, { onChange: this.emit })
    const { replica } = this.scope
    const openRpc = (handler: RpcHandler): RpcChannel => channel.rpc(STORED_TOPIC, handler)
    const storedWrites = new StoredWrites({
      clock,
      persistence,
      openRpc,
      copy: replica.kept,
      members: () => channel.members,
      isSilent: id => channel.group.silent.has(id),
      hasDiskProblem: () => storage === undefined || storage.problem !== undefined,
    })
    this.stored = persistence && storedWrites.receipt
    this.isStoredByHolder = persistence && storedWrites.isStoredByHolder
    this.storedWrites = storedWrites
    this.store = new CompositeStore(replica, signOnOf)
  }

  /** Lets the replica send and take images; see `DerivedTables`. */
  useImages(settings: { release: string; bytesMax: number; queueBytes: number }, throwsOnShortfall: boolean): void {
    const listeners = this.#listeners
    this.scope.replica.image.tables = {
      ...settings,
      image: image => listeners.image(image),
      obstacle: role => {
        // The indexes then also have the records of the second store.
        if (this.store.isAttached) return 'partitions'
        if (listeners.lacksTables) return 'stopping'
        if (role === 'donor') return undefined
        // A member that waits for an image confirms few writes, so requests on the other members would fail.
        if (throwsOnShortfall) return 'shortfall'
        return listeners.needEach ? 'listener' : undefined
      },
    }
  }

  /** Adds a listener for every change of `store`. Returns a function that removes it. */
  readonly onChange = (listener: (change: RecordChange) => void): (() => void) => this.#listeners.add(listener)

  readonly emit = (change: RecordChange): void => this.#listeners.emit(change)
}
