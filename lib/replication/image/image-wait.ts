import { Buffer } from 'node:buffer'
import type { MemberId } from '../../channel/membership/member.js'
import { LIVE_RANGES_MAX, type LocalCopy } from '../copy/local-copy.js'
import { decodeMessage, encodePieces } from '../messages/message-codec.js'
import { keyOf, type ReplicationMessage } from '../messages/messages.js'
import type { Dot } from '../model/stamp.js'
import type { CopyImage } from './copy-image.js'
import type { Obstacle } from './image-format.js'
import { IncomingImage } from './incoming-image.js'

/** A whole record marks two dots of one origin at most: its creation, and the last change. */
const RECORD_DOTS = 2
/** So many dots are sure to fit into the seen-set without the image, although each can take a range of its own. */
const FITTING_DOTS_MAX = LIVE_RANGES_MAX - RECORD_DOTS
/** Limits for the messages that wait. */
const HELD_MAX = { messages: 50_000, bytes: 32 * 2 ** 20 }
/** Each image begins anew, while the other way continues where it was interrupted. */
const INTERRUPTIONS_MAX = 4

type Replay = (message: ReplicationMessage, from: MemberId, encoded: readonly Uint8Array[], ageMs: number) => void

interface Held {
  readonly bytes: Buffer
  readonly from: MemberId
  readonly atMs: number
  /** Whether the seen-set is sure to have room for it. */
  readonly fits: boolean
}

/** Keeps the copy of a new member empty while an image can still come, because an image replaces all tables. */
export class ImageWait {
  readonly #copy: LocalCopy
  readonly #image: CopyImage
  readonly #replay: Replay
  readonly #held: Held[] = []
  #heldDots = 0
  #heldBytes = 0
  #interruptions = 0
  /** The largest image that was interrupted. Its records may be the last copies. */
  #incomplete: IncomingImage | undefined
  #obstacle: Obstacle | undefined

  constructor(copy: LocalCopy, image: CopyImage, replay: Replay) {
    this.#copy = copy
    this.#image = image
    this.#replay = replay
  }

  get layout(): string {
    return this.#image.layout
  }

  /** Whether the messages that were held so far will all be merged, even if the image never comes. */
  get hasRoom(): boolean {
    return this.#heldDots <= FITTING_DOTS_MAX
  }

  /** Why this member takes no image, if so. The wait ends as soon as there is a reason. */
  check(): Obstacle | undefined {
    if (this.#obstacle !== undefined) return this.#obstacle
    const { ready, isEmpty, seen } = this.#copy
    // A seen-set alone can prove that a record of the donor was removed.
    const isNew = !ready && isEmpty && seen.digest().length === 0 && seen.closedBeforeMs === 0
    const obstacle = this.#image.obstacle('receiver') ?? (isNew ? undefined : 'records')
    if (obstacle !== undefined) this.end(obstacle)
    return obstacle
  }

  /** Undefined if the wait has ended. */
  next(): IncomingImage | undefined {
    return this.check() === undefined ? new IncomingImage(this.#copy, this.#image) : undefined
  }

  /** Returns true if the message would change a record, and is kept until the wait ends. */
  hold(message: ReplicationMessage, from: MemberId, encoded: readonly Uint8Array[] | undefined): boolean {
    if (this.check() !== undefined || (keyOf(message) === undefined && message.kind !== 'touches')) return false
    const bytes = Buffer.concat(encoded ?? encodePieces(message))
    this.#heldDots += message.kind === 'record' ? RECORD_DOTS : 1
    this.#held.push({ bytes, from, atMs: this.#copy.idleClock.now(), fits: this.hasRoom })
    this.#heldBytes += bytes.length
    if (this.#held.length > HELD_MAX.messages || this.#heldBytes > HELD_MAX.bytes) this.end('writes')
    return true
  }

  /** For tests: whether a delta waits here, and is sure to be merged. */
  holds({ origin, seq }: Dot): boolean {
    return this.#held.some(({ bytes, fits }) => {
      if (!fits) return false
      const message = decodeMessage(bytes)
      return message.kind === 'delta' && message.delta.stamp.origin === origin && message.delta.stamp.seq === seq
    })
  }

  /** Passes a piece to its image. An earlier image is dropped when this one has more, or there is no memory for both. */
  take(image: IncomingImage, bytes: Uint8Array): ReturnType<IncomingImage['take']> {
    const outcome = this.check() ?? image.take(bytes)
    const earlier = this.#incomplete?.received ?? 0
    if (outcome === 'loaded' || image.received >= earlier || !this.#image.fits(image.received + earlier))
      this.#incomplete = undefined
    if (outcome !== 'more' && outcome !== 'loaded') this.end(outcome)
    return outcome
  }

  interrupted(image: IncomingImage): void {
    if (image.received === 0 || this.#obstacle !== undefined) return
    this.#incomplete ??= image
    if (++this.#interruptions === INTERRUPTIONS_MAX) this.end('interrupted')
  }

  /** Call it if no donor is left. */
  salvage(): void {
    if (this.#incomplete !== undefined) this.end('records')
  }

  /** Merges the records of an incomplete image, and the messages that have waited. The first reason stays. */
  end(obstacle: Obstacle): void {
    const { idleClock, records } = this.#copy
    this.#obstacle ??= obstacle
    this.#incomplete?.salvage()
    this.#incomplete = undefined
    for (const { bytes, from, atMs } of this.#held.splice(0)) {
      this.#replay(decodeMessage(bytes), from, [bytes], idleClock.now() - atMs)
      records.pack()
    }
  }
}
