import { Buffer } from 'node:buffer'
import type { EventEmitter } from 'node:events'
import { Emitter } from '../base/emitter.js'
import { ListenerGuard } from '../base/listener-guard.js'
import type { Clock, Timer } from '../base/runtime/runtime.js'
import { Warnings } from '../base/warnings.js'
import type { Member, MemberId } from '../channel/membership/member.js'
import type { DeliveryOutcome, SendReceipt, Topic, TopicListener } from '../channel/topic.js'
import { unlessStopped } from '../channel/unless-stopped.js'
import { Ballot, VOTE_MS } from './election/ballot.js'
import type { HostCount } from './election/host-count.js'
import { RESPONSE_MS, Round } from './election/round.js'
import type { LeaderStatus } from './shared-status.js'

const ASK_EVERY_MS = 1_000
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
   * at a time. Then there are never two leaders. Default 0: a leader must reach at least half of the hosts.
   */
  readonly quorum?: number | undefined
}

/** Events of a {@link Leader}. */
export interface LeaderEvents {
  /** This member leads until the signal aborts. If its term has begun without a listener, the first one is still called. */
  elected: [signal: AbortSignal]
  /** A listener of another event threw or rejected. Without a listener for this event, the error is a warning. */
  listenerError: [error: unknown, event: string]
}

/** What a {@link Leader} needs from its cluster. */
export interface LeaderDeps {
  readonly clock: Clock
  readonly quorum: number
  readonly hosts: Pick<HostCount, 'shareOf'>
  openTopic(listener: TopicListener): Topic
  /** False once this member drains. */
  mayLead(): boolean
  closed(): void
}

