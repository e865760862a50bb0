import { Buffer } from 'node:buffer'
import { PREFIX_BYTES } from '../../channel/wire/frame.js'
import type { LocalCopy } from '../copy/local-copy.js'
import { encodeFields, knownFields } from '../messages/entry-codec.js'
import type { Known, ReplicationMessage } from '../messages/messages.js'
import { copyBytes } from '../records/record-arena.js'
import type { CopyImage } from './copy-image.js'
import { checksumWith, INDEX_BYTES_MAX, type Obstacle, Section } from './image-format.js'
import { type ImageFrame, type ImageWriter, valuesFrame } from './image-writer.js'

type Piece = Omit<Extract<ReplicationMessage, { kind: 'imagePiece' }>, 'kind' | 'id' | 'number'>

/** Limits for one response. It must fit into the send queue, and take only a short turn. */
const BATCH = { pieces: 12, bytes: 6_000_000, ofQueue: 0.75, frames: 10_000 }
/** Even the image of one record has about 10 KB. With smaller pieces, it would take more round trips than a copy by records. */
const PIECE_BYTES_MIN = 1_024
/** Large pieces cost less CPU. But on a slow link, they would show no progress for too long. So they follow only a fast response. */
const LARGE = { chunks: 10, bytesPerMs: 250 }
/** The work of one step before the snapshot: records that are packed, and new memory. */
const STEP = { records: 1_000, bytes: 8 * 2 ** 20 }
/** After so many steps, writes evidently unpack the records as fast as they are packed. */
const STEPS_MAX = 200
/** More tombstones and expired records cannot be listed in a short turn. */
const REMEMBERED_MAX = 100_000
/** Tables do not shrink. Without a limit, the free rows of one flood would pass through every later deployment. */
const FREE_ROWS_MAX = 65_536

/** The image that a donor sends to one member. Each request does one short step, so the donor keeps serving. */
export class OutgoingImage {
  readonly #copy: LocalCopy
  readonly #image: CopyImage
  readonly #known: () => Known
  #steps = 0
  /** For the copy of the indexes, and how many of its bytes were written once. */
  #memory = new ArrayBuffer(0)
  #mappedBytes = 0
  #frames: Iterator<ImageFrame> | undefined
  /** The pieces of the last response, which are kept until they have arrived, and their memory. */
  #batch: Piece[] = []
  #batchMemory = Buffer.alloc(0)
  #batchAtMs = -Infinity
  #offset = 0
  #checksum = 0
  #request = 0

  constructor(copy: LocalCopy, image: CopyImage, known: () => Known) {
    this.#copy = copy
    this.#image = image
    this.#known = known
  }

