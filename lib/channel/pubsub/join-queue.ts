import { Warnings } from '../../base/warnings.js'
import { OVERHEAD_BYTES } from './backlog.js'
import { BACKLOG_BYTES, type BufferLimit, type LimitedBuffer } from './buffer-limit.js'
import { checkedBytesOf, type Outlet } from './outlet.js'

interface QueuedMessage {
  readonly subject: string
  readonly value: Uint8Array
  readonly bytes: number
}

/** Keeps what is published while the process is still joining. Like a backlog, it drops its oldest messages when it is full. */
export class JoinQueue implements Outlet, LimitedBuffer {
  readonly hasEnded = false
  bytes = 0
  readonly #name: string
  readonly #limit: BufferLimit
  readonly #join: () => Promise<unknown>
  readonly #messages = new Map<number, QueuedMessage>()
  readonly #warnings = new Warnings()
  #dropped = 0

  /** `join` resolves after {@link moveTo}. It reports a failure itself, and the next call then tries again. */
  constructor(name: string, limit: BufferLimit, join: () => Promise<unknown>) {
    this.#name = name
    this.#limit = limit
    this.#join = join
    limit.buffers.add(this)
  }

  get bufferedBytes(): number {
    return this.bytes
  }

  publish(subject: string, value: Uint8Array): void {
    const bytes = checkedBytesOf(subject, value) + OVERHEAD_BYTES
    // A copy, because a view would keep the encoder's whole buffer alive.
    this.#messages.set(this.#dropped + this.#messages.size, { subject, value: new Uint8Array(value), bytes })
    this.#resize(bytes)
    this.shed(() => this.bytes > BACKLOG_BYTES, false)
    this.#limit.enforce()
    void this.#join()
  }

  whenRoom(): Promise<void> | undefined {
    return this.bytes < this.#limit.unconfirmedBytesMax ? undefined : this.#join().then(() => {})
  }

  shed(isNeeded: () => boolean, isSafe: boolean): void {
    while (!isSafe && this.#messages.size > 0 && isNeeded()) {
      this.#resize(-this.#messages.get(this.#dropped)!.bytes)
      this.#messages.delete(this.#dropped++)
      this.#warn('too many were published before this process had joined. Await whenRoom() before each publish')
    }
  }

  moveTo(stream: Pick<Outlet, 'publish'> & { skip(): void }): void {
    this.#resize(-this.bytes)
    this.#limit.buffers.delete(this)
    if (this.#dropped > 0) stream.skip()
    for (const { subject, value } of this.#messages.values()) {
      try {
        stream.publish(subject, value)
      } catch {
        this.#warn('one was larger than receiver.maxMessageBytes')
      }
    }
    this.#messages.clear()
  }

  #resize(bytes: number): void {
    this.bytes += bytes
    this.#limit.keptBytes += bytes
  }

  #warn(reason: string): void {
    this.#warnings.emit(
      'TRIBELINE_MESSAGE_DROPPED',
      `Messages of the pub/sub ${this.#name} were dropped, because ${reason}`,
    )
  }
}
