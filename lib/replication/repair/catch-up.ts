import { stepOf } from '../../base/runtime/time-limit.js'
import type { LocalCopy } from '../copy/local-copy.js'
import type { Peer, Peers } from '../copy/peers.js'
import type { GoesOn } from '../model/record-store.js'
import { type Dot, dotText } from '../model/stamp.js'

/** Largest number of waiting callers. Above it, a caller learns at once that the delta is not here. */
const WAITING_MAX = 4_096
/** How many members are asked besides the writer. */
const OTHERS_MAX = 2

interface Caller {
  /** A replica has no timers, so each tick takes off the time since `countedAtMs`, but no more than `stepMs`. */
  leftMs: number
  countedAtMs: number
  readonly stepMs: number
  readonly run: (here: boolean) => void
  readonly goesOn: GoesOn | undefined
}

interface Waiting {
  readonly dot: Dot
  readonly done: Caller[]
  /** When other members than the writer are asked, too. Infinity once they were. */
  askOthersAtMs: number
}

/**
 * Waits for single deltas, because a client must see its own write also if it asks another member (read your writes:
 * Terry et al., 1994). The member that wrote the delta is asked for it.
 */
export class CatchUp {
  /** How often a caller had to wait. `timeouts`: how often the delta did not arrive in time. */
  waits = 0
  timeouts = 0
  readonly #copy: LocalCopy
  readonly #peers: Peers
  #waiting = new Map<string, Waiting>()
  #size = 0
  #isClosed = false

  constructor(copy: LocalCopy, peers: Peers) {
    this.#copy = copy
    this.#peers = peers
  }

  get size(): number {
    return this.#size
  }

  /** Calls `done` once: with true as soon as the delta is part of this copy, or with false when the time is up. */
  wait(dot: Dot, timeoutMs: number, done: (here: boolean) => void, goesOn?: GoesOn): void {
    if (this.#copy.seen.has(dot.origin, dot.seq)) return done(true)
    this.waits++
    const name = dotText(dot)
    const entry = this.#waiting.get(name)
    // A tick that comes a little late is no pause.
    const stepMs = Math.max(stepOf(timeoutMs), 2 * this.#copy.options.tickMs)
    const one = { leftMs: timeoutMs, countedAtMs: this.#copy.env.monotonic(), stepMs, run: done, goesOn }
    const present = this.#peers.present()
    if (this.#isClosed || present.length === 0 || this.#size >= WAITING_MAX) {
      this.timeouts++
      return done(false)
    }
    this.#size++
    if (entry !== undefined) {
      entry.done.push(one)
      return
    }
    const writer = this.#peers.writer(dot.origin)
    const askOthersAtMs = writer === undefined ? Infinity : one.countedAtMs + this.#copy.options.tickMs
    this.#waiting.set(name, { dot, done: [one], askOthersAtMs })
    this.#pull(dot, writer === undefined ? present : [writer])
  }

  /** Call after a merge. `dot` is undefined if it is not known which deltas were merged. */
  merged(dot: Dot | undefined): void {
    const names = dot === undefined ? [...this.#waiting.keys()] : [dotText(dot)]
    for (const name of names) {
      const entry = this.#waiting.get(name)
      if (entry !== undefined && this.#copy.seen.has(entry.dot.origin, entry.dot.seq)) this.#settle(name, entry)
    }
  }

  /** Ends waits that have timed out. Call several times within a typical time-out. */
  tick(): void {
    if (this.#size === 0) return
    this.merged(undefined)
    this.#giveUp()
    const now = this.#copy.env.monotonic()
    // The link to the writer may be broken, and the next heartbeat of another member may come too late.
    for (const entry of this.#waiting.values()) {
      if (now < entry.askOthersAtMs) continue
      const writer = this.#peers.writer(entry.dot.origin)
      entry.askOthersAtMs = Infinity
      this.#pull(
        entry.dot,
        this.#peers
          .ready()
          .filter(peer => peer !== writer)
          .slice(0, OTHERS_MAX),
      )
    }
  }

  /** Ends all waits. Later ones end at once. */
  close(): void {
    this.#isClosed = true
    this.#giveUp()
  }

  #pull({ origin, seq }: Dot, from: readonly Peer[]): void {
    const to = from.map(({ id }) => id)
    if (to.length > 0)
      this.#copy.env.send(to, { kind: 'pull', missing: [{ origin, ranges: [[seq, seq]] }], hint: true })
  }

  #giveUp(): void {
    const now = this.#copy.env.monotonic()
    for (const [name, entry] of [...this.#waiting]) {
      for (const caller of entry.done) {
        caller.leftMs -= Math.min(now - caller.countedAtMs, caller.stepMs)
        caller.countedAtMs = now
      }
      const isLate = ({ leftMs, goesOn }: Caller): boolean =>
        this.#isClosed || (leftMs <= 0 && goesOn?.(-leftMs) !== true)
      const { late, rest } = Object.groupBy(entry.done, one => (isLate(one) ? 'late' : 'rest'))
      if (late === undefined) continue
      if (rest === undefined) this.#waiting.delete(name)
      else this.#waiting.set(name, { ...entry, done: rest })
      this.timeouts += late.length
      this.#size -= late.length
      for (const { run } of late) run(false)
    }
  }

  #settle(name: string, { done }: Waiting): void {
    this.#waiting.delete(name)
    this.#size -= done.length
    for (const { run } of done) run(true)
  }
}
