import { Buffer } from 'node:buffer'
import { FrameDecoder } from '../../channel/wire/frame.js'
import type { LocalCopy } from '../copy/local-copy.js'
import { isAhead } from '../invalidation/origin-retirement.js'
import { decodeFields, readKnown } from '../messages/entry-codec.js'
import { MESSAGE_BYTES_MAX } from '../messages/fragments.js'
import type { Known } from '../messages/messages.js'
import { debug } from '../model/debug.js'
import type { HybridTime } from '../model/hybrid-clock.js'
import { isTime } from '../model/stamp.js'
import type { CopyImage } from './copy-image.js'
import { checkImage, checksumWith, INDEX_BYTES_MAX, type Obstacle, Section } from './image-format.js'
import { ImageReader } from './image-reader.js'

/** The image that a new member receives from one donor, or from a file. The copy does not change before the last piece. */
export class IncomingImage {
  /** In bytes. */
  received = 0
  /** What the donor knew at its snapshot. It is used before the image is complete, so it has a checksum of its own. */
  known: Known | undefined
  readonly #copy: LocalCopy
  readonly #image: CopyImage
  readonly #decoder = new FrameDecoder(MESSAGE_BYTES_MAX)
  readonly #reader = new ImageReader()
  /** Undefined for a file. */
  readonly #askedAtMs: number | undefined
  #checksum = 0
  #uncheckedKnown: Known | undefined
  /** See `CopyImage.load`. */
  #recordBytes = 0
  #shiftMs = 0
  /** The donor's clock, from the last frame. */
  #end: HybridTime | undefined

  constructor(copy: LocalCopy, image: CopyImage, source: 'donor' | 'file' = 'donor') {
    this.#copy = copy
    this.#image = image
    this.#askedAtMs = source === 'donor' ? copy.idleClock.now() : undefined
  }

  /** Takes the next piece. */
  take(bytes: Uint8Array): 'more' | 'loaded' | Obstacle {
    const copy = this.#copy
    try {
      this.#decode(bytes)
    } catch (error) {
      debug('%s discards an image: %O', copy.env.name, error)
      return 'damaged'
    }
    if (!this.#image.fits(this.#recordBytes)) return 'memory'
    if (this.known !== undefined && isAhead(copy, this.known.digest)) return 'clock'
    if (this.#end === undefined) return 'more'
    if (copy.isAhead(this.#end)) return 'clock'
    if (!this.#image.load(this.#reader, this.#recordBytes, this.#shiftMs)) return 'damaged'
    copy.clock.observe(this.#end)
    return 'loaded'
  }

  /** See `CopyImage.salvage`. */
  salvage(): void {
    if (this.known !== undefined) this.#image.salvage(this.#reader, this.#shiftMs, this.known.digest)
  }

  #decode(piece: Uint8Array): void {
    const decoder = this.#decoder
    this.received += piece.length
    // The indexes repeat some attributes, and the lists of removed records come on top.
    checkImage(this.received <= 2 * (this.#recordBytes + INDEX_BYTES_MAX))
    decoder.push(piece)
    while (decoder.advance()) {
      const { bytes, start, end } = decoder
      this.#frame(bytes[start]!, Buffer.from(bytes.buffer, bytes.byteOffset + start + 1, end - start - 1))
    }
    decoder.keep()
  }

  #frame(section: number, bytes: Buffer): void {
    if (section === Section.known) this.#uncheckedKnown = readKnown(decodeFields(bytes))
    else if (section === Section.start) this.#start(JSON.parse(bytes.toString()))
    else if (section === Section.end) {
      const [wallMs, counter, checksum] = JSON.parse(bytes.toString())
      checkImage(this.known !== undefined && checksum === this.#checksum)
      checkImage([wallMs, counter].every(Number.isSafeInteger) && isTime(wallMs, counter))
      this.#end = { wallMs, counter }
    } else this.#reader.add(section, bytes)
    this.#checksum = checksumWith(this.#checksum, section, bytes)
  }

  #start([recordBytes, idleClockMs, clusterMs, slots, checksum]: [number, number, number, number, number]): void {
    const { idleClock, env } = this.#copy
    checkImage([recordBytes, idleClockMs, clusterMs, slots].every(Number.isFinite) && checksum === this.#checksum)
    this.#reader.slots = slots
    this.known = this.#uncheckedKnown
    // The time on the way counts as idle, or each deployment would extend the sessions. Clocks can differ, so the request bounds it.
    // A file counts the whole time since by the clock as it is, like the records of a database.
    const leadMs = this.#askedAtMs === undefined ? 0 : (env.clockLeadMs?.() ?? 0)
    const lateMs = Math.max(0, env.clusterTime() - leadMs - clusterMs)
    this.#shiftMs = Math.max(this.#askedAtMs ?? -Infinity, idleClock.now() - lateMs) - idleClockMs
    this.#recordBytes = recordBytes
  }
}
