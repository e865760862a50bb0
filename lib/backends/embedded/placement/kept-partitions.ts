import type { MemberStorage, RecordKeeper } from '../../../replication/record-keeper.js'

/** The partitions that this member keeps for longer than its process lives. */
export class KeptPartitions {
  readonly #storage: MemberStorage | undefined

  constructor(storage: MemberStorage | undefined) {
    this.#storage = storage
  }

  get hasDisk(): boolean {
    return this.#storage !== undefined
  }

  /**
   * Whether an earlier process has kept a partition, and this one has not dropped it. It may be on no other member, so this member
   * opens it even if others should hold it. They get it from here.
   */
  returns(partition: number): boolean {
    return this.#storage?.kept.has(nameOf(partition)) === true
  }

  /** Warns of sessions in partitions that do not exist if there are only `count` of them. */
  reportBeyond(count: number): void {
    const names = [...(this.#storage?.kept ?? [])].filter(name => /^p\d+$/.test(name) && Number(name.slice(1)) >= count)
    void this.#storage?.reportUnused?.(names)
  }

  keeper(partition: number): RecordKeeper | undefined {
    return this.#storage?.scope(nameOf(partition))
  }
}

function nameOf(partition: number): string {
  return `p${partition}`
}
