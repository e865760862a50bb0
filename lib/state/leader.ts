import { Buffer } from 'node:buffer'
import { Emitter } from '../base/emitter.js'
import { ListenerGuard } from '../base/listener-guard.js'
import type { Clock, Timer } from '../base/runtime/runtime.js'
import { Warnings } from '../base/warnings.js'
import type { Member, MemberId } from '../channel/membership/member.js'
import type { DeliveryOutcome, SendReceipt, Topic, TopicListener } from '../channel/topic.js'
import { unlessStopped } from '../channel/unless-stopped.js'

const ASK_EVERY_MS = 1_000
const RESPONSE_MS = 2_000
/** How long a vote binds the member that gave it. */
const VOTE_MS = 5_000
/** Counted from the request for votes. It is shorter than a vote, because clocks run at different rates. */
const LEASE_MS = VOTE_MS - 500
/** If the wall clock gains this much, the machine may have been suspended, and the lease cannot be measured. */
const JUMP_MS = 250
const REQUEST = 1
const RESIGN = 2
/** Only asks for an acknowledgement. */
const PROBE = 3
/** Its kind, the quorum, and the time of the sender. */
const MESSAGE_BYTES = 11

/** Options of `Cluster.leader`. Give the same ones on all members. */
export interface LeaderOptions {
  /**
   * How many votes a leader needs, its own included. It must be more than half of the largest number of members that have this name open
   * at a time. Then there are never two leaders. Default 0: each side of a network partition has one.
   */
  readonly quorum?: number | undefined
}

/** Events of a {@link Leader}. */
export interface LeaderEvents {
  /** This member leads until the signal aborts. */
  elected: [signal: AbortSignal]
  /** A listener of another event threw or rejected. Without a listener for this event, the error is a warning. */
  listenerError: [error: unknown, event: string]
}

/** What a {@link Leader} needs from its cluster. */
export interface LeaderDeps {
  readonly clock: Clock
  readonly quorum: number
  openTopic(listener: TopicListener): Topic
  /** False once this member drains. */
  mayLead(): boolean
  closed(): void
}

/**
 * Chooses one of the members that have opened a name: the oldest (Tribes: the coordinator). It asks all others once a second, and
 * their acknowledgements are their votes. A member that hears an older one stays silent.
 *
 * A member that reaches too few for a quorum only probes (Raft: pre-vote). Otherwise it would bind votes that a younger one needs.
 *
 * @example
 * ```ts
 * const jobs = cluster.leader('jobs', { quorum: 2 })
 * jobs.on('elected', signal => signal.addEventListener('abort', () => console.log('no longer the leader')))
 * ```
 */
export class Leader extends Emitter<LeaderEvents> {
  readonly #guard: ListenerGuard<LeaderEvents> = new ListenerGuard(this)
  readonly #deps: LeaderDeps
  readonly #topic: Topic
  readonly #ballot: Ballot
  /** When each member that has this name open last responded. */
  readonly #reachedAtMs = new Map<MemberId, number>()
  /** Responses count only while the campaign lasts in which they were requested. */
  #campaign: object | undefined
  #term: AbortController | undefined
  #leaseEndMs = -Infinity
  /** The wall clock less the monotonic one, when the lease was requested. */
  #leaseOffsetMs = 0
  #leaseTimer: Timer | undefined
  #askTimer: Timer | undefined
  #stampMs = -Infinity
  #isClosed = false
  readonly #warnings = new Warnings()

