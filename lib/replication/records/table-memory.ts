import { LRUCache } from 'lru-cache'
import { RecordArena } from './record-arena.js'
import type { RecordBlock } from './record-block.js'
import { packedAttributes } from './record-reader.js'

/** Measured overheads in bytes: of any record in the indexes, of a record as an object, and of each attribute of that. */
const INDEX_BYTES = 220
const OBJECT_BYTES = 950
const ATTRIBUTE_BYTES = 270
/** The most memory for records as objects, unless the application sets their number. */
export const OBJECT_BYTES_MAX: number = 32 * 2 ** 20
/** How many packed records keep their attributes for the next read. More would outlive the young generation of the heap. */
const READ_MAX = 256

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

/** What the tables of one process can share. */
export class TableMemory implements RecordMemory {
  readonly arena: RecordArena = new RecordArena()
  /** Above this, records are packed however few the objects are. */
  readonly objectBytesMax: number
  /** How many records are kept as objects. */
  unpacked = 0
  objectBytes = 0
  /** The attributes of the packed records that were read last, by slot. No limit counts them, so a read refuses no new record. */
  readonly #read: LRUCache<number, ReadonlyMap<string, Uint8Array>>

  constructor(objectBytesMax: number = Infinity) {
    this.objectBytesMax = objectBytesMax
    this.#read = new LRUCache({ maxSize: Math.ceil(Math.min(objectBytesMax, OBJECT_BYTES_MAX)) })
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

  free(slot: number): void {
    this.#read.delete(slot)
    this.arena.delete(slot)
  }
}
