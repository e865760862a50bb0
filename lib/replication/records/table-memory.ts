import { LRUCache } from 'lru-cache'
import type { PackedRecord } from './packed-record.js'
import { type ArenaImage, RecordArena } from './record-arena.js'
import type { RecordBlock } from './record-block.js'
import { packedAttributes } from './record-reader.js'

/** Measured overheads in bytes: of any record in the indexes, of a record as an object, and of each attribute of that. */
const INDEX_BYTES = 220
const OBJECT_BYTES = 950
const ATTRIBUTE_BYTES = 270
/** The most memory for records as objects, unless they are being written and the member has memory to spare. */
export const OBJECT_BYTES_MAX: number = 32 * 2 ** 20
/** How many packed records keep their attributes for the next read. More would outlive the young generation of the heap. */
const READ_MAX = 256
/** From this share of their memory on, objects leave no room for new records. */
const FULL = 0.9
/** Packing saves little of a larger record, and its next write would have to copy it again. */
const SMALL_BYTES = 8_192
/** Reading less from a disk takes no less time. */
const READ_BYTES_MIN = 4_096

/** An estimate of the memory that records use. Reading it takes constant time. */
export interface RecordMemory {
  /** Inside and outside the heap. Of a passivated record only the part counts that stays in memory. */
  readonly bytes: number
  /** The part of `bytes` that records use as objects. It is an upper bound for their share of the heap. */
  readonly objectBytes: number
}

/** The memory of a record as an object. `contentBytes`: the size of its names and values. */
export function objectBytesOf(attributes: number, contentBytes: number): number {
  return OBJECT_BYTES + attributes * ATTRIBUTE_BYTES + contentBytes
}

/** How much memory records may use as objects. */
export interface ObjectBudget {
  /** Small new records stay objects only within this, so that a flood of them takes no more. */
  readonly bytes: number
  /** The bound for all objects, while the records use this much memory. Default: `bytes`. */
  at?(used: RecordMemory): number
}

/** What the tables of one process can share. */
export class TableMemory implements RecordMemory {
  readonly arena: RecordArena = new RecordArena()
  readonly #budget: ObjectBudget
  /** How many records are kept as objects. */
  unpacked = 0
  objectBytes = 0
  /** The attributes of the packed records that were read last, by slot. No limit counts them, so a read refuses no new record. */
  readonly #read: LRUCache<number, ReadonlyMap<string, Uint8Array>>
  /** How many bytes of passivated records have been read. */
  diskBytes = 0
  #lastPassivated: { readonly slot: number; readonly record: PackedRecord } | undefined

  constructor(budget: ObjectBudget = { bytes: Infinity }) {
    this.#budget = budget
    this.#read = new LRUCache({ maxSize: Math.ceil(Math.min(budget.bytes, OBJECT_BYTES_MAX)) })
  }

  /** Above this, records are packed however few the objects are. */
  get objectBytesMax(): number {
    return this.#budget.at?.(this) ?? this.#budget.bytes
  }

  get hasRoomForNew(): boolean {
    const counted = Math.min(this.objectBytes, this.unpacked * SMALL_BYTES)
    return counted < FULL * this.#budget.bytes && this.objectBytes < FULL * this.objectBytesMax
  }

  /** Without the indexes, which passivation does not free. */
  get valueBytes(): number {
    return this.objectBytes + this.arena.liveBytes
  }

  get bytes(): number {
    return this.valueBytes + (this.unpacked + this.arena.blocks) * INDEX_BYTES
  }

  /** A copy of the attributes of the block in a slot. */
  attributes(slot: number, block: RecordBlock): ReadonlyMap<string, Uint8Array> {
    const known = this.#read.get(slot)
    if (known !== undefined) return known
    const { bytes } = block.record
    const attributes = packedAttributes(bytes)
    const size = Math.max(objectBytesOf(attributes.size, bytes.length), Math.ceil(this.#read.maxSize / READ_MAX))
    this.#read.set(slot, attributes, { size })
    return attributes
  }

  /** The passivated record of a slot. The last one is kept, because callers ask for its attributes one by one. */
  passivated(slot: number, read: () => PackedRecord): PackedRecord {
    if (this.#lastPassivated?.slot === slot) return this.#lastPassivated.record
    const record = read()
    this.diskBytes += Math.max(record.length, READ_BYTES_MIN)
    this.#lastPassivated = { slot, record }
    return record
  }

  image(image: ArenaImage): void {
    this.arena.image(image)
    if (image.isLoading) this.#read.clear()
  }

  free(slot: number): void {
    if (this.#lastPassivated?.slot === slot) this.#lastPassivated = undefined
    this.#read.delete(slot)
    this.arena.delete(slot)
  }
}