/**
 * Chooses one of the members that have opened a name: the oldest (Tribes: the coordinator). It asks all others once a second, and
 * their acknowledgements are their votes. A member that hears an older one stays silent.
 *
 * A member that reaches too few for a quorum, or without one less than half of the hosts, only probes (Raft: pre-vote).
 * Otherwise it would take votes that a younger one needs.
 *
 * @example
 * ```ts
 * const jobs = cluster.leader('jobs')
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
  /** Without a quorum: whether it has last reached less than half of the hosts. */
  #isInMinority = false
  /** Since when it would have heard of another leader. */
  #listensSinceMs: number
  #tickedAt: { readonly wallMs: number; readonly monotonicMs: number }
  #term: AbortController | undefined
  /** The last term of which a listener was told. */
  #announced: AbortSignal | undefined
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
      memberDisappeared: ({ id }) => {
        // Without votes that bind, only the wait keeps the next term from overlapping that of an isolated leader.
        if ((deps.quorum > 0 || this.#topic.group.hasEnded(id)) && this.#ballot.gone(id)) this.#askIn(0)
      },
    })
    this.#ballot = new Ballot(deps.quorum > 0, deps.clock.monotonic())
    this.#listensSinceMs = this.#ballot.openedAtMs
    this.#tickedAt = { wallMs: deps.clock.wall(), monotonicMs: this.#ballot.openedAtMs }
    const emitter = this as EventEmitter
    emitter.on('newListener', event => event === 'elected' && this.#announce())
    this.#askIn(0)
  }

  /** Whether this member leads now. Ask right before each action: after a pause of the process it is false at once. */
  get isLeader(): boolean {
    if (!this.#isLeaseValid) this.#endTerm()
    return this.#term !== undefined
  }

  /** @internal */
  get status(): Omit<LeaderStatus, 'name'> {
    const isNew = this.#deps.clock.monotonic() < this.#ballot.openedAtMs + VOTE_MS + RESPONSE_MS
    return { isLeader: this.isLeader, isNew, isInMinority: this.#isInMinority }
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
    const wallMs = clock.wall()
    const askedAtMs = clock.monotonic()
    // After a stall or a suspension, another member may lead without this one having heard of it.
    if (Math.max(wallMs - this.#tickedAt.wallMs, askedAtMs - this.#tickedAt.monotonicMs) >= LEASE_MS)
      this.#listensSinceMs = askedAtMs
    this.#tickedAt = { wallMs, monotonicMs: askedAtMs }
    if (!mayLead() || this.#ballot.isNew(askedAtMs)) return
    if (this.#isInMinority) return this.#probeHosts()
    if (this.#ballot.knowsOlder(this.#topic.local.id, askedAtMs)) return
    if (quorum === 0) this.#askHosts(askedAtMs, wallMs)
    else if (this.#reachesQuorum()) this.#askQuorum(askedAtMs, wallMs)
    else this.#probeQuorum()
  }

  /** It leads if half of the hosts respond, and no member objects. */
  #askHosts(askedAtMs: number, wallMs: number): void {
    const sentAtMs = this.#nextStamp()
    const campaign = (this.#campaign ??= {})
    this.#ballot.vote(this.#topic.local.id, sentAtMs, askedAtMs)
    this.#poll(REQUEST, sentAtMs, ({ responded, isRefused, pending }, share) => {
      if (this.#campaign !== campaign) return
      if (share >= 0.5) {
        if (!isRefused && (this.isLeader || !this.#mayHaveRival(responded, share))) this.#renew(askedAtMs, wallMs)
      } else if (pending === 0 && !this.isLeader) {
        this.#isInMinority = true
        this.resign()
      }
    })
  }

  /** Silence is no consent. A member that has not responded may lead, until this one has listened for longer than a lease lasts. */
  #mayHaveRival(responded: ReadonlySet<MemberId>, share: number): boolean {
    const isAnySilent = share < 1 || this.#topic.members.some(({ id }) => !responded.has(id))
    return isAnySilent && this.#deps.clock.monotonic() < this.#listensSinceMs + VOTE_MS
  }

  #probeHosts(): void {
    this.#poll(PROBE, 0, (_round, share) => {
      if (share < 0.5 || !this.#isInMinority || this.#isClosed) return
      this.#isInMinority = false
      this.#listensSinceMs = this.#deps.clock.monotonic()
      this.#askIn(0)
    })
  }

  /** `judge` gets the share of the hosts that have responded, and may be called several times. */
  #poll(kind: number, sentAtMs: number, judge: (round: Round, share: number) => void): void {
    const { clock, hosts } = this.#deps
    const message = this.#message(kind, sentAtMs)
    unlessStopped(
      () => new Round(clock, this.#topic, message, LEASE_MS, round => judge(round, hosts.shareOf(round.responded))),
    )
  }

  #askQuorum(askedAtMs: number, wallMs: number): void {
    const { clock, quorum } = this.#deps
    const { local, members } = this.#topic
    const sentAtMs = this.#nextStamp()
    const campaign = (this.#campaign ??= {})
    let missing = quorum
    const count = (isFor: boolean): void => {
      if (isFor && --missing === 0 && this.#campaign === campaign) this.#renew(askedAtMs, wallMs)
    }
    for (const { id } of members) {
      this.#send(REQUEST, sentAtMs, id, ({ applied, faulty }) => {
        if (applied > 0 || faulty[0]?.reason === 'deferred') this.#reachedAtMs.set(id, clock.monotonic())
        count(applied > 0)
      })
    }
    count(this.#ballot.vote(local.id, sentAtMs, askedAtMs))
  }

  #reachesQuorum(): boolean {
    const nowMs = this.#deps.clock.monotonic()
    for (const [id, atMs] of this.#reachedAtMs) if (nowMs - atMs >= LEASE_MS) this.#reachedAtMs.delete(id)
    return this.#reachedAtMs.size + 1 >= this.#deps.quorum
  }

  #probeQuorum(): void {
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
    this.#term ??= new AbortController()
    this.#announce()
  }

  /** Emits `elected` once in each term, as soon as it has a listener. */
  #announce(): void {
    const signal = this.#term?.signal
    if (signal === undefined || signal === this.#announced) return
    this.#deps.clock.soon(() => {
      if (signal !== this.signal || signal === this.#announced || this.listenerCount('elected') === 0) return
      this.#announced = signal
      this.#guard.emit('elected', signal)
    })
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
    else if (quorum === 0 ? mayLead() && !this.#isInMinority : this.#campaign !== undefined) return 'deferred'
    return this.#ballot.vote(id, sentAtMs, clock.monotonic()) ? 'applied' : 'deferred'
  }

  #refuseOtherQuorum(member: string): 'deferred' {
    const warning = `${member} has another quorum for ${this.#topic.name.slice(1)}, so it gets no vote from this member`
    this.#warnings.emit('TRIBELINE_QUORUM', warning)
    return 'deferred'
  }

  #message(kind: number, atMs: number): Buffer {
    const message = Buffer.alloc(MESSAGE_BYTES, kind)
    message.writeDoubleBE(atMs, message.writeUInt16BE(this.#deps.quorum, 1))
    return message
  }

  #send(kind: number, atMs: number, to?: MemberId, settled?: (receipt: SendReceipt) => void): void {
    const message = this.#message(kind, atMs)
    // If the channel was destroyed, the lease runs out.
    unlessStopped(() =>
      this.#topic.send(message, to === undefined ? {} : { to: [to], ack: 'applied', timeoutMs: RESPONSE_MS }, settled),
    )
  }
}
