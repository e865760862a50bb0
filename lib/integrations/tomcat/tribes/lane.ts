import type { Buffer } from 'node:buffer'
import type { Endpoint, Runtime, Stream, StreamEnd } from '../../../base/runtime/runtime.js'
import { ACK, FrameSplitter } from './frames.js'

const CONNECT_TIMEOUT_MS = 3_000
/** An unused connection is closed before a firewall can forget it. */
const IDLE_MS = 30_000
/** The memory of a waiting message besides its bytes. */
const MESSAGE_OVERHEAD = 300
/** Tomcat's limit is 10 s, by its own clock. */
const TOO_OLD_MS = 9_000

/** What a {@link Lane} needs. */
export interface LaneDeps {
  readonly runtime: Runtime
  readonly to: Endpoint
  /** Called when a message leaves, because Tomcat refuses an encrypted one that is older than 10 s. */
  frame(message: Buffer): Buffer
  /** Whether a Tomcat drops such an old message. It acknowledges it all the same. */
  readonly dropsOld?: boolean | undefined
  /** A connection could not be opened. */
  failed(end: StreamEnd): void
}

interface Queued {
  readonly message: Buffer
  readonly done: ((isApplied: boolean) => void) | undefined
  whenDue: (() => Buffer | undefined) | undefined
  readonly again: (() => Buffer | undefined) | undefined
  /** Whether it has waited during a pause of the Tomcat, so that another member may have replaced its values. */
  isLate?: boolean
  next?: Queued
}

/** One connection to a member. A message waits until the one before it is applied, because Tomcat keeps no order. */
export class Lane {
  queuedBytes = 0
  readonly #deps: LaneDeps
  #first: Queued | undefined
  #last: Queued | undefined
  #stream: Stream | undefined
  /** When the lane last made progress, or got work while it had none. */
  #movedAtMs = 0
  #writtenAtMs = 0
  #isHeldBack = false
  #isClosed = false

  constructor(deps: LaneDeps) {
    this.#deps = deps
  }

  /** How long the current message has waited for its acknowledgement. */
  get stuckMs(): number {
    return this.#first === undefined || this.#isHeldBack ? 0 : this.#deps.runtime.clock.monotonic() - this.#movedAtMs
  }

  /**
   * `whenDue` holds the lane back until it returns the bytes to send in place of `message`. `again` returns what to repeat, if the
   * message may have been dropped as too old. It also replaces a message that has waited behind such a one.
   */
  send(message: Buffer, done?: Queued['done'], whenDue?: Queued['whenDue'], again?: Queued['again']): void {
    if (this.#isClosed) return done?.(false)
    const queued = { message, done, whenDue, again }
    this.queuedBytes += message.length + MESSAGE_OVERHEAD
    if (this.#last !== undefined) this.#last.next = queued
    this.#last = queued
    if (this.#first === undefined) this.#begin(queued)
  }

  /** Checks whether a message that is held back is due now. */
  resume(): void {
    if (this.#isHeldBack) this.#begin(this.#first)
  }

  /** Repeats a message whose connection has failed, or closes an unused connection. */
  tick(): void {
    if (this.#isHeldBack) this.resume()
    else if (this.#stream === undefined) this.#write()
    else if (this.#first === undefined && this.#deps.runtime.clock.monotonic() - this.#movedAtMs > IDLE_MS)
      this.#hangUp()
  }

  /** The messages that still wait have failed. */
  close(): void {
    const first = this.#first
    this.#isClosed = true
    this.#hangUp()
    this.#first = this.#last = undefined
    this.queuedBytes = 0
    for (let queued = first; queued !== undefined; queued = queued.next) queued.done?.(false)
  }

  #hangUp(): void {
    const stream = this.#stream
    this.#stream = undefined
    stream?.destroy()
  }

  #begin(queued: Queued | undefined): void {
    this.#first = queued
    if (queued === undefined) this.#last = undefined
    this.#movedAtMs = this.#deps.runtime.clock.monotonic()
    this.#write()
  }

  #write(): void {
    if (this.#first === undefined) return
    const { message, whenDue, again, isLate } = this.#first
    const due = whenDue === undefined ? message : whenDue()
    this.#isHeldBack = due === undefined
    if (due === undefined) return
    const bytes = (isLate ? again?.() : undefined) ?? due
    this.#stream ??= this.#connect()
    this.#writtenAtMs = this.#deps.runtime.clock.monotonic()
    this.#stream.write(this.#deps.frame(bytes))
  }

  #acknowledged(body: Buffer): void {
    const queued = this.#first
    if (queued === undefined || this.#isHeldBack) return
    const { dropsOld, runtime } = this.#deps
    const isTooOld = dropsOld === true && runtime.clock.monotonic() - this.#writtenAtMs > TOO_OLD_MS
    if (isTooOld) for (let later = queued.next; later !== undefined; later = later.next) later.isLate = true
    const repeated = isTooOld ? queued.again?.() : undefined
    if (repeated !== undefined) {
      queued.whenDue = () => repeated
      return this.#begin(queued)
    }
    this.queuedBytes -= queued.message.length + MESSAGE_OVERHEAD
    this.#begin(queued.next)
    queued.done?.(ACK.equals(body))
  }

  #connect(): Stream {
    const { runtime, to, failed } = this.#deps
    const frames = new FrameSplitter(() => ACK.length)
    let hasWorked = false
    const stream = runtime.network.connect(to, CONNECT_TIMEOUT_MS, {
      data: bytes => {
        const bodies: Buffer[] = []
        try {
          frames.push(bytes, body => bodies.push(body))
        } catch {
          return stream.destroy()
        }
        hasWorked ||= bodies.length > 0
        for (const body of bodies) this.#acknowledged(body)
      },
      closed: end => {
        if (this.#stream !== stream) return
        this.#stream = undefined
        if (hasWorked) this.#write()
        else failed(end)
      },
    })
    return stream
  }
}
