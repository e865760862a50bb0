import type { Buffer } from 'node:buffer'
import type { Clock, Timer } from '../runtime/runtime.js'
import type { CommandPart, Destination, GridClient, GridConnection, InvalidationFeed } from './redis-client.js'
import type { GridScript } from './scripts.js'

/** A command without an answer for so long has failed. */
export const ANSWER_MS = 1_000
const PULSE_MS = 1_000
const TRACK_AGAIN_MS = 500
/** A connection without any answer for so long is replaced. */
const SILENT_MS = 3_000
/** What a server answers if another one, or the same one a moment later, can execute the command. */
const PASSING = /^(LOADING|READONLY|CLUSTERDOWN|MASTERDOWN|TRYAGAIN|BUSY|UNBLOCKED|MOVED|ASK)\b/
const REPLY = /^-?[A-Z]{3,}\b/

/** The grid has not answered. If there was a connection, it may still have executed the command. */
export class GridAwayError extends Error {}

/** The grid has refused a command. It has changed nothing. */
export class GridRefusedError extends Error {}

/** The answer to a script: texts as bytes, numbers, and null for what is missing. */
export type GridAnswer = readonly (Buffer | number | null)[]

/** What a link needs. */
export interface GridLinkParts {
  readonly clock: Clock
  readonly client: GridClient
  /** Whether the server tells of changes. Default: true. */
  readonly isTracked?: boolean
  /** Another client has changed this key. Undefined: any key may have changed. */
  invalid(key: string | undefined): void
  /** From now on the server does not report changes. */
  untracked?(): void
  /** There is a connection again. */
  back(): void
  /** Why there is no connection, or why a command was refused. Called once until the next connection. */
  failed?(why: string): void
}

/**
 * The connections to the grid. One is for commands. Over the other one the server tells which of the sessions that this member
 * has read were changed by others ("client tracking").
 */
export class GridLink {
  readonly #parts: GridLinkParts
  #connection: GridConnection
  readonly #timers = new Map<'beat' | 'track' | 'silence', Timer>()
  /** Resolves with the first connection. */
  readonly opened: Promise<void>
  #open: () => void = nothing
  #feed: InvalidationFeed | undefined
  #epoch = 0
  #epochs = 0
  #answeredAtMs = 0
  #suspectedAtMs = Number.NEGATIVE_INFINITY
  /** Tracking has ended, and it is not known yet whether an outage is the reason. */
  #hasLostTracking = false
  #isConnected = false
  #hasReported = false
  /** The server keeps the connection, but does not answer. Then commands fail at once. */
  #isSilent = false
  #isClosed = false

  constructor(parts: GridLinkParts) {
    this.#parts = parts
    this.opened = new Promise(resolve => {
      this.#open = resolve
    })
    this.#connection = this.#connect()
    this.#beat()
  }

  /** Changes each time when changes of others may have been missed. 0: this member is not told of them. */
  get epoch(): number {
    return this.#epoch
  }

  /** Whether a command would be sent. Otherwise it fails at once. */
  get isOpen(): boolean {
    return this.#isConnected && !this.#isSilent && !this.#isClosed
  }

  /** Runs a script on the server that has the first key. Rejects with a GridAwayError or a GridRefusedError. */
  async run({ sha, text }: GridScript, keys: readonly string[], rest: readonly CommandPart[]): Promise<GridAnswer> {
    const tail = [String(keys.length), ...keys, ...rest]
    const [key = ''] = keys
    try {
      return (await this.send(key, ['EVALSHA', sha, ...tail])) as GridAnswer
    } catch (error) {
      if (!(error instanceof GridRefusedError && error.message.startsWith('NOSCRIPT'))) throw error
      return (await this.send(key, ['EVAL', text, ...tail])) as GridAnswer
    }
  }

  /** See {@link GridConnection.primaries}. */
  primaries(): string[] {
    return this.#connection.primaries()
  }

