import { Emitter } from '../../base/emitter.js'
import { ListenerGuard } from '../../base/listener-guard.js'
import type { RequestQueue } from '../../base/load/request-queue.js'
import type { Listener, Runtime, Timer, WaitMeter } from '../../base/runtime/runtime.js'
import { Scheduler } from '../../base/runtime/scheduler.js'
import { untilTick } from '../../base/runtime/tick.js'
import { Warnings, warn } from '../../base/warnings.js'
import type { Channel } from '../../channel/channel.js'
import type { Member, MemberId } from '../../channel/membership/member.js'
import type { Topic } from '../../channel/topic.js'
import { serveAgent } from './agent.js'
import { Clients } from './clients.js'
import {
  decodeClientNote,
  decodeStatus,
  encodeClientNote,
  encodeStatus,
  isNews,
  NOTED_MAX,
  type Status,
} from './notes.js'
import { checkClientWeight, type RebalanceOptions } from './options.js'
import { planMoves, type ServerLoad } from './plan.js'
import { Returns, SpareWeight } from './spare-weight.js'

const TOPIC = '~balance'
/** How often members check whether clients should move. */
const ROUND_MS = 5_000
const NOTES_MS = 100

const BACK =
  'Clients that were sent to other members came back: the load balancer does not follow the route cookie, ' +
  'or clients reach this member without it'

interface BalanceHost {
  readonly name: string
  readonly state: string
  readonly channel: Channel
  readonly requestQueue: RequestQueue | undefined
  on(event: 'stateChanged', listener: () => void): unknown
}

/** Counters and metrics at one moment. Counters count since the start of this process. */
export interface RebalanceStats {
  /** Whether clients move in this cluster. */
  readonly isOn: boolean
  /** Why this member has stopped moving clients. Undefined: it has not. */
  readonly stopped: string | undefined
  /** Clients that used this member in the last minute. */
  readonly clients: number
  /** The present weight in percent: 100 for a member with weight 1 whose requests do not wait. */
  readonly weight: number
  /** Clients that this member sent to others. */
  readonly movedAway: number
  /** Clients that others sent to this member. */
  readonly movedHere: number
  /** Clients that came back, although their cookie named another member. */
  readonly returned: number
}

/** Events of a {@link Rebalancer}. */
export interface RebalanceEvents {
  /** This member sent so many clients to another one, which has this name. */
  moved: [clients: number, to: string]
  /** Somebody let clients move, or keeps them where they are, in the whole cluster. `atMs`: when, by the cluster's clock. */
  switched: [isOn: boolean, atMs: number]
  /** This member does not move clients any more, because its load balancer does not follow the cookie. */
  stopped: [reason: string]
  /** A listener of another event threw or rejected. Without a listener for this event, the error is a warning. */
  listenerError: [error: unknown, event: string]
}

/** Moves clients between the members, so that each has its share; see the option `rebalance`. */
export class Rebalancer extends Emitter<RebalanceEvents> {
  /** Whether clients are sent elsewhere by a redirect, and not by the cookie of a response. @internal */
  readonly redirects: boolean
  readonly #guard: ListenerGuard<RebalanceEvents> = new ListenerGuard(this)
  readonly #host: BalanceHost
  readonly #runtime: Runtime
  readonly #options: Required<RebalanceOptions>
  readonly #clients: Clients
  readonly #spare: SpareWeight
  readonly #wait: WaitMeter | undefined
  readonly #topic: Topic
  readonly #others = new Map<MemberId, Status & { readonly name: string }>()
  readonly #notes = new Map<string, { readonly sent: string[]; readonly arrived: string[] }>()
  #noteTimer: Timer | undefined
  #roundTimer: Timer | undefined
  #agent: Listener | undefined
  /** The last status that went to all members of a large group. */
  #sentToAll: Status | undefined
  #weight: number
  readonly #warnings = new Warnings()
  #isClosed = false
  #isReached = false
  #decision = { isOn: true, decidedAtMs: 0 }
  #stopped: string | undefined
  #returns = new Returns()
  /** Since the last round: servers to which clients were sent and from which they came back. */
  #returnedFrom: string[] = []
  #movedBefore = 0
  #movedAway = 0
  #movedHere = 0
  #returned = 0

