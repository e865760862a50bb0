import type { MemberStorage, RecordPersistence } from '../../replication/record-persistence.js'

/** The partitions that this member persists. */
export class PersistedPartitions {
  readonly #storage: MemberStorage | undefined

  constructor(storage: MemberStorage | undefined) {
    this.#storage = storage
  }

  get hasDisk(): boolean {
    return this.#storage !== undefined
  }

  /**
   * Whether an earlier process has persisted a partition, and this one has not dropped it. It may be on no other member, so this member
   * opens it even if others should own it. They get it from here.
   */
  returns(partition: number): boolean {
    return this.#storage?.persisted.has(nameOf(partition)) === true
  }

  /** Warns of sessions in partitions that do not exist if there are only `count` of them. */
  reportBeyond(count: number): void {
    const names = [...(this.#storage?.persisted ?? [])].filter(
      name => /^p\d+$/.test(name) && Number(name.slice(1)) >= count,
    )
    void this.#storage?.reportUnused(names)
  }

  persistence(partition: number): RecordPersistence | undefined {
    return this.#storage?.scope(nameOf(partition))
  }
}

function nameOf(partition: number): string {
  return `p${partition}`
}
