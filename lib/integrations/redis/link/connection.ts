import type { Clock, Timer } from '../../../base/runtime/runtime.js'
import { TimeLimit } from '../../../base/runtime/time-limit.js'
import { Latch } from '../../database/latch.js'
import { DatabaseRefusedError, DatabaseUnavailableError } from '../../database/session-database.js'
import type { ClientSocket, CommandPart, Endpoint } from '../clients/redis-client.js'
import { ignoreRefusal, needsReconnect, redisErrorOf } from './redis-errors.js'

/** Without any response for so long, a socket is silent. Its server may be slow or gone. */
export const RESPONSE_MS = 1_000
/** Shows that a server responds. */
export const PING: readonly string[] = ['PING']
const PROBE_MS = 1_000
/** How much longer a socket may be silent before another one is opened. The first of them that responds is kept. */
const SILENT_MS = 1_500
const RETRY_STEP_MS = 50
const RETRY_MAX_MS = 1_000
/** An attempt that takes longer gets another one beside it. It goes on, because the cause may be a slow name server. */
const ATTEMPT_MS = 2_000
const ATTEMPTS_MAX = 4

/** What a connection needs besides its endpoint. */
export interface ConnectionDeps {
  readonly clock: Clock
  /** How long a command waits for its response, and for a socket that is opening or silent. */
  readonly timeoutMs: number
  /** The command that shows whether the server is usable. It is sent first, and then every second. */
  readonly probe: readonly string[]
  /** Runs on each new socket before the probe. */
  prepare?(socket: ClientSocket): Promise<unknown>
  /** The server responds, for the first time or again. */
  up?(connection: Connection): void
  /** The server does not respond any more, or an attempt to connect has failed. */
  down?(connection: Connection, error: Error): void
}

/** A connection to one server. It notices if its socket fails or is silent, and opens another one. */
export class Connection {
  readonly endpoint: Endpoint
  readonly #deps: ConnectionDeps
  /** One for each socket that is open or opening, the oldest first. */
  #attempts: AbortController[] = []
  #socket: ClientSocket | undefined
  /** The attempt that has opened `#socket`. */
  #current: AbortController | undefined
  /** What commands fail with. A refused login is a refusal, which no command waits out. */
  #error: Error | undefined = new DatabaseUnavailableError('there is no connection yet')
  #refusal: string | undefined
  readonly #latch = new Latch()
  readonly #recovery = new Latch()
  #holdLimit: Timer | undefined
  /** For the next attempt or the next probe. */
  #timer: Timer | undefined
  #failures = 0
  #pending = 0
  #responses = 0
  #respondedAtMs = 0
  #isClosed = false

  constructor(endpoint: Endpoint, deps: ConnectionDeps) {
    this.endpoint = endpoint
    this.#deps = deps
    this.#hold(deps.timeoutMs)
    void this.#attempt()
  }

  /** Only while commands wait for a socket. Resolves when one responds, the attempts have failed, or the time is up. */
  get waiting(): Promise<void> | undefined {
    return this.#latch.released
  }

  /** As {@link waiting}, but it also outlasts failed attempts, so that a short restart of the server fails no request. */
  get recovery(): Promise<void> | undefined {
    return this.#recovery.released
  }

  /** Why commands fail at once. Undefined: they are sent, or wait. */
  get problem(): string | undefined {
    return this.waiting === undefined ? this.#error?.message : undefined
  }

  /** Why the server has refused the last probe. */
  get refusal(): string | undefined {
    return this.#refusal
  }

  get isOpen(): boolean {
    return this.#error === undefined
  }

  /** Changes with each reconnect. */
  get socket(): Pick<ClientSocket, 'host'> | undefined {
    return this.#socket
  }