  /**
   * The pieces that follow the `received` bytes. An empty piece ends each response. A repeated request gets only that one, because
   * the others may still be on their way.
   */
  respond(request: number, received: number): Piece[] | Obstacle {
    const isNew = request > this.#request
    this.#request = Math.max(this.#request, request)
    const obstacle = this.#frames === undefined ? this.#prepare() : undefined
    if (obstacle !== undefined) return obstacle
    if (isNew && received === this.#offset) this.#nextBatch()
    const end = { offset: this.#offset, bytes: Buffer.alloc(0) }
    return [...this.#batch.filter(({ offset }) => isNew && offset >= received), end]
  }

  /** Takes the snapshot in this turn. Each piece is valid until the next one is asked for. Undefined: there is an obstacle. */
  whole(): Iterable<Uint8Array> | undefined {
    while (this.#frames === undefined) if (this.#prepare() !== undefined) return undefined
    return this.#pieces()
  }

  *#pieces(): Iterable<Uint8Array> {
    for (this.#nextBatch(); this.#batch.length > 0; this.#nextBatch()) for (const { bytes } of this.#batch) yield bytes
  }

  /** Takes one step towards the snapshot. */
  #prepare(): Obstacle | undefined {
    const { records, remembered, receivers, limits } = this.#copy
    const obstacle = this.#image.obstacle('donor')
    if (obstacle !== undefined) return obstacle
    if (records.size === 0) return 'empty'
    if (remembered > REMEMBERED_MAX) return 'size'
    if (records.index.end > 4 * records.size + FREE_ROWS_MAX) return 'sparse'
    if (++this.#steps > STEPS_MAX) return 'writes'
    if (this.#memory.byteLength === 0) {
      const { bytes } = this.#image.save()
      if (bytes > INDEX_BYTES_MAX) return 'size'
      if (!this.#image.fits(limits.records.bytes + receivers.size * bytes)) return 'memory'
      // The tables can grow until the snapshot.
      this.#memory = new ArrayBuffer(Math.ceil(1.1 * bytes))
      this.#mappedBytes = 0
    }
    // The first write to new memory takes ten times as long as the next one.
    new Uint8Array(this.#memory).fill(0, this.#mappedBytes, (this.#mappedBytes += STEP.bytes))
    if (!this.#packSome() || this.#mappedBytes < this.#memory.byteLength) return undefined
    const image = this.#image.save(this.#memory)
    if (image.bytes <= this.#memory.byteLength) this.#frames = this.#framesOf(this.#firstFrames(image), image)
    this.#memory = new ArrayBuffer(0)
    return undefined
  }

  /** Returns whether all records are packed. */
  #packSome(): boolean {
    const { records, limits } = this.#copy
    const leastBytes = limits.records.objectBytes - STEP.bytes
    for (let count = 0; count < STEP.records && limits.records.objectBytes > leastBytes; count++)
      if (!records.packOne()) return true
    return false
  }

  /** They must be from the same turn as the snapshot. */
  #firstFrames({ slots }: ImageWriter): ImageFrame[] {
    const { limits, idleClock, env } = this.#copy
    const known: ImageFrame = [Section.known, Buffer.from(encodeFields(...knownFields(this.#known())))]
    return [
      known,
      valuesFrame(Section.start, [
        limits.records.bytes,
        idleClock.now(),
        env.clusterTime(),
        slots,
        checksumWith(0, ...known),
      ]),
    ]
  }

  *#framesOf(first: readonly ImageFrame[], image: ImageWriter): Iterator<ImageFrame> {
    const { clock, env } = this.#copy
    yield* first
    yield* image.frames()
    // The clock comes last, because the blocks also have accesses from after the snapshot.
    const { wallMs, counter } = clock.access(env.clusterTime(), env.id)
    yield valuesFrame(Section.end, [wallMs, counter, this.#checksum])
  }

  #nextBatch(): void {
    const chunkBytes = Math.max(PIECE_BYTES_MIN, this.#copy.options.chunkBytes)
    const nowMs = this.#copy.now()
    const isFast = this.#offset - (this.#batch[0]?.offset ?? 0) > LARGE.bytesPerMs * (nowMs - this.#batchAtMs)
    const pieceBytes = isFast ? LARGE.chunks * chunkBytes : chunkBytes
    const batchBytes = Math.min(BATCH.bytes, BATCH.pieces * pieceBytes, BATCH.ofQueue * this.#image.queueBytes)
    this.#batchAtMs = nowMs
    let length = 0
    for (let count = 0; length < batchBytes && count < BATCH.frames; count++) {
      const frame: ImageFrame | undefined = this.#frames?.next().value
      if (frame === undefined) break
      this.#checksum = checksumWith(this.#checksum, ...frame)
      length = this.#write(frame, length)
    }
    this.#batch = []
    for (let at = 0; at < length; at += pieceBytes) {
      const bytes = this.#batchMemory.subarray(at, Math.min(length, at + pieceBytes))
      this.#batch.push({ offset: this.#offset + at, bytes })
    }
    this.#offset += length
  }

  /** Copies a frame, because an access could change its blocks while they wait in a socket. Returns where it ends. */
  #write([section, bytes]: ImageFrame, at: number): number {
    const end = at + PREFIX_BYTES + 1 + bytes.length
    if (end > this.#batchMemory.length) {
      const larger = Buffer.allocUnsafeSlow(end + Math.min(32 * end, BATCH.bytes))
      this.#batchMemory.copy(larger, 0, 0, at)
      this.#batchMemory = larger
    }
    const memory = this.#batchMemory
    copyBytes(memory, memory.writeUInt8(section, memory.writeUInt32BE(1 + bytes.length, at)), bytes, 0, bytes.length)
    return end
  }
}
