import { hashOf, sameHash, xor } from '../../base/collections/hash64.js'
import type { LocalCopy } from '../copy/local-copy.js'
import type { Merger } from '../copy/merger.js'
import type { Expiry } from '../invalidation/expiry.js'
import { debug } from '../model/debug.js'
import type { RecordKey } from '../model/record-key.js'
import { type Digest, SeenSet } from '../model/seen-set.js'
import { LoadedBlocks, RecordBlock } from '../records/record-block.js'
import type { TableImage } from '../records/table-image.js'
import { checkImage, LAYOUT, type Obstacle } from './image-format.js'
import { ImageReader } from './image-reader.js'
import { ImageWriter } from './image-writer.js'

/** How many records are compared with the indexes. Each new member takes another sample. */
const SAMPLE = 32
const BYTE_ORDER = new Uint8Array(Uint16Array.of(1).buffer)[0]
const ORIGIN = /^[0-9a-f]{32}$/

/** The tables above a replica, which otherwise learn of each record from a change. */
export interface DerivedTables {
  /** The version of the library. */
  readonly release: string
  /** The limit for `RecordMemory.bytes`. */
  readonly bytesMax: number
  /** The option `sender.queueBytes`. */
  readonly queueBytes: number
  obstacle(role: 'donor' | 'receiver'): Obstacle | undefined
  image(image: TableImage): void
}

/** Saves a whole copy as an image, or loads one into an empty copy. */
export class CopyImage {
  /** Set them before the first message. Without them, the copy neither sends nor takes images. */
  tables: DerivedTables | undefined
  readonly #copy: LocalCopy
  readonly #merger: Merger
  readonly #expiry: Expiry

  constructor(copy: LocalCopy, merger: Merger, expiry: Expiry) {
    this.#copy = copy
    this.#merger = merger
    this.#expiry = expiry
  }

  /** Images pass only between members for which this is equal. The options decide when a record is due. */
  get layout(): string {
    const { granularityMinMs, granularityMaxMs, touchFlushMs, expirySlackMs } = this.#copy.options
    return [
      this.tables?.release,
      LAYOUT,
      BYTE_ORDER,
      granularityMinMs,
      granularityMaxMs,
      touchFlushMs + expirySlackMs,
    ].join()
  }

  obstacle(role: 'donor' | 'receiver'): Obstacle | undefined {
    if (this.tables === undefined) return 'partitions'
    return this.#copy.mayPassivate ? 'passivation' : this.tables.obstacle(role)
  }

  get queueBytes(): number {
    return this.tables?.queueBytes ?? 0
  }

  /** Whether records may use this much memory. */
  fits(bytes: number): boolean {
    return bytes <= (this.tables?.bytesMax ?? 0)
  }

  /** The image is only valid if all records are packed. Without `memory`, it shows how much of that is needed. */
  save(memory?: ArrayBuffer): ImageWriter {
    const image = new ImageWriter(memory)
    this.#pass(image)
    return image
  }

  /**
   * Returns false if the image is damaged. All tables are then empty again.
   *
   * @param bytes - the memory that the records use on the donor
   * @param shiftMs - how far the idle clock here is ahead of the donor's
   */
  load(image: ImageReader, bytes: number, shiftMs: number): boolean {
    const copy = this.#copy
    const empty = new ImageReader()
    for (const frame of this.save().frames()) empty.add(...frame)
    try {
      this.#pass(image)
      checkImage(copy.limits.records.bytes === bytes)
      this.#adoptBlocks(shiftMs)
      image.verify(this.#sample())
    } catch (error) {
      debug('%s discards an image: %O', copy.env.name, error)
      this.#pass(empty)
      return false
    }
    image.accept()
    copy.alteredAll()
    return true
  }

  /** Merges the records of an incomplete image one by one. `digest` is the donor's, so that they leave room in the seen-set. */
  salvage({ arenas: [arena] }: ImageReader, shiftMs: number, digest: Digest): void {
    const { idleClock, records, env } = this.#copy
    this.#copy.donorSeen = SeenSet.from(digest)
    try {
      for (let slot = 0; arena !== undefined && slot < arena.slots; slot++) {
        if (!arena.has(slot)) continue
        this.#merger.mergePacked(new RecordBlock(arena, slot).outgoing(idleClock.now() - shiftMs))
        records.pack()
      }
    } catch (error) {
      debug('%s discards the rest of an image: %O', env.name, error)
    }
    this.#copy.donorSeen = undefined
  }

  #pass(image: TableImage): void {
    const { tombstones } = this.#copy
    this.#copy.image(image)
    const entries = [...tombstones.entries()]
    const keys = image.texts(entries.map(([key]) => key))
    const origins = image.texts(entries.map(([, { origin }]) => origin))
    const seqs = image.numbers(entries.map(([, { seq }]) => seq))
    image.check(() =>
      keys.every((key, at) => !this.#copy.records.has(key) && ORIGIN.test(origins[at]!) && seqs[at]! >= 1),
    )
    image.whenAccepted(() => {
      for (const [at, key] of keys.entries())
        this.#merger.takeTombstone(key, { origin: origins[at]!, seq: seqs[at]! }, true)
    })
    this.tables?.image(image)
  }

  /** If the image is discarded later, its entries stay in the timer wheel, which skips outdated ones. */
  #adoptBlocks(shiftMs: number): void {
    const { records, limits, idleClock, expired, buckets } = this.#copy
    const blocks = new LoadedBlocks(limits.records.arena)
    const now = idleClock.now()
    for (let row = 0; row < records.index.end; row++) {
      const slot = records.slotAt(row)
      if (slot === undefined) continue
      checkImage(blocks.adopt(slot, shiftMs, now))
      this.#expiry.fileLoaded(row, blocks, shiftMs, now)
    }
    let total = hashOf(blocks.hashes[0]!, blocks.hashes[1]!)
    for (const [key] of expired.entries()) total = xor(total, records.hash(key)!)
    checkImage(sameHash(total, buckets.total))
  }

  #sample(): RecordKey[] {
    const { records, env } = this.#copy
    const step = Math.max(1, Math.floor(records.size / SAMPLE))
    const keys: (RecordKey | undefined)[] = []
    for (let row = env.random.uint32() % step; row < records.index.end; row += step) keys.push(records.index.key(row))
    return keys.filter(key => key !== undefined)
  }
}
