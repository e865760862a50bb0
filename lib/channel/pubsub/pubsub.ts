import { Emitter } from '../../base/emitter.js'
import { InvalidOptionError } from '../../base/errors.js'
import { ListenerGuard } from '../../base/listener-guard.js'
import { onAbort } from '../../base/on-abort.js'
import { refuseUnknown } from '../../base/options.js'
import { Warnings } from '../../base/warnings.js'
import type { Member } from '../membership/member.js'
import { decodeValue, encodeValue } from '../wire/value-codec.js'
import { type Outlet, PUBLISHED_BYTES_MAX } from './outlet.js'
import type { Stream, StreamListener } from './stream.js'

/** Events of a {@link PubSub}. */
export interface PubSubEvents {
  /**
   * Messages of this publisher may be missing. Reload or discard what you have derived from them. A pub/sub that was opened on a
   * `sharedCluster` before the join emits it once with the local member, for all that it has missed meanwhile.
   */
  gap: [from: Member]
  /** A subscriber or a listener threw or rejected. Without a listener for this event, the error is a warning. */
  listenerError: [error: unknown, event: string]
}

/** The metrics of a {@link PubSub} on one member. */
export interface PubSubStats {
  /** Messages that this member has published. */
  readonly published: number
  /** Messages that had a subscriber on this member, its own included. */
  readonly delivered: number
  /** How often it has emitted `gap`. */
  readonly gaps: number
  /** The size of its messages that it keeps for members that are behind. */
  readonly bufferedBytes: number
}

interface Subscription<T> {
  listener(value: T, from: Member): unknown
}

/**
 * Publish/subscribe between the members that have opened one name. Subscribers get each publisher's messages once and in order, or the
 * event `gap`. A message also waits up to 250 ms for those that its publisher had received (causal order). There is no history, and
 * nothing is stored on disk.
 */
export class PubSub<T = unknown> extends Emitter<PubSubEvents> {
  readonly #guard: ListenerGuard<PubSubEvents>
  readonly #warnings = new Warnings()
  readonly #subjects = new Map<string, Set<Subscription<T>>>()
  readonly #counts = { published: 0, delivered: 0, gaps: 0 }
  #outlet: Outlet
  #stream: Stream | undefined
  #detach: (() => void) | undefined
  #lastWait: Promise<void> = Promise.resolve()
  #isClosed = false

  /** It receives nothing before `attach`. @internal */
  constructor(name: string, outlet: Outlet) {
    super()
    this.#guard = new ListenerGuard(this, undefined, `the pub/sub ${name}`)
    this.#outlet = outlet
  }

  /** @internal */
  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Valid after `attach`. @internal */
  get link(): Stream {
    return this.#stream as Stream
  }

  /** From now on it uses this stream. `closed` is called at `close`. @internal */
  attach(stream: Stream, closed: () => void): void {
    const isLate = this.#outlet !== stream
    this.#outlet.moveTo?.(stream)
    const listener: StreamListener = {
      message: (subject, value, from) => this.#deliver(subject, value, from),
      gap: from => this.#gap(from),
    }
    this.#outlet = this.#stream = stream
    stream.listeners.add(listener)
    this.#detach = () => {
      stream.listeners.delete(listener)
      closed()
    }
    if (this.#isClosed) this.#detach()
    else if (isLate) this.#gap(stream.local)
  }

  /**
   * Sends a copy of the value to the subscribers of the subject on all members, this one included. They are called later.
   * After `close`, or once this member has left, it only warns, because timers of the application still run at the end of a
   * graceful shutdown.
   *
   * @throws {MessageTooLargeError} if the encoded value is larger than 16 MiB or `receiver.maxMessageBytes`
   */
  publish(subject: string, value: T): void {
    checkSubject(subject)
    if (this.#isClosed || this.#outlet.hasEnded) {
      const when = this.#isClosed ? 'close()' : 'this member had left. Stop publishing when cluster.signal aborts'
      this.#warnings.emit('TRIBELINE_MESSAGE_DROPPED', `A message was published after ${when}`)
      return
    }
    this.#outlet.publish(subject, encodeValue(value, { bytesMax: PUBLISHED_BYTES_MAX }))
    this.#counts.published++
  }

  /**
   * Resolves when the subscribers have caught up far enough for another message (backpressure). If you await it before each `publish`,
   * they miss nothing. It waits 5 s at most for a member that has stalled. On a `sharedCluster`, it rejects if the join fails.
   */
  whenRoom(): Promise<void> {
    const wait = (): Promise<void> | undefined => this.#outlet.whenRoom()
    // One caller after the other, so that each sees what the previous one has published.
    this.#lastWait = this.#lastWait.then(wait, wait)
    return this.#lastWait
  }

  /**
   * Calls the listener for each message with exactly this subject. Its promise is not awaited. Each listener gets a copy of the value.
   *
   * @returns a function that ends the subscription, as aborting the signal does
   */
  subscribe(
    subject: string,
    listener: (value: T, from: Member) => unknown,
    options: { readonly signal?: AbortSignal | undefined } = {},
  ): () => void {
    checkSubject(subject)
    if (typeof listener !== 'function') throw new InvalidOptionError('listener', 'a function', listener)
    refuseUnknown(options, ['signal'])
    const { signal } = options
    const subscription = { listener }
    const all = this.#subjects.get(subject) ?? new Set()
    if (signal?.aborted === true || this.#isClosed) return () => {}
    const end = (): void => {
      unwatch()
      if (all.delete(subscription) && all.size === 0) this.#subjects.delete(subject)
    }
    const unwatch = onAbort(signal, end)
    this.#subjects.set(subject, all.add(subscription))
    return end
  }

  /** Returns the current metrics. */
  stats(): PubSubStats {
    return { ...this.#counts, bufferedBytes: this.#outlet.bufferedBytes }
  }

  /** Ends all subscriptions. Messages that were published before are still delivered to the others. `pubsub` then returns a new object. */
  close(): void {
    this.#isClosed = true
    for (const all of this.#subjects.values()) all.clear()
    this.#subjects.clear()
    this.#detach?.()
  }

  #deliver(subject: string, bytes: Uint8Array, from: Member): void {
    const all = this.#subjects.get(subject)
    if (all === undefined) return
    let value: unknown
    try {
      value = decodeValue(bytes)
    } catch {
      return this.#gap(from)
    }
    this.#counts.delivered++
    for (const [at, one] of [...all].entries()) {
      if (!all.has(one)) continue
      // An earlier listener may have changed the object, or may still do so.
      const own = at > 0 && typeof value === 'object' ? decodeValue(bytes) : value
      this.#guard.call(one.listener, 'subscribe', [own, from])
    }
  }

  #gap(from: Member): void {
    this.#counts.gaps++
    this.#guard.emit('gap', from)
  }
}

function checkSubject(subject: unknown): void {
  if (typeof subject !== 'string') throw new InvalidOptionError('subject', 'a string', subject)
}
