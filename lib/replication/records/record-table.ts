import type { Buffer } from 'node:buffer'
import type { Hash64 } from '../../base/collections/hash64.js'
import { decodeNumber } from '../../channel/wire/text.js'
import type { RecordKey } from '../model/record-key.js'
import type { RecordView } from '../model/record-store.js'
import { bucketOf } from './bucket-index.js'
import { PackedRecord } from './packed-record.js'
import { ReplicaRecord } from './record.js'
import { copyBytes, RecordArena } from './record-arena.js'
import { RecordEntries } from './record-entries.js'
import { LooseRecord, RecordPacker } from './record-packer.js'
import { packedValue } from './record-reader.js'

/**
 * Each packed record begins with its hash, its last access, the last announced access, its slot in the `TimerWheel`, and its last
 * use on this member.
 */
const HEADER_BYTES = 36
/** Most records that one call of `pack` checks, which takes less than 2 ms. One message brings fewer. */
const STEPS_MAX = 512

/** In one tick. That takes about a millisecond. */
const VISITS_MAX = 2_000
const COMPACTED_MAX = 300
/** Measured overheads in bytes: of any record in the indexes, of a record as an object, and of each attribute of that. */
const INDEX_BYTES = 220
const OBJECT_BYTES = 950
const ATTRIBUTE_BYTES = 270

/** An estimate of the memory that records use. Reading it takes constant time. */
export interface RecordMemory {
  /** Inside and outside the heap. Of a passivated record only the part counts that stays in memory. */
  readonly bytes: number
  /** The part of `bytes` that records use as objects. It is an upper bound for their share of the heap. */
  readonly objectBytes: number
}

/** What the tables of one process can share. */
export class TableMemory implements RecordMemory {
  readonly arena: RecordArena = new RecordArena()
  /** How many records are kept as objects. */
  unpacked = 0
  objectBytes = 0

  /** Without the indexes, which passivation does not free. */
  get valueBytes(): number {
    return this.objectBytes + this.arena.liveBytes
  }

  get bytes(): number {
    return this.valueBytes + (this.unpacked + this.arena.blocks) * INDEX_BYTES
  }
}

/**
 * All records by key. Those unused for the longest time are packed into bytes outside the heap, and unpacked when they
 * are needed.
 *
 * A record from `get` can be changed until `pack` is called. Do not keep it longer.
 */
export class RecordTable {
  readonly #unpackedMax: number
  readonly #shared: TableMemory
  readonly #packsNew: boolean
  readonly #entries = new RecordEntries()
  readonly #arena: RecordArena
  readonly #unpacked: ReplicaRecord[] = []
  /** Records that were added since the last `pack`, while there was no room for them. */
  readonly #newest: ReplicaRecord[] = []
  #hand = 0
  /** Where {@link compact} is in its round, and how many records it still has to visit. */
  #visited = 0
  #toVisit = 0
  /** Whether the last `compact` has left work for the next one. */
  isCompacting = false
  /** Reads a record that {@link passivate} has passivated. Throws if that is not possible at present. */
  read: (key: RecordKey) => PackedRecord = () => {
    throw new Error('No record is passivated')
  }
  /** The record of the last lookup. One request looks up the same record several times. */
  #last: ReplicaRecord | undefined

  /** If several tables share a memory, the limit holds for all of them together. `packsNew`: see `ReplicaEnvironment`. */
  constructor(unpackedMax: number, shared: TableMemory = new TableMemory(), packsNew = false) {
    this.#packsNew = packsNew
    this.#unpackedMax = unpackedMax
    this.#shared = shared
    this.#arena = shared.arena
  }

  get size(): number {
    return this.#entries.size
  }

  get unpacked(): number {
    return this.#unpacked.length
  }

  /** Memory of the packed records, in bytes. It includes those of tables that share it. */
  get packedBytes(): number {
    return this.#arena.heldBytes
  }

  /** Bytes of all records in memory. This visits each record that is an object, so do not ask too often. */
  get memoryBytes(): number {
    return this.#unpacked.reduce((sum, { bytes }) => sum + bytes, this.#arena.liveBytes)
  }

  has(key: RecordKey): boolean {
    return this.#last?.key === key || this.#entries.has(key)
  }

  keys(): IterableIterator<RecordKey> {
    return this.#entries.keys()
  }

  /** The keys of a bucket, in no order. The result is a new array. */
  keysOf(bucket: number): RecordKey[] {
    return this.#entries.keysOf(bucket)
  }

