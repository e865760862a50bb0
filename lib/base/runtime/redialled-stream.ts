import type { Endpoint, Stream, StreamHandlers } from './runtime.js'

/** Above this, a stream is not dialled again. Before its first response a member writes much less. */
const REPLAY_BYTES_MAX = 65_536

/** One attempt to connect. `hasAlternative` is asked if it ends without a response. */
export type Dial = (handlers: StreamHandlers) => { readonly stream: Stream; hasAlternative(): boolean }

/**
 * A stream that is dialled again at once if the other end wants another key or no encryption. Otherwise a starting member would take
 * the refusal for the absence of its peers, and serve without their sessions.
 */
export class RedialledStream implements Stream {
  readonly #dial: Dial
  readonly #handlers: StreamHandlers
  #stream: Stream
  /** What was written so far. Undefined: this attempt is the last one. */
  #written: Uint8Array[] | undefined = []
  #bytes = 0
  #isOpened = false

  constructor(dial: Dial, attemptsMax: number, handlers: StreamHandlers) {
    this.#dial = dial
    this.#handlers = handlers
    this.#stream = this.#attempt(attemptsMax)
  }

  get remote(): Endpoint {
    return this.#stream.remote
  }

  get bufferedBytes(): number {
    return this.#stream.bufferedBytes
  }

  write(bytes: Uint8Array): boolean {
    this.#remember(bytes)
    return this.#stream.write(bytes)
  }

  writeAll(pieces: readonly Uint8Array[]): boolean {
    for (const piece of pieces) this.#remember(piece)
    return this.#stream.writeAll(pieces)
  }

  end(): void {
    this.#last().end()
  }

  destroy(): void {
    this.#last().destroy()
  }

  reset(): void {
    this.#last().reset()
  }

  pause(): void {
    this.#last().pause()
  }

  resume(): void {
    this.#stream.resume()
  }

  #attempt(attemptsLeft: number): Stream {
    const handlers = this.#handlers
    const { stream, hasAlternative } = this.#dial({
      borrows: handlers.borrows === true,
      opened: () => {
        if (!this.#isOpened) handlers.opened?.()
        this.#isOpened = true
      },
      data: bytes => {
        this.#written = undefined
        handlers.data(bytes)
      },
      drain: () => handlers.drain?.(),
      closed: end => {
        const isReached = end === 'untrusted' || end === 'reset' || end === 'end'
        if (this.#written === undefined || attemptsLeft === 1 || !isReached || !hasAlternative())
          return handlers.closed(end)
        this.#stream = this.#attempt(attemptsLeft - 1)
        for (const bytes of this.#written) this.#stream.write(bytes)
      },
    })
    return stream
  }

  #remember(bytes: Uint8Array): void {
    this.#bytes += bytes.length
    if (this.#bytes > REPLAY_BYTES_MAX) this.#written = undefined
    // The writer may use its memory again.
    this.#written?.push(new Uint8Array(bytes))
  }

  #last(): Stream {
    this.#written = undefined
    return this.#stream
  }
}
