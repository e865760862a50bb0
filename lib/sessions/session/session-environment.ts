import type { Clock, Random } from '../../base/runtime/runtime.js'
import type { RecordChange, ReplicatedStore } from '../../replication/model/record-store.js'

/** What the session manager and `Users` both need from their cluster. */
export interface SessionEnvironment {
  readonly store: ReplicatedStore
  readonly clock: Clock
  readonly random: Random
  /** Milliseconds on the group's common clock. Changing one host's clock does not affect it. */
  readonly clusterMs: () => number
  /** Adds a listener for every change of the store. Returns a function that removes it. */
  readonly onChange: (listener: (change: RecordChange) => void) => () => void
}