  /** A number for a key that is here, which takes less memory. After the record was deleted, a new one can get it. */
  row(key: RecordKey): number {
    return this.#entries.row(key)
  }

  /** The key with this number, if it is here. */
  keyAt(row: number): RecordKey | undefined {
    return this.#entries.keyAt(row)
  }

  /** The record, to read or change it. Unpacks it if necessary. */
  get(key: RecordKey): ReplicaRecord | undefined {
    const last = this.#last
    if (last !== undefined && last.key === key) {
      last.used = true
      return last
    }
    const entry = this.#entries.get(key)
    if (entry === undefined) return undefined
    if (typeof entry !== 'number') {
      entry.used = true
      this.#last = entry
      return entry
    }
    const record = this.#unpack(key, entry)
    this.#arena.delete(entry)
    this.#list(key, record)
    return record
  }

  /** The record, for reading only. A packed record stays packed. */
  peek(key: RecordKey): ReplicaRecord | undefined {
    const entry = this.#entries.get(key)
    return typeof entry === 'number' ? this.#unpack(key, entry) : entry
  }

  /** A view of a record. A packed record stays packed. Valid only until the record changes. */
  recordView(key: RecordKey): RecordView | undefined {
    if (this.#last?.key === key) return this.#last
    const entry = this.#entries.get(key)
    return typeof entry === 'number' ? this.#viewOf(key, entry) : entry
  }

  /** The record as it is sent. Write it into a message at once, because large values and packed records are not copied. */
  outgoing(key: RecordKey, nowMs: number): PackedRecord | undefined {
    const entry = this.#entries.get(key)
    if (entry === undefined) return undefined
    if (typeof entry !== 'number') {
      return new LooseRecord(entry, ageMs(nowMs, entry.usedAtMs), entry.hash)
    }
    const memory = this.#arena.memory(entry)
    const start = this.#arena.start(entry)
    const age = ageMs(nowMs, memory.readDoubleLE(start + 8))
    const { source, start: from, end } = this.#packed(key, entry)
    return new PackedRecord(source, age, hashAt(memory, start), from, end)
  }

  /** About how much memory the content of a record takes. A packed record stays packed, and a passivated one on its disk. */
  bytesOf(key: RecordKey): number | undefined {
    const entry = this.#entries.get(key)
    return typeof entry === 'number' ? this.#arena.length(entry) - HEADER_BYTES : entry?.bytes
  }

  hash(key: RecordKey): Hash64 | undefined {
    const entry = this.#entries.get(key)
    if (typeof entry !== 'number') return entry?.hash
    return hashAt(this.#arena.memory(entry), this.#arena.start(entry))
  }

  /** Adds a record as an object, or replaces the packed one. */
  set(key: RecordKey, record: ReplicaRecord): void {
    const isFull = this.#packsNew || this.#shared.unpacked >= this.#unpackedMax
    if (isFull && this.#newest.length < STEPS_MAX) this.#newest.push(record)
    this.#list(key, record)
  }

  #list(key: RecordKey, record: ReplicaRecord): void {
    record.used = true
    record.place = this.#unpacked.length
    this.#entries.set(key, record)
    this.#unpacked.push(record)
    this.#shared.unpacked++
    this.#last = record
    this.resized(record)
  }

  /** Call after a record from `get` has changed. */
  resized(record: ReplicaRecord): void {
    if (this.#unpacked[record.place] !== record) return
    const bytes = OBJECT_BYTES + record.attributes.cells.length * ATTRIBUTE_BYTES + record.bytes
    this.#shared.objectBytes += bytes - record.countedBytes
    record.countedBytes = bytes
    // A record that is written all the time is left alone.
    record.compactsIn = 2
    this.#toVisit = 3 * this.#unpacked.length
  }

  /** Call in each tick. Compacts the records that were written a while ago, so that they use the memory that is counted. */
  compact(): void {
    const unpacked = this.#unpacked
    let compacted = 0
    for (
      let step = Math.min(VISITS_MAX, unpacked.length);
      step > 0 && this.#toVisit > 0 && compacted < COMPACTED_MAX;
      step--
    ) {
      this.#toVisit--
      this.#visited = (this.#visited + 1) % unpacked.length
      const record = unpacked[this.#visited]!
      if (record.compactsIn === 0 || --record.compactsIn > 0) continue
      record.attributes.compact()
      compacted++
    }
    this.isCompacting = compacted >= COMPACTED_MAX
  }

  /** Adds a new record in packed form, as it arrived. `hash` is the one of its summary. */
  setPacked(key: RecordKey, record: PackedRecord, hash: Hash64, usedAtMs: number): RecordView {
    const slot = this.#arena.allocate(HEADER_BYTES + record.length)
    const memory = this.#arena.memory(slot)
    const start = this.#arena.start(slot)
    writeHeader(memory, start, hash, { usedAtMs, announcedAtMs: usedAtMs, dueSlot: 0, usedHereAtMs: -Infinity })
    copyBytes(memory, start + HEADER_BYTES, record.source, record.start, record.end)
    this.#entries.set(key, slot)
    return new ArrivedView(record, memory, start)
  }

  delete(key: RecordKey): void {
    const entry = this.#entries.get(key)
    if (entry === undefined) return
    this.#entries.delete(key)
    if (typeof entry === 'number') this.#arena.delete(entry)
    else this.#unlist(entry)
  }

  /** Packs records if there are too many objects. Call it only when no code uses a record from `get`. */
  pack(): void {
    const unpacked = this.#unpacked
    if (this.#newest.length > 0) this.#packNewest()
    // At most one round: a record used since the last call is packed only if it is still unused in the next round.
    const steps = Math.min(STEPS_MAX, unpacked.length)
    for (let step = 0; step < steps && this.#shared.unpacked > this.#unpackedMax; step++) {
      if (this.#hand >= unpacked.length) this.#hand = 0
      const record = unpacked[this.#hand]!
      if (record.used) {
        record.used = false
        this.#hand++
        continue
      }
      this.#pack(record)
    }
  }

  /** Packs one record to free memory, as {@link pack} does. Returns false if all are packed. */
  packOne(): boolean {
    const [record] = this.#unpacked
    if (record !== undefined) this.#pack(record)
    return record !== undefined
  }

  /**
   * New records go first, or a flood of them would evict those in use. The garbage collector then also need not
   * copy them. While a million keys are set, its pauses would otherwise be 15 to 35 ms, several times a second.
   */
  #packNewest(): void {
    for (let record = this.#newest.pop(); record !== undefined; record = this.#newest.pop())
      if (this.#unpacked[record.place] === record) this.#pack(record)
  }

  #pack(record: ReplicaRecord): void {
    this.#entries.pack(record, this.#put(record))
    this.#unlist(record)
  }

  /**
   * Passivates a record: only its times and its hash stay in memory. From now on `read` must find it. Returns how many bytes that
   * freed: 0 if it was passivated already.
   */
  passivate(key: RecordKey): number {
    const entry = this.#entries.get(key)
    if (entry === undefined) return 0
    if (typeof entry !== 'number') {
      const slot = this.#arena.allocate(HEADER_BYTES)
      writeHeader(this.#arena.memory(slot), this.#arena.start(slot), entry.hash, entry)
      this.#entries.pack(entry, slot)
      this.#unlist(entry)
      return entry.bytes
    }
    const bytes = this.#arena.length(entry) - HEADER_BYTES
    if (bytes > 0) {
      this.#entries.set(key, this.#arena.put(this.#arena.get(entry).subarray(0, HEADER_BYTES)))
      this.#arena.delete(entry)
    }
    return bytes
  }

  /** Whether a record is passivated, and was not accessed since. */
  isPassivated(key: RecordKey): boolean {
    const entry = this.#entries.get(key)
    return typeof entry === 'number' && this.#isSlotPassivated(entry)
  }

  /** How many rows there are, including the free ones; see `row`. */
  get rows(): number {
    return this.#entries.rows
  }

  /**
   * When the record in a row was last used, by the monotonic clock of this process. Undefined if the row is free, or if the record
   * is passivated and `isInMemory` asks for the others only. This is much faster than by the key.
   */
  usedAtMs(row: number, isInMemory: boolean): number | undefined {
    const entry = this.#entries.at(row)
    if (typeof entry !== 'number') return entry?.usedAtMs
    if (isInMemory && this.#isSlotPassivated(entry)) return undefined
    return this.#arena.memory(entry).readDoubleLE(this.#arena.start(entry) + 8)
  }

  clear(): void {
    for (const key of [...this.keys()]) this.delete(key)
  }

  #isSlotPassivated(slot: number): boolean {
    return this.#arena.length(slot) === HEADER_BYTES
  }

  #packed(key: RecordKey, slot: number): PackedRecord {
    if (this.#isSlotPassivated(slot)) return this.read(key)
    const start = this.#arena.start(slot)
    return new PackedRecord(
      this.#arena.memory(slot),
      0,
      undefined,
      start + HEADER_BYTES,
      start + this.#arena.length(slot),
    )
  }

  #unlist(record: ReplicaRecord): void {
    if (record === this.#last) this.#last = undefined
    const { place } = record
    const last = this.#unpacked.pop()!
    this.#shared.unpacked--
    this.#shared.objectBytes -= record.countedBytes
    if (place === this.#unpacked.length) return
    this.#unpacked[place] = last
    last.place = place
  }

  #put(record: ReplicaRecord): number {
    const packer = new RecordPacker(record)
    const slot = this.#arena.allocate(HEADER_BYTES + packer.length)
    const memory = this.#arena.memory(slot)
    const start = this.#arena.start(slot)
    writeHeader(memory, start, record.hash, record)
    packer.write(memory, start + HEADER_BYTES)
    return slot
  }

  #viewOf(key: RecordKey, slot: number): RecordView {
    const start = this.#arena.start(slot)
    const memory = this.#arena.memory(slot)
    if (this.#isSlotPassivated(slot)) return new PassivatedView(memory, start, () => this.read(key))
    return new PackedView(memory, start, start + this.#arena.length(slot))
  }

  #unpack(key: RecordKey, slot: number): ReplicaRecord {
    const block = this.#arena.get(slot)
    const packed = this.#packed(key, slot)
    const usedAtMs = block.readDoubleLE(8)
    const record = new ReplicaRecord(key, bucketOf(key), usedAtMs)
    record.join(packed.snapshot(), usedAtMs)
    record.announcedAtMs = block.readDoubleLE(16)
    record.dueSlot = block.readUInt32LE(24)
    record.usedHereAtMs = block.readDoubleLE(28)
    return record
  }
}

type Times = Pick<ReplicaRecord, 'usedAtMs' | 'announcedAtMs' | 'dueSlot' | 'usedHereAtMs'>

function writeHeader(
  memory: Buffer,
  start: number,
  hash: Hash64,
  { usedAtMs, announcedAtMs, dueSlot, usedHereAtMs }: Times,
): void {
  memory.writeUInt32LE(hash.high, start)
  memory.writeUInt32LE(hash.low, start + 4)
  memory.writeDoubleLE(usedAtMs, start + 8)
  memory.writeDoubleLE(announcedAtMs, start + 16)
  memory.writeUInt32LE(dueSlot, start + 24)
  memory.writeDoubleLE(usedHereAtMs, start + 28)
}

function hashAt(memory: Buffer, start: number): Hash64 {
  return { high: memory.readUInt32LE(start), low: memory.readUInt32LE(start + 4) }
}

function ageMs(nowMs: number, usedAtMs: number): number {
  return Math.max(0, Math.floor(nowMs - usedAtMs))
}

class PackedView implements RecordView {
  readonly #memory: Buffer
  readonly #start: number
  readonly #end: number

  constructor(memory: Buffer, start: number, end: number) {
    this.#memory = memory
    this.#start = start
    this.#end = end
  }

  get usedAtMs(): number {
    return this.#memory.readDoubleLE(this.#start + 8)
  }

  get dueSlot(): number {
    return this.#memory.readUInt32LE(this.#start + 24)
  }

  set dueSlot(slot: number) {
    this.#memory.writeUInt32LE(slot, this.#start + 24)
  }

  lend(name: string): Uint8Array | undefined {
    return this.value(name)
  }

  number(name: string): number {
    const bytes = this.value(name)
    return bytes === undefined ? 0 : decodeNumber(bytes)
  }

  value(name: string): Uint8Array | undefined {
    return packedValue(this.#memory, this.#start + HEADER_BYTES, this.#end, name)
  }
}

/** A view of a passivated record. Only its values must be read from the disk. */
class PassivatedView extends PackedView {
  readonly #read: () => PackedRecord

  constructor(memory: Buffer, start: number, read: () => PackedRecord) {
    super(memory, start, start)
    this.#read = read
  }

  override value(name: string): Uint8Array | undefined {
    const { source, start, end } = this.#read()
    return packedValue(source, start, end, name)
  }
}

/** A view of a packed record that has just arrived. The places of its values are known already. */
class ArrivedView extends PackedView {
  readonly #record: PackedRecord

  constructor(record: PackedRecord, memory: Buffer, start: number) {
    super(memory, start, start + HEADER_BYTES + record.length)
    this.#record = record
  }

  override value(name: string): Uint8Array | undefined {
    return this.#record.value(name)
  }

  override number(name: string): number {
    return this.#record.number(name)
  }
}