  /** For `Cluster.leader`. @internal */
  constructor(deps: LeaderDeps) {
    super()
    this.#deps = deps
    this.#topic = deps.openTopic({
      receive: (payload, from) => this.#receive(Buffer.from(payload), from),
      memberDisappeared: ({ id }) => this.#ballot.gone(id) && this.#askIn(0),
    })
    this.#ballot = new Ballot(deps.quorum > 0, deps.clock.monotonic())
    this.#askIn(0)
  }

  /** Whether this member leads now. Ask right before each action: after a pause of the process it is false at once. */
  get isLeader(): boolean {
    if (!this.#isLeaseValid) this.#endTerm()
    return this.#term !== undefined
  }

  /** Whether this member has not had the time to take part in an election. For the status. @internal */
  get isNew(): boolean {
    return this.#deps.clock.monotonic() < this.#ballot.openedAtMs + VOTE_MS + RESPONSE_MS
  }

  /** Aborts when this member stops leading. It is already aborted if this member does not lead. */
  get signal(): AbortSignal {
    return (this.isLeader && this.#term?.signal) || AbortSignal.abort()
  }

  /** Ends this member's term, and frees its votes. For `Cluster.drain`; otherwise it asks again within a second. */
  resign(): void {
    if (this.#campaign === undefined) return
    const sentAtMs = this.#nextStamp()
    this.#campaign = undefined
    this.#endTerm()
    this.#ballot.resigned(this.#topic.local.id, sentAtMs)
    this.#send(RESIGN, sentAtMs)
  }

  /** This member neither leads nor votes any more. `Cluster.leader` can open the name again. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.resign()
    this.#askTimer?.cancel()
    this.#topic.close()
    this.#deps.closed()
  }

  get #isLeaseValid(): boolean {
    const { clock } = this.#deps
    const nowMs = clock.monotonic()
    return nowMs < this.#leaseEndMs && clock.wall() - nowMs < this.#leaseOffsetMs + JUMP_MS
  }

  /** Orders this member's messages, also within one tick of its clock. */
  #nextStamp(): number {
    return (this.#stampMs = Math.max(this.#deps.clock.monotonic(), this.#stampMs + 0.001))
  }

  #askIn(delayMs: number): void {
    this.#askTimer?.cancel()
    this.#askTimer = this.#deps.clock.setTimer(delayMs, () => {
      this.#askIn(ASK_EVERY_MS)
      this.#ask()
    })
  }

  #ask(): void {
    const { clock, quorum, mayLead } = this.#deps
    const { local, members } = this.#topic
    const wallMs = clock.wall()
    const askedAtMs = clock.monotonic()
    if (!mayLead() || this.#ballot.isNew(askedAtMs) || this.#ballot.knowsOlder(local.id, askedAtMs)) return
    if (!this.#reachesQuorum()) return this.#probe()
    const sentAtMs = this.#nextStamp()
    const campaign = (this.#campaign ??= {})
    // Without a quorum, it leads if no member objects.
    let missing = quorum || members.length + 1
    const count = (isFor: boolean): void => {
      if (isFor && --missing === 0 && this.#campaign === campaign) this.#renew(askedAtMs, wallMs)
    }
    for (const { id } of members) {
      this.#send(REQUEST, sentAtMs, id, ({ applied, faulty }) => {
        const isRefused = faulty[0]?.reason === 'deferred'
        if (applied > 0 || isRefused) this.#reachedAtMs.set(id, clock.monotonic())
        count(quorum > 0 ? applied > 0 : !isRefused)
      })
    }
    count(this.#ballot.vote(local.id, sentAtMs, askedAtMs))
  }

  #reachesQuorum(): boolean {
    const nowMs = this.#deps.clock.monotonic()
    for (const [id, atMs] of this.#reachedAtMs) if (nowMs - atMs >= LEASE_MS) this.#reachedAtMs.delete(id)
    return this.#reachedAtMs.size + 1 >= this.#deps.quorum
  }

  #probe(): void {
    this.resign()
    for (const { id } of this.#topic.members) {
      this.#send(PROBE, 0, id, ({ applied }) => {
        if (applied === 0 || this.#isClosed) return
        this.#reachedAtMs.set(id, this.#deps.clock.monotonic())
        if (this.#campaign === undefined && this.#reachesQuorum()) this.#askIn(0)
      })
    }
  }

  #renew(askedAtMs: number, wallMs: number): void {
    const { clock } = this.#deps
    // If the old lease has run out, another member may have led since. So that term ends first.
    if (this.isLeader && askedAtMs + LEASE_MS <= this.#leaseEndMs) return
    this.#leaseEndMs = askedAtMs + LEASE_MS
    this.#leaseOffsetMs = wallMs - askedAtMs
    if (!this.#isLeaseValid || this.#campaign === undefined) return
    this.#leaseTimer?.cancel()
    this.#leaseTimer = clock.setTimer(this.#leaseEndMs - clock.monotonic(), () => this.#endTerm())
    if (this.#term !== undefined) return
    const { signal } = (this.#term = new AbortController())
    clock.soon(() => this.isLeader && !signal.aborted && this.#guard.emit('elected', signal))
  }

  #endTerm(): void {
    const term = this.#term
    this.#term = undefined
    this.#leaseTimer?.cancel()
    term?.abort()
  }

  #receive(message: Buffer, { id, name }: Member): DeliveryOutcome {
    const { clock, quorum, mayLead } = this.#deps
    if (message.length < MESSAGE_BYTES) return 'rejected'
    const sentAtMs = message.readDoubleBE(3)
    if (message[0] === RESIGN && this.#ballot.resigned(id, sentAtMs)) this.#askIn(1)
    if (message[0] === RESIGN) return 'applied'
    if (message.readUInt16BE(1) !== quorum) return this.#refuseOtherQuorum(name)
    if (message[0] !== REQUEST) return 'applied'
    if (id < this.#topic.local.id) this.resign()
    else if (quorum === 0 ? mayLead() : this.#campaign !== undefined) return 'deferred'
    return this.#ballot.vote(id, sentAtMs, clock.monotonic()) ? 'applied' : 'deferred'
  }

  #refuseOtherQuorum(member: string): 'deferred' {
    const warning = `${member} has another quorum for ${this.#topic.name.slice(1)}, so it gets no vote from this member`
    this.#warnings.emit('TRIBELINE_QUORUM', warning)
    return 'deferred'
  }

  #send(kind: number, atMs: number, to?: MemberId, settled?: (receipt: SendReceipt) => void): void {
    const message = Buffer.alloc(MESSAGE_BYTES, kind)
    message.writeDoubleBE(atMs, message.writeUInt16BE(this.#deps.quorum, 1))
    // If the channel was destroyed, the lease runs out.
    unlessStopped(() =>
      this.#topic.send(message, to === undefined ? {} : { to: [to], ack: 'applied', timeoutMs: RESPONSE_MS }, settled),
    )
  }
}

/** One member's vote for a leader. A smaller id is an older member. */
class Ballot {
  readonly openedAtMs: number
  readonly #binds: boolean
  /** When each candidate last asked. */
  readonly #candidates = new Map<MemberId, number>()
  /** `sentAtMs` is by the clock of the candidate. */
  #given: { readonly to: MemberId; readonly sentAtMs: number; readonly untilMs: number } | undefined

  /** `binds`: false without a quorum. */
  constructor(binds: boolean, nowMs: number) {
    this.#binds = binds
    this.openedAtMs = nowMs
  }

  /** A new process does not know the vote of the one that it replaces, so it waits until that has run out. */
  isNew(nowMs: number): boolean {
    return this.#binds && nowMs < this.openedAtMs + VOTE_MS
  }

  knowsOlder(id: MemberId, nowMs: number): boolean {
    return [...this.#candidates].some(([other, askedAtMs]) => other < id && nowMs < askedAtMs + VOTE_MS)
  }

  /** Returns whether the candidate gets the vote. */
  vote(to: MemberId, sentAtMs: number, nowMs: number): boolean {
    const given = this.#given
    this.#candidates.set(to, nowMs)
    if (this.isNew(nowMs) || this.knowsOlder(to, nowMs)) return false
    if (this.#binds && given !== undefined && given.to !== to && nowMs < given.untilMs) return false
    this.#given = {
      to,
      sentAtMs: given?.to === to ? Math.max(given.sentAtMs, sentAtMs) : sentAtMs,
      untilMs: nowMs + VOTE_MS,
    }
    return true
  }

  /** The candidate counts none of the votes that it requested before this time. Returns whether it was one. */
  resigned(id: MemberId, sentAtMs: number): boolean {
    if (this.#given?.to === id && this.#given.sentAtMs < sentAtMs) this.#given = undefined
    return this.gone(id)
  }

  /** Its vote stays, because it may only be cut off. Returns whether it was a candidate. */
  gone(id: MemberId): boolean {
    return this.#candidates.delete(id)
  }
}