  /** `host` is a running member. @internal */
  constructor(host: BalanceHost, runtime: Runtime, options: Required<RebalanceOptions>) {
    super()
    this.#host = host
    this.#runtime = runtime
    this.#options = options
    this.#weight = options.weight
    this.redirects = options.how === 'redirect'
    this.#spare = new SpareWeight(options.waitMs)
    this.#wait = options.waitMs === 0 ? undefined : runtime.measureWaits?.()
    this.#clients = new Clients(host.name, {
      sent: (id, server) => {
        this.#movedAway++
        this.#note(server, 'sent', id)
      },
      arrived: (id, server) => this.#note(server, 'arrived', id),
      returned: server => {
        this.#returned++
        this.#returnedFrom.push(server)
      },
    })
    this.#topic = host.channel.topic(TOPIC, {
      receive: (payload, from) => this.#receive(payload, from),
      borrows: true,
      advertise: () => encodeStatus(this.#status()),
      needsAll: () => this.#hasNews(),
      advertised: (bytes, from) => this.#learn(decodeStatus(bytes), from),
      memberDisappeared: ({ id, name }) => {
        this.#others.delete(id)
        this.#clients.lose(name)
      },
    })
    // A member that drains gives its clients away.
    host.on('stateChanged', () => this.#plan())
    this.#round()
  }

  /** Whether clients move in this cluster. */
  get isOn(): boolean {
    return this.#decision.isOn
  }

  /** Lets clients move, or keeps them where they are, in the whole cluster. Lasts until all members have stopped. */
  setOn(isOn: boolean): void {
    this.#decide({ isOn, decidedAtMs: Math.max(this.#topic.clusterTime(), this.#decision.decidedAtMs + 1) })
  }

  /** The option `weight`, or the value of the last `setWeight`. @internal */
  get weight(): number {
    return this.#weight
  }

  /**
   * Changes this member's share of the clients; see the option `rebalance.weight`. With 0, all its clients go to others.
   *
   * @throws {InvalidOptionError} if it is not a whole number from 0 to 100
   */
  setWeight(weight: number): void {
    checkClientWeight(weight)
    this.#weight = weight
    this.#plan()
  }

  /** Returns a copy of the current metrics. */
  stats(): RebalanceStats {
    const { clients, weight, isOn } = this.#status()
    return {
      ...{ isOn, stopped: this.#stopped, clients, weight },
      ...{ movedAway: this.#movedAway, movedHere: this.#movedHere, returned: this.#returned },
    }
  }

  /**
   * For the middleware, with each response: notes the request, and returns the member that the client's cookie should name.
   * `route`: the one that it names. `formerId`: the id in the client's session cookie. Without it the
   * client cannot be redirected, so its cookie is changed.
   * @internal
   */
  answer(id: string, route: string | undefined, formerId: string | undefined): string {
    this.#isReached = true
    if (formerId !== undefined && formerId !== id) this.#clients.rename(formerId, id)
    const nowMs = this.#now()
    const member = this.#clients.use(id, route, nowMs)
    const isRedirected = this.redirects && formerId !== undefined
    if (member !== this.#host.name || isRedirected || !this.#clients.move(id, route, nowMs)) return member
    return this.#clients.use(id, route, nowMs)
  }

  /** For the middleware, before a page is made: whether the client should get it from another member. @internal */
  sendsAway(id: string, route: string | undefined): boolean {
    return this.redirects && this.#clients.move(id, route, this.#now())
  }

  /** Ends it. The cluster calls this when it leaves. @internal */
  close(): void {
    this.#isClosed = true
    this.#roundTimer?.cancel()
    this.#noteTimer?.cancel()
    this.#wait?.stop()
    this.#agent?.close()
    this.#topic.close()
  }

  #now(): number {
    return this.#runtime.clock.monotonic()
  }

  #status(): Status {
    const isReady = this.#host.state === 'ready'
    return {
      clients: this.#clients.count(this.#now()),
      weight: isReady ? Math.round(this.#weight * this.#spare.part * 100) : 0,
      isReached: this.#isReached,
      ...this.#decision,
    }
  }

  #hasNews(): boolean {
    // In a small group, each plan can rest on the latest status of all members.
    if (!this.#topic.group.isLargeGroup) return true
    const status = this.#status()
    if (this.#sentToAll !== undefined && !isNews(status, this.#sentToAll)) return false
    this.#sentToAll = status
    return true
  }

  #round(): void {
    const nowMs = this.#now()
    if (this.#wait !== undefined) this.#spare.note(this.#wait.read() + (this.#host.requestQueue?.waitMs ?? 0), nowMs)
    this.#judge()
    this.#plan()
    void this.#openAgent()
    this.#roundTimer = this.#runtime.clock.setTimer(untilTick(nowMs, ROUND_MS), () => this.#round())
  }

  #plan(): void {
    if (!this.isOn || this.#stopped !== undefined) return this.#clients.want([])
    const { name } = this.#host
    const loads: ServerLoad[] = [{ name, ...this.#status() }, ...this.#others.values()]
    this.#clients.want(planMoves(loads).filter(({ from }) => from === name))
  }

  /** Stops moving clients if they come back. Returns do not count if their server has left or the load balancer does not know it yet. */
  #judge(): void {
    const returns = this.#returnedFrom.filter(server =>
      [...this.#others.values()].some(({ name, isReached, weight }) => name === server && isReached && weight > 0),
    ).length
    const isPointless = this.#returns.add(this.#movedAway - this.#movedBefore, returns)
    this.#movedBefore = this.#movedAway
    this.#returnedFrom = []
    if (!isPointless || !this.isOn || this.#stopped !== undefined) return
    this.#stopped = BACK
    warn('TRIBELINE_REBALANCE_STOPPED', `${this.#host.name} does not move clients any more. ${BACK}`)
    this.#guard.emit('stopped', BACK)
  }

  #learn(status: Status, { id, name }: Member): void {
    const wasReached = this.#others.get(id)?.isReached === true
    this.#others.set(id, { name, ...status })
    // The load balancer has just learned of it, and it has no clients yet.
    if (status.isReached && !wasReached) this.#plan()
    if (status.decidedAtMs > this.#decision.decidedAtMs) this.#decide(status)
  }

  #decide({ isOn, decidedAtMs }: Pick<Status, 'isOn' | 'decidedAtMs'>): void {
    this.#decision = { isOn, decidedAtMs }
    Scheduler.of(this.#runtime.clock).wake()
    this.#clients.want([])
    // Whoever switches it on again may have fixed the load balancer.
    this.#stopped = undefined
    this.#returns = new Returns()
    this.#guard.emit('switched', isOn, decidedAtMs)
  }

  #receive(payload: Uint8Array, from: Member): 'applied' {
    const { sent, arrived } = decodeClientNote(payload)
    const nowMs = this.#now()
    this.#movedHere += sent.length
    for (const id of sent) this.#clients.expect(id, nowMs)
    for (const id of arrived) this.#clients.forget(id, from.name, nowMs)
    return 'applied'
  }

  #note(server: string, kind: 'sent' | 'arrived', id: string): void {
    let note = this.#notes.get(server)
    // A client can name any server in its cookie.
    if (note === undefined && !this.#topic.members.some(({ name }) => name === server)) return
    if (note === undefined) this.#notes.set(server, (note = { sent: [], arrived: [] }))
    if (note[kind].length < NOTED_MAX) note[kind].push(id)
    this.#noteTimer ??= this.#runtime.clock.setTimer(NOTES_MS, () => this.#sendNotes())
  }

  #sendNotes(): void {
    this.#noteTimer = undefined
    for (const [server, note] of this.#notes) {
      const to = this.#topic.members.filter(({ name }) => name === server).map(({ id }) => id)
      if (to.length > 0) this.#topic.send(encodeClientNote(note), { to, key: TOPIC })
      if (note.sent.length > 0) this.#guard.emit('moved', note.sent.length, server)
    }
    this.#notes.clear()
  }

  /** If the port is taken, by the process before this one for instance, it is tried again in each round. */
  async #openAgent(): Promise<void> {
    const { agentHost: host, agentPort: port } = this.#options
    if (port === 0 || this.#agent !== undefined) return
    try {
      const agent = await serveAgent(this.#runtime, { host, port }, () => this.#status().weight)
      if (this.#isClosed || this.#agent !== undefined) agent.close()
      else this.#agent = agent
    } catch (error) {
      this.#warnings.emit(
        'TRIBELINE_AGENT_PORT',
        `The load balancer cannot ask for the weight on ${host}:${port}: ${error}`,
      )
    }
  }
}
