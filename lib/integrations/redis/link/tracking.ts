import type { Clock, Timer } from '../../../base/runtime/runtime.js'
import { warn } from '../../../base/warnings.js'
import { DatabaseRefusedError } from '../../database/session-database.js'
import { Connection, PING } from './connection.js'
import { ignoreRefusal, redisErrorOf } from './redis-errors.js'

const INVALIDATE = '__redis__:invalidate'
const RETRY_FIRST_MS = 500
const RETRY_MAX_MS = 30_000

/** What tracking needs. */
export interface TrackingDeps {
  readonly clock: Clock
  readonly timeoutMs: number
  /** Fails on a replica. */
  readonly probe: readonly string[]
  /** Another client has changed this key. Undefined: any key may have changed. */
  invalid(key: string | undefined): void
  /** From now on the server does not report changes. */
  untracked(): void
}

/** Lets the server report which of the sessions that this member has read were changed by others, over a second connection. */
export class Tracking {
  /** Changes whenever changes of others may have been missed. 0: the server does not report them. */
  epoch = 0
  /** Whether the server has ever refused tracking. */
  wasRefused = false
  readonly #deps: TrackingDeps
  #feed: Connection | undefined
  #retry: Timer | undefined
  #retryMs = RETRY_FIRST_MS
  #epochs = 0

  constructor(deps: TrackingDeps) {
    this.#deps = deps
  }

  /** Call it whenever the connection for commands is up. The feed is opened anew, because the address may lead to another server. */
  start(commands: Connection): void {
    this.stop()
    const { clock, timeoutMs, probe, invalid } = this.#deps
    const ids = new WeakMap<object, string>()
    this.#feed = new Connection(commands.endpoint, {
      clock,
      timeoutMs,
      probe: PING,
      async prepare(socket) {
        await socket.send(probe).catch(cause => ignoreRefusal(redisErrorOf(cause)))
        ids.set(socket, String(await socket.send(['CLIENT', 'ID'])))
        await socket.subscribe(INVALIDATE, keys => {
          for (const key of keys ?? [undefined]) invalid(key?.toString())
        })
      },
      up: feed => void this.#redirect(commands, feed, ids.get(feed.socket ?? {}) ?? ''),
      down: (_, error) => this.#failed(commands, error),
    })
  }

  stop(): void {
    this.#retry?.cancel()
    this.#feed?.close()
    this.#feed = undefined
    this.#end()
  }

  async #redirect(commands: Connection, feed: Connection, id: string): Promise<void> {
    const epoch = ++this.#epochs
    const isLatest = (): boolean => epoch === this.#epochs && feed.isOpen
    try {
      await commands.send(['CLIENT', 'TRACKING', 'ON', 'REDIRECT', id, 'NOLOOP'])
      if (!isLatest()) return
      this.#deps.invalid(undefined)
      this.epoch = epoch
      this.#retryMs = RETRY_FIRST_MS
    } catch (error) {
      if (isLatest()) this.#startLater(commands, error as Error)
    }
  }

  #failed(commands: Connection, error: Error): void {
    this.#end()
    if (error instanceof DatabaseRefusedError) this.#startLater(commands, error)
  }

  #startLater(commands: Connection, error: Error): void {
    this.stop()
    this.#retry = this.#deps.clock.setTimer(this.#retryMs, () => this.start(commands))
    this.#retryMs = Math.min(2 * this.#retryMs, RETRY_MAX_MS)
    if (this.wasRefused || !(error instanceof DatabaseRefusedError)) return
    this.wasRefused = true
    warn(
      'TRIBELINE_REDIS',
      `Redis refuses client tracking, so every request asks it for its session: ${error.message}. ` +
        `Allow CLIENT ID, CLIENT TRACKING and SUBSCRIBE to ${INVALIDATE}, or set tracking: false.`,
    )
  }

  #end(): void {
    if (this.epoch === 0) return
    this.epoch = 0
    this.#deps.untracked()
  }
}