  /** Sends a command. Rejects as {@link run} does. */
  send(key: Destination, command: CommandPart[], timeoutMs: number = ANSWER_MS): Promise<unknown> {
    if (!this.isOpen) return Promise.reject(new GridAwayError('There is no connection to the grid'))
    return new Promise((resolve, reject) => {
      const { clock } = this.#parts
      let isOver = false
      const fail = (): void => {
        if (isOver) return
        this.#silent(key)
        reject(new GridAwayError('The grid has not answered in time'))
      }
      // If this process was busy, the answer may be here already and waits to be read.
      const timer = clock.setTimer(timeoutMs, () => clock.soon(() => clock.soon(fail)))
      this.#connection.send(key, command).then(
        answer => {
          isOver = true
          timer.cancel()
          this.#answeredAtMs = clock.monotonic()
          resolve(answer)
        },
        error => {
          isOver = true
          timer.cancel()
          const judgement = judged(error)
          if (judgement instanceof GridAwayError) this.#suspect()
          if (judgement instanceof GridRefusedError && !judgement.message.startsWith('NOSCRIPT')) this.#report(error)
          reject(judgement)
        },
      )
    })
  }

  close(): void {
    this.#isClosed = true
    for (const timer of this.#timers.values()) timer.cancel()
    this.#untrack()
    this.#connection.close()
  }

  /** Reports once until the next connection, because requests only learn that the sessions are unavailable. */
  #report(error: unknown): void {
    if (this.#hasReported || this.#isClosed) return
    this.#hasReported = true
    const { message, code } = error as NodeJS.ErrnoException
    this.#parts.failed?.(message || String(code))
  }

  #connect(): GridConnection {
    const connection = this.#parts.client.connection()
    const ifCurrent =
      (run: (value?: unknown) => void) =>
      (value?: unknown): void => {
        if (connection === this.#connection) run(value)
      }
    const lost = (): void => {
      this.#isConnected = false
      this.#untrack()
    }
    // The first event comes later than the end of this method.
    connection.open({
      ready: ifCurrent(() => this.#ready()),
      lost: ifCurrent(lost),
      failed: ifCurrent(error => this.#report(error)),
    })
    return connection
  }

  #ready(): void {
    this.#hasReported = false
    this.#isConnected = true
    this.#isSilent = false
    this.#open()
    // It may be another server, which does not have the last changes.
    this.#outdateAll()
    void this.#track()
    this.#parts.back()
  }

  /** Some clients do not say that another server has taken over, which may lack the last changes. A failed command is a sign. */
  #suspect(): void {
    const nowMs = this.#parts.clock.monotonic()
    if (this.#parts.client.feed !== undefined || nowMs - this.#suspectedAtMs < PULSE_MS) return
    this.#suspectedAtMs = nowMs
    this.#outdateAll()
  }

  /** Other servers of a Redis Cluster may still answer, so there only the single command fails. */
  #silent(key: Destination): void {
    this.#untrack()
    this.#report(new Error('it does not answer'))
    if (this.#parts.client.feed === undefined || this.#isSilent) return
    this.#isSilent = true
    const connection = this.#connection
    const isOver = (): boolean => !this.#isSilent || this.#isClosed || connection !== this.#connection
    connection.send(key, ['PING']).then(
      () => {
        if (!isOver()) this.#ready()
      },
      () => {
        // The connection is lost. From now on its commands fail by themselves.
        if (!isOver()) this.#isSilent = false
      },
    )
    // If the server's host is gone, nothing ever ends the connection. Perhaps another server has taken over.
    this.#timers.set(
      'silence',
      this.#parts.clock.setTimer(SILENT_MS, () => {
        if (isOver()) return
        this.#isConnected = false
        this.#isSilent = false
        this.#connection = this.#connect()
        connection.close()
      }),
    )
  }

  /** If the network drops everything, only the missing answer shows that messages about changes are missing too. */
  #beat(): void {
    const { clock } = this.#parts
    this.#timers.set(
      'beat',
      clock.setTimer(PULSE_MS, () => {
        const isQuiet = clock.monotonic() - this.#answeredAtMs >= PULSE_MS
        if (isQuiet && this.#epoch !== 0) this.send('', ['PING']).catch(() => this.#untrack())
        if (this.#hasLostTracking) this.send('', ['PING']).then(() => this.#outdateAll(), nothing)
        this.#beat()
      }),
    )
  }

  async #track(): Promise<void> {
    this.#untrack()
    const { clock, client } = this.#parts
    if (client.feed === undefined || this.#parts.isTracked === false || this.#isClosed) return
    const turn = ++this.#epochs
    const isOver = (): boolean => turn !== this.#epochs || this.#isClosed
    const again = (): void => {
      if (isOver()) return
      this.#untrack()
      this.#timers.get('track')?.cancel()
      this.#timers.set(
        'track',
        clock.setTimer(TRACK_AGAIN_MS, () => void this.#track()),
      )
    }
    try {
      const feed = await client.feed(keys => this.#changed(keys), again)
      if (isOver()) return feed.close()
      this.#feed = feed
      await this.send('', ['CLIENT', 'TRACKING', 'ON', 'REDIRECT', feed.id, 'NOLOOP'])
      if (isOver()) return
      this.#outdateAll()
      this.#epoch = turn
    } catch {
      again()
    }
  }

  #untrack(): void {
    const feed = this.#feed
    this.#feed = undefined
    feed?.close()
    if (this.#epoch === 0) return
    this.#epoch = 0
    this.#hasLostTracking = true
    this.#parts.untracked?.()
  }

  /** No copy may be shown in a later outage, because its changes may have been missed. */
  #outdateAll(): void {
    this.#hasLostTracking = false
    this.#parts.invalid(undefined)
  }

  #changed(keys: readonly Buffer[] | undefined): void {
    if (keys === undefined) return this.#outdateAll()
    for (const key of keys) this.#parts.invalid(key.toString())
  }
}

function nothing(): void {}

function judged(error: unknown): Error {
  const message = error instanceof Error ? error.message : String(error)
  const isRefusal = REPLY.test(message) && !PASSING.test(message)
  return isRefusal ? new GridRefusedError(message, { cause: error }) : new GridAwayError(message, { cause: error })
}
