import { SessionOvertakenError } from '../../../base/errors.js'
import { SendError } from '../../../channel/send-error.js'
import type { SendReceipt } from '../../../channel/topic.js'
import { callWhenFresh, runWhenFresh } from '../../../replication/repair/fresh-waits.js'
import { isAtOnce } from '../../../sessions/session/receipts.js'
import type { Session } from '../../../sessions/session/session.js'
import { isTemporary } from '../../../sessions/session/temporary.js'
import { callAfter, pausedTooOften } from '../after-wait.js'
import type { HttpSessions } from '../http-sessions.js'
import type { SessionHttpStats } from '../session-http-stats.js'

type Receipt = Promise<SendReceipt> | undefined

interface WritesDeps {
  readonly sessions: HttpSessions
  readonly stats: SessionHttpStats
}

interface WritingRequest {
  /** Its present session. */
  readonly loaded: Session | undefined
  readonly hasUnstoredLogout: boolean
  /** If set, a receipt also waits for the result of this function. */
  readonly afterLateWrite?: (() => Promise<void> | undefined) | undefined
}

const NOTHING_PENDING: readonly Promise<void>[] = []

/**
 * The writes of one request, and all that its response waits for: for this member to catch up, for logins and logouts, and for
 * acknowledgements. The waits are methods of their own, because V8 would otherwise allocate their closures in every request.
 */
export class RequestWrites {
  readonly #deps: WritesDeps
  readonly #request: WritingRequest
  #hasWritten = false
  /** The session that was written last, and how many of its bytes are counted. */
  #counted: Session | undefined
  #countedBytes = 0
  /** Writes that were not acknowledged at once. Not a list, because the request of a WebSocket can write without end. */
  #receipts: Promise<unknown> | undefined
  #lostBy: unknown
  #isUnconfirmed = false
  /** Logins and logouts that are not decided yet. The response waits, because its cookies depend on them. */
  #pending: readonly Promise<void>[] = NOTHING_PENDING
  /** Whether the request gave up waiting for this member to catch up. Its response does not wait for that again. */
  #hasGivenUp = false

  constructor(deps: WritesDeps, request: WritingRequest) {
    this.#deps = deps
    this.#request = request
  }

  get hasWritten(): boolean {
    return this.#hasWritten
  }

  /** Whether no member has stored one of the writes, so that the response must not say that it was stored. */
  get isLost(): boolean {
    return this.#lostBy !== undefined || this.#request.hasUnstoredLogout
  }

  /** The error of the first such write. */
  get lostBy(): unknown {
    return this.#lostBy
  }

  /** Whether too few members have acknowledged a write, with `onShortfall: 'throw'`. It is stored here, so its cookies still count. */
  get isUnconfirmed(): boolean {
    return this.#isUnconfirmed
  }

  get isAwaitingReceipts(): boolean {
    return this.#receipts !== undefined
  }

  /** Whether the request may write now: this member is up to date, or the session is new and cannot conflict. */
  get isFresh(): boolean {
    if (this.#pending.length > 0) return false
    const session = this.#request.loaded
    return session?.key === undefined || this.#deps.sessions.isWritable(session)
  }

  /** Counts a write, and has the response wait until it is acknowledged. Returns the receipt. `isSave`: the handler gets a shortfall. */
  add(written: Receipt, isSave = false): Receipt {
    if (written === undefined) return undefined
    this.#count()
    if (isAtOnce(written)) return written
    const { afterLateWrite } = this.#request
    const receipt = afterLateWrite === undefined ? written : followedBy(written, afterLateWrite)
    this.awaitToo(
      receipt.catch(error => {
        if (error instanceof SendError) this.#isUnconfirmed ||= !isSave
        else if (isTemporary(error)) this.#lostBy ??= error
      }),
    )
    return receipt
  }

  /** Has the response wait for a promise that never rejects, as it does for a receipt. */
  awaitToo(settled: Promise<unknown> | undefined): void {
    if (settled !== undefined) this.#receipts = this.#receipts?.then(() => settled) ?? settled
  }

  /** As {@link awaitToo}, for a wait that begins when the writes so far are acknowledged. */
  awaitNext(wait: () => Promise<void> | undefined): void {
    this.#receipts = this.#receipts?.then(wait) ?? wait()
  }

  /** Writes for the application. A temporary failure is not thrown into its handler. It is a lost write like any other. */
  run(write: () => Receipt, isSave = false): Receipt {
    try {
      return this.add(write(), isSave)
    } catch (error) {
      if (!isTemporary(error) || error instanceof SessionOvertakenError) throw error
      return this.add(Promise.reject(error))
    }
  }

  /** As {@link run}, as soon as the session can be written. It does not wait otherwise, because `login()` may not be awaited. */
  runWhenFresh(session: Session, write: () => Receipt, isSave = false): Promise<SendReceipt | undefined> {
    const { sessions } = this.#deps
    return runWhenFresh(
      () => sessions.isWritable(session),
      () => sessions.waitForWritable(session),
      isWritable => {
        if (isWritable) return this.run(write, isSave)
        this.#hasGivenUp = true
        return this.add(Promise.reject(pausedTooOften()))
      },
    )
  }

  /** Has the response wait for a promise, which is returned. */
  holdFor<T>(promise: Promise<T>): Promise<T> {
    const release = (): void => {
      this.#pending = this.#pending.filter(one => one !== released)
    }
    const released = promise.then(release, release)
    this.#pending = [...this.#pending, released]
    return promise
  }

  /** Calls `run` in a moment in which {@link isFresh} is true, or when the request gives up. Then a commit of changes fails. */
  whenFresh(run: () => void): void {
    if (this.#pending.length > 0) return callAfter(Promise.all(this.#pending), () => this.whenFresh(run))
    callWhenFresh(
      () => this.isFresh || this.#hasGivenUp || this.#pending.length > 0,
      () => this.#deps.sessions.waitForWritable(this.#request.loaded),
      isInTime => {
        // A login or logout has begun meanwhile.
        if (this.#pending.length > 0) return this.whenFresh(run)
        if (!isInTime) this.#hasGivenUp = true
        run()
      },
    )
  }

  /** Calls `run` when all writes so far are acknowledged as the option `ack` asks. */
  afterReceipts(run: () => void): void {
    callAfter(this.#receipts ?? Promise.resolve(), run)
  }

  #count(): void {
    const { stats } = this.#deps
    const session = this.#request.loaded
    const bytes = session?.writtenBytes ?? 0
    if (!this.#hasWritten) stats.writes++
    stats.deltas++
    stats.bytes += session === this.#counted ? bytes - this.#countedBytes : bytes
    this.#hasWritten = true
    this.#counted = session
    this.#countedBytes = bytes
  }
}

async function followedBy<T>(result: Promise<T>, wait: () => unknown): Promise<T> {
  const value = await result
  await wait()
  return value
}

/** Whether a commit would write something. */
export function hasChanges(session: Session | undefined): boolean {
  if (session === undefined) return false
  const delta = session.pendingDelta
  try {
    return delta.writes('modified').size > 0 || delta.kept !== undefined || delta.unkept().length > 0
  } catch {
    // The commit reports the value that cannot be encoded.
    return true
  }
}