  /** `moreMs`: how long the command itself may take. Rejects with a DatabaseUnavailableError or a DatabaseRefusedError. */
  send(command: readonly CommandPart[], moreMs = 0): Promise<unknown> {
    if (this.waiting !== undefined) return this.waiting.then(() => this.send(command, moreMs))
    const { clock, timeoutMs } = this.#deps
    const socket = this.#socket
    if (socket === undefined || !this.isOpen) return Promise.reject(this.#error)
    return new Promise((resolve, reject) => {
      const responses = this.#responses
      let isOver = false
      let watch: Timer | undefined
      const end = (): void => {
        if (!isOver) this.#pending--
        isOver = true
        timer.cancel()
        watch?.cancel()
      }
      let timer = new TimeLimit(clock, RESPONSE_MS + moreMs, () => {
        end()
        const error = new DatabaseUnavailableError('it does not answer')
        const isSilentSince = (count: number): boolean => count === this.#responses && socket === this.#socket
        if (isSilentSince(responses)) this.#silent(error)
        else if (this.#pending === 0) {
          // The socket may have gone silent right after an earlier command's response. A probe would show that 2 s later.
          const count = this.#responses
          const leftMs = Math.max(1, this.#respondedAtMs + RESPONSE_MS + moreMs - clock.monotonic())
          watch = new TimeLimit(clock, leftMs, () => {
            if (isSilentSince(count)) this.#silent(error)
          })
        }
        timer = new TimeLimit(clock, timeoutMs - RESPONSE_MS, () => reject(error))
      })
      this.#pending++
      socket.send(command).then(
        response => {
          end()
          this.#responded(socket)
          resolve(response)
        },
        cause => {
          end()
          const error = redisErrorOf(cause)
          if (needsReconnect(error) && socket === this.#socket) this.#reconnect(error)
          else this.#responded(socket)
          reject(error)
        },
      )
    })
  }

  close(): void {
    this.#isClosed = true
    this.#error = new DatabaseUnavailableError('the connection was closed')
    this.#socket = undefined
    this.#timer?.cancel()
    this.#keep(() => false)
    this.#release()
  }

  async #attempt(): Promise<void> {
    const attempt = new AbortController()
    this.#attempts.push(attempt)
    // A slow server responds on the oldest socket first.
    this.#keep(
      (_, index) => index >= this.#attempts.length - ATTEMPTS_MAX || (index === 0 && this.waiting !== undefined),
    )
    this.#after(ATTEMPT_MS, () => {
      void this.#attempt()
      this.#down(new DatabaseUnavailableError('it does not answer'))
    })
    const lost = (cause: unknown): void => {
      if (!attempt.signal.aborted) this.#reconnect(redisErrorOf(cause), attempt)
    }
    try {
      const socket = await this.endpoint.open(attempt.signal, lost)
      await this.#deps.prepare?.(socket)
      await socket.send(this.#deps.probe).catch(cause => ignoreRefusal(redisErrorOf(cause)))
      if (attempt.signal.aborted) return
      this.#current = attempt
      this.#socket = socket
      this.#responded(socket)
    } catch (cause) {
      lost(cause)
    }
  }

  #responded(socket: ClientSocket): void {
    if (socket !== this.#socket) return
    this.#responses++
    this.#respondedAtMs = this.#deps.clock.monotonic()
    if (this.isOpen) return
    this.#error = undefined
    this.#keep(other => other === this.#current)
    this.#release()
    this.#probeLater()
    this.#deps.up?.(this)
  }

  #probeLater(): void {
    this.#after(PROBE_MS, () => {
      this.#failures = 0
      this.#probeLater()
      // A pending command has a time limit of its own. If it is a `WAIT`, the probe would be late without a fault.
      if (this.#pending > 0) return
      const note = (result: unknown): void => {
        this.#refusal = result instanceof DatabaseRefusedError ? result.message : undefined
      }
      this.send(this.#deps.probe).then(note, note)
    })
  }

  /** If the server's host is gone, nothing ever ends the socket. */
  #silent(error: Error): void {
    if (!this.isOpen) return
    this.#hold(this.#deps.timeoutMs - RESPONSE_MS)
    this.#after(SILENT_MS, () => void this.#attempt())
    this.#down(error)
  }

  #reconnect(error: Error, failed = this.#current): void {
    this.#keep(other => other !== failed)
    // Commands wait for one attempt, so a socket that was only closed fails no request.
    if (this.isOpen) this.#hold(this.#deps.timeoutMs)
    else if (failed !== this.#current && this.#attempts.length === 0) {
      if (error instanceof DatabaseRefusedError) this.#release()
      else this.#latch.release()
    }
    this.#after(Math.min(RETRY_STEP_MS * this.#failures++, RETRY_MAX_MS), () => void this.#attempt())
    this.#down(error)
  }

  #down(error: Error): void {
    if (this.#isClosed) return
    this.#error = error
    this.#refusal = undefined
    this.#deps.down?.(this, error)
  }

  /** Closes the other sockets. */
  #keep(isKept: (attempt: AbortController, index: number) => boolean): void {
    const all = this.#attempts
    this.#attempts = all.filter(isKept)
    if (!this.#attempts.some(attempt => attempt === this.#current)) this.#socket = undefined
    for (const attempt of all) if (!this.#attempts.includes(attempt)) attempt.abort()
  }

  #hold(timeoutMs: number): void {
    this.#latch.hold()
    this.#recovery.hold()
    this.#holdLimit = new TimeLimit(this.#deps.clock, timeoutMs, () => {
      const hasFailed = this.waiting === undefined
      this.#release()
      if (!hasFailed) this.#down(new DatabaseUnavailableError('it does not answer'))
    })
  }

  #release(): void {
    this.#holdLimit?.cancel()
    this.#latch.release()
    this.#recovery.release()
  }

  #after(delayMs: number, run: () => void): void {
    this.#timer?.cancel()
    if (!this.#isClosed) this.#timer = this.#deps.clock.setTimer(delayMs, run)
  }
}
