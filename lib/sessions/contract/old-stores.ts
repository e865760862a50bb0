/** The stores that applications migrate from. A session that is left in one of them would be copied again. */
export interface OldStores {
  /** Whether any member writes to such a store. */
  readonly areWritten: boolean
  /** Whether any member reads from one. Then sessions may exist of which the cluster has no copy. */
  readonly areRead: boolean
  /** Rejects with a SessionUnavailableError. */
  delete(ids: readonly string[]): Promise<void>
}
