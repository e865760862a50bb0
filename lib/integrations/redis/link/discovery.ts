import type { Clock } from '../../../base/runtime/runtime.js'
import type { Endpoint } from '../clients/redis-client.js'
import type { Connection } from './connection.js'
import type { ConnectionSet } from './connection-set.js'

/** Where the slots of a Redis Cluster are. */
export interface SlotState {
  /** Changes when a slot has moved to another server. */
  readonly digest: number
  readonly isMoving: boolean
}

/** Knows which server is the primary for each key. */
export interface Discovery {
  /** Together they have all keys, unless there is a {@link problem}. */
  readonly primaries: readonly Endpoint[]
  /** Why some keys have no primary. */
  readonly problem: string | undefined
  primaryOf(key: string): Endpoint | undefined
  /** Where a command must be repeated after this error. `isAsking`: only this one command, after `ASKING`. */
  redirect?(error: Error, from: Connection): { readonly endpoint: Endpoint; readonly isAsking: boolean } | undefined
  /** Asks for the primaries now. Resolves to what a scan must know of the slots. */
  refresh?(): Promise<SlotState>
  /** Begins to ask, also after `close`. Settles when a server has named the primaries, or none has responded. */
  open?(): Promise<unknown>
  close?(): void
}

/** What a discovery needs. */
export interface DiscoveryDeps {
  readonly clock: Clock
  readonly timeoutMs: number
  readonly connections: ConnectionSet
  /** The primaries may be others now. */
  changed(): void
}
