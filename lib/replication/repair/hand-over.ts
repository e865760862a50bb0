import type { MemberId } from '../../channel/membership/member.js'
import type { LocalCopy } from '../copy/local-copy.js'
import { HEARD_WITHIN_MS, type Peers } from '../copy/peers.js'
import type { Touches } from '../invalidation/touches.js'
import { type Digest, SeenSet } from '../model/seen-set.js'
import type { DigestExchange } from './digest-exchange.js'
import { digestRequest } from './digest-request.js'

/** If the other members do not respond, they are asked again after this. */
const ASK_AGAIN_MS = 200
/** Nothing waits any longer for a transfer of last copies that has not advanced for this long. */
export const NO_PROGRESS_MS = 5_000

/** What the other members have when a member is about to leave. */
export interface HandOverReport {
  /** Number of records and removals whose newest state is not known to be at any member that stays. */
  readonly undelivered: number
  /** Names of the members that are not known to have all writes of this one. */
  readonly behind: readonly string[]
}

/** Whether another member is about to leave, too. */
type IsLeaving = (id: MemberId) => boolean

const ALL_STAY: IsLeaving = () => false

interface Waiting {
  /** What this member had seen when the wait began. Later writes of other members need not wait for this one. */
  readonly target: Digest
  readonly sinceMs: number
  readonly untilMs: number
  readonly isLeaving: IsLeaving
  readonly done: (report: HandOverReport) => void
}

/**
 * Prepares a member to leave. Waits until all other members have this member's writes, and at least one that stays has
 * everything else that is here. Their digests prove it.
 */
export class HandOver {
  readonly #copy: LocalCopy
  readonly #peers: Peers
  readonly #digestExchange: DigestExchange
  readonly #touches: Touches
  readonly #waiting = new Set<Waiting>()
  #askedAtMs = -Infinity

  constructor(copy: LocalCopy, peers: Peers, digestExchange: DigestExchange, touches: Touches) {
    this.#copy = copy
    this.#peers = peers
    this.#digestExchange = digestExchange
    this.#touches = touches
  }

  /** Calls `done` once, after `timeoutMs` at the latest. Returns a function that ends the wait at once. */
  start(timeoutMs: number, done: (report: HandOverReport) => void, isLeaving: IsLeaving = ALL_STAY): () => void {
    const sinceMs = this.#copy.now()
    const waiting = { target: this.#copy.seen.digest(), sinceMs, untilMs: sinceMs + timeoutMs, isLeaving, done }
    this.#waiting.add(waiting)
    this.#copy.hurry()
    this.#touches.flush()
    this.#ask()
    this.tick()
    return () => {
      if (this.#waiting.delete(waiting)) done(this.#report(waiting))
    }
  }

  /** As {@link start}, without a wait. The result reports on what is here now, and on later writes of this member. */
  mark(isLeaving: IsLeaving): () => HandOverReport {
    const target = this.#copy.seen.digest()
    return () => {
      this.#touches.flush()
      this.#ask()
      return this.#report({ target, isLeaving })
    }
  }

  get isWaiting(): boolean {
    return this.#waiting.size > 0
  }

  tick(): void {
    if (this.#waiting.size === 0) return
    const now = this.#copy.now()
    const present = this.#peers.present()
    const isAlone = !present.some(peer => peer.heard)
    const isBehind = this.#behind().length > 0
    for (const waiting of this.#waiting) {
      const { isLeaving, target } = waiting
      const isDone = !isBehind && (present.every(({ id }) => isLeaving(id)) || this.#held(isLeaving).covers(target))
      const isVain = isAlone && now - waiting.sinceMs >= HEARD_WITHIN_MS
      if (!isDone && !isVain && now < waiting.untilMs) continue
      this.#waiting.delete(waiting)
      waiting.done(this.#report(waiting))
    }
    if (this.#waiting.size > 0 && now - this.#askedAtMs >= ASK_AGAIN_MS) this.#ask()
  }

  /** Whether no write of this member still has to reach its first other member. If one has, asks the others again. */
  flush(): boolean {
    this.#touches.flush()
    if (this.#peers.ready().length === 0 || this.#held(ALL_STAY).covers(this.#written())) return true
    if (this.#copy.now() - this.#askedAtMs >= ASK_AGAIN_MS) this.#ask()
    return false
  }

  /** What another member is known to have. */
  digestOf(id: MemberId): Digest | undefined {
    return this.#peers.get(id)?.digest
  }

  /** Ends all waits, because no more messages arrive. */
  close(): void {
    const waiting = [...this.#waiting]
    this.#waiting.clear()
    for (const each of waiting) each.done(this.#report(each))
  }

  /** Sends a digest, so that the other members pull what they lack, and asks for theirs. */
  #ask(): void {
    this.#askedAtMs = this.#copy.now()
    this.#copy.env.send('all', this.#digestExchange.digestMessage())
    this.#copy.env.send('all', digestRequest(this.#copy, this.#peers))
  }

  #report({ target, isLeaving }: Pick<Waiting, 'target' | 'isLeaving'>): HandOverReport {
    const behind = this.#behind()
    const held = this.#held(isLeaving)
    if (held.covers(target) && held.covers(this.#written())) return { undelivered: 0, behind }
    const { records, tombstones, expired, origin: own } = this.#copy
    // If no member stays, no record needs to be read.
    if (held.size === 0 && held.closedBeforeMs === 0)
      return { undelivered: records.size - expired.size + tombstones.size, behind }
    const handed = SeenSet.from(target)
    const isMissing = (origin: MemberId, seq: number): boolean =>
      !held.has(origin, seq) && (origin === own || handed.has(origin, seq))
    let undelivered = 0
    for (const key of records.keys()) {
      const context = expired.has(key) ? [] : (records.recordView(key)?.context ?? [])
      if (context.some(([origin, seq]) => isMissing(origin, seq))) undelivered++
    }
    for (const [, { origin, seq }] of tombstones.entries()) if (isMissing(origin, seq)) undelivered++
    return { undelivered, behind }
  }

  #written(): Digest {
    const { origin, seen } = this.#copy
    return [{ origin, base: seen.base(origin), ranges: [] }]
  }

  #behind(): string[] {
    const written = this.#written()
    const lacks = this.#peers.present().filter(peer => peer.heard && peer.seen?.covers(written) !== true)
    return lacks.map(peer => peer.name)
  }

  /** All deltas that at least one other member has. Members that are still joining, or leave, do not count. */
  #held(isLeaving: IsLeaving): SeenSet {
    const held = new SeenSet()
    for (const peer of this.#peers.ready())
      if (peer.digest !== undefined && !isLeaving(peer.id)) held.claim(peer.digest)
    return held
  }
}
