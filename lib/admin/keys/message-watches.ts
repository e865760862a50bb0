import { Buffer } from 'node:buffer'
import { globOf } from '../../base/glob.js'
import type { Clock, Timer } from '../../base/runtime/runtime.js'
import { pollUntil } from '../../base/runtime/time-limit.js'
import type { Stream, StreamListener } from '../../channel/pubsub/stream.js'
import { decoded } from '../../state/named-keys.js'
import { KEYS_MAX, type KeyQuestions } from './key-requests.js'
import { bytesOf, sentValueOf, VALUE_BYTES_MAX } from './sent-value.js'

const WATCHES_MAX = 16
/** A request waits this long for a message. */
const WAIT_MS = 1_000
/** A watch ends if nobody has asked for its messages for this long. */
const UNUSED_MS = 10_000
/** A watch drops messages while it has so many bytes. It keeps a single larger one. */
const BUFFER_BYTES = 2 * VALUE_BYTES_MAX
/** About what a message takes besides its subject and value. */
const MESSAGE_BYTES = 100

type Question = KeyQuestions['watchMessages']

/** The messages that one command has not fetched yet. */
class Watch implements StreamListener {
  expiry: Timer | undefined
  readonly #matches: (subject: string) => boolean
  readonly #messages: { readonly subject: string; readonly from: string; readonly value: Uint8Array }[] = []
  #bytes = 0
  #hasGap: boolean

  constructor(subject: string, hasGap: boolean) {
    this.#matches = globOf(subject)
    this.#hasGap = hasGap
  }

  get hasNews(): boolean {
    return this.#hasGap || this.#messages.length > 0
  }

  message(subject: string, value: Uint8Array, from: { readonly name: string }): void {
    if (!this.#matches(subject)) return
    if (this.#bytes >= BUFFER_BYTES) return this.gap()
    this.#messages.push({ subject, from: from.name, value: new Uint8Array(value) })
    this.#bytes += MESSAGE_BYTES + subject.length + value.length
  }

  gap(): void {
    this.#hasGap = true
  }

  /** As many as fit into a response. */
  take(): Omit<Question['answer'], 'id'> {
    const messages: Question['answer']['messages'][number][] = []
    let room = VALUE_BYTES_MAX
    for (const { subject, from, value: bytes } of this.#messages.slice(0, KEYS_MAX)) {
      const message = { subject: subject.slice(0, 1_024), from, value: sentValueOf(decoded(bytes)) }
      room -= MESSAGE_BYTES + Buffer.byteLength(message.subject) + bytesOf(message.value)
      if (room < 0 && messages.length > 0) break
      messages.push(message)
      this.#bytes -= MESSAGE_BYTES + subject.length + bytes.length
    }
    this.#messages.splice(0, messages.length)
    const hasGap = this.#hasGap
    this.#hasGap = false
    return { messages, hasGap }
  }
}

/**
 * Collects pub/sub messages for commands. A command does not subscribe by itself, because publishers would wait for a slow terminal,
 * and all subscribers would get `gap` if it were killed.
 */
export class MessageWatches {
  readonly #clock: Clock
  readonly #streamOf: (name: string) => Stream | undefined
  readonly #watches = new Map<number, Watch>()
  #lastId = 0

  constructor(clock: Clock, streamOf: (name: string) => Stream | undefined) {
    this.#clock = clock
    this.#streamOf = streamOf
  }

  async next({ name, subject, id: given }: Question['ask']): Promise<Question['answer']> {
    const stream = this.#streamOf(name)
    if (stream === undefined) throw new Error(`It has closed ${name}`)
    const known = this.#watches.get(given ?? 0)
    if (known === undefined && this.#watches.size >= WATCHES_MAX)
      throw new Error(`${WATCHES_MAX} commands watch its messages already`)
    const id = known === undefined ? ++this.#lastId : (given as number)
    const watch = known ?? new Watch(subject, given !== undefined)
    this.#watches.set(id, watch)
    stream.listeners.add(watch)
    watch.expiry?.cancel()
    watch.expiry = this.#clock.setTimer(UNUSED_MS, () => {
      this.#watches.delete(id)
      stream.listeners.delete(watch)
    })
    if (known !== undefined) await pollUntil(this.#clock, () => watch.hasNews, WAIT_MS)
    return { id, ...watch.take() }
  }
}
