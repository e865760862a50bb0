import { LargeValues, NO_LARGE } from './large-values.js'
import { PackedRecord } from './packed-record.js'
import { RecordArena } from './record-arena.js'
import { RecordBlock } from './record-block.js'
import { packSnapshot } from './record-merge.js'
import type { TableImage } from './table-image.js'

/** The measured memory of a record in the indexes, in bytes. */
const INDEX_BYTES = 220
/** Reading less from a disk takes no less time. */
const READ_BYTES_MIN = 4_096

/** An estimate of the memory that records use. Reading it takes constant time. */
export interface RecordMemory {
  /** Inside and outside the heap. Of a passivated record only the part counts that stays in memory. */
  readonly bytes: number
  /** The part of `bytes` that is in the heap. Only the sessions that are shared with Tomcat are. */
  readonly objectBytes: number
}

/** What the tables of one process can share. */
export class TableMemory implements RecordMemory {
  readonly arena: RecordArena = new RecordArena()
  large: LargeValues = new LargeValues()
  readonly objectBytes = 0
  /** How many bytes of passivated records have been read. */
  diskBytes = 0
  /** The block that was asked for last, and `RecordArena.changes` at that time. One request looks up its record several times. */
  #last: RecordBlock | undefined
  #lastSlot = -1
  #lastChanges = 0
  #lastPassivated: { readonly slot: number; readonly record: PackedRecord } | undefined

  /** Without the indexes, which passivation does not free. */
  get valueBytes(): number {
    return this.arena.liveBytes + this.large.bytes
  }

  /** As {@link valueBytes}, with the memory between the blocks that is not given back yet. */
  get heldBytes(): number {
    return this.arena.heldBytes + this.large.bytes
  }

  get bytes(): number {
    return this.valueBytes + this.arena.blocks * INDEX_BYTES
  }

  block(slot: number): RecordBlock {
    if (slot === this.#lastSlot && this.arena.changes === this.#lastChanges) return this.#last!
    this.#lastSlot = slot
    this.#lastChanges = this.arena.changes
    return (this.#last = new RecordBlock(this, slot))
  }

  /** The passivated record of a slot, checked for a cursor. The last one is kept, because callers ask for its attributes one by one. */
  passivated(slot: number, read: () => PackedRecord): PackedRecord {
    if (this.#lastPassivated?.slot === slot) return this.#lastPassivated.record
    const stored = read()
    this.diskBytes += Math.max(stored.length, READ_BYTES_MIN)
    const record = stored.summary === undefined ? new PackedRecord(packSnapshot(stored.snapshot()), 0) : stored
    this.#lastPassivated = { slot, record }
    return record
  }

  image(image: TableImage): void {
    this.large = image.large(this.large)
    this.arena.image(image)
  }

  /** Frees a block and its large values. */
  free(slot: number): void {
    if (this.#lastPassivated?.slot === slot) this.#lastPassivated = undefined
    this.large.set(slot, NO_LARGE)
    this.arena.delete(slot)
  }
}
