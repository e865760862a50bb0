import { AsyncLocalStorage } from 'node:async_hooks'
import type { IncomingMessage } from 'node:http'
import { QueueMap } from '../collections/queue-map.js'
import type { Clock } from '../runtime/runtime.js'
import { traceWait } from '../trace.js'
import { hasUnreadBody, mustNotWait, pauseConnection } from './waiting-request.js'

/**
 * A turn of this length engages the queue. Node reads sockets in any order, so the next requests could overtake a write or a logout
 * that has arrived during such a turn.
 */
const BUSY_TURN_MS = 50
/** For how long a sign of load counts. Load comes in bursts, and not every long turn is measured. */
const RECENT_MS = 2_000
/** At first only turns beyond this length are split, so that an application that sheds load by the event loop delay sees that delay. */
const LONG_TURN_MS = 350
/** If a backlog lasts for `afterMs`, nobody sheds load, and the turns become short. They stay so while requests wait for `waitMs`. */
const OVERLOADED = { afterMs: 3_500, waitMs: 100 }
const SHORT_TURN_MS = 25
/** Measuring a turn costs a callback. It begins only after so much work in which the event loop was never idle. */
const UNMEASURED = { ms: 20, calls: 16 }
/** A turn can serve twice as many requests as the last one, and so many more. */
const SPARE_CALLBACKS = 16
/** Beyond this length of a lane, each arrival releases the oldest request. The turns then grow, which slows the clients down. */
const LANE_MAX = 10_000

/** How long one lane is served before the next. */
const LANE_MS = 10
const LANES = ['resumed', 'new', 'session', 'limiter', 'cache'] as const

/**
 * The lanes share the time equally. A backlog forms only in the first lane that requests meet, so their later calls do not wait behind
 * it. That lane is `new`, unless the application awaits something else first. `resumed`: the request has left the queue before, and
 * has since waited for another process.
 */
export type Lane = (typeof LANES)[number]

interface QueueDeps {
  readonly clock: Pick<Required<Clock>, 'monotonic' | 'soon' | 'next' | 'idleMs'>
  mayEngage(): boolean
  /** Called when the process becomes overloaded. */
  overloaded(): void
  /** Called after a long turn, if the queue may not engage. */
  prevented(): void
}

/** One callback of the event loop with its promises. */
interface Tick {
  /** The request that a server has read in it. */
  readonly arriving?: IncomingMessage
  /** For each request, the wait that its calls share. */
  waits?: Map<object | undefined, Promise<void>>
}

interface Turn {
  readonly beganMs: number
  /** How long other work ran before the first request was released. */
  otherMs?: number
  arrived: number
  served: number
  /** The pauses that can wait until sockets are read again. Undefined if that happens before the first request is released. */
  readonly pauses: (() => void)[] | undefined
}

/**
 * Keeps the turns of the event loop short in a traffic peak. Node serves all waiting requests in one turn, which can take seconds. In
 * that time a member reads and confirms nothing, so the others take it for stopped. Here the same requests wait for later turns.
 */
export class RequestQueue {
  readonly #deps: QueueDeps
  /** For each lane: the functions that release its requests, with their times of arrival. */
  readonly #lanes = LANES.map(() => new QueueMap<() => void, number>())
  /** The lane that is being served, and for how long it has been. */
  #current = { at: 0, usedMs: 0 }
  #waiting = 0
  #turn: Turn | undefined
  /** How many requests the next turn can serve. */
  #callbacks = SPARE_CALLBACKS
  readonly #unmeasured = { idleMs: -1, sinceMs: 0, calls: 0 }
  /** Until then, all requests pass through the queue. They run at the end of a turn, after the messages of the other members. */
  #engagedUntilMs = -Infinity
  /** For how long requests have kept queueing. */
  #backlogMs = 0
  #longWaitAtMs = -Infinity
  #requestAtMs = -Infinity
  #tick: Tick | undefined
  /** Tells apart requests that continue in one tick, as after pipelined replies. It slows promises, so it is on only in a peak. */
  readonly #context = new AsyncLocalStorage<object>()
  /** Whether a caller has needed the context. Our own middleware knows its request. */
  #usesContext = false
  #released: IncomingMessage | undefined
  /** When the request that is running now was released. */
  #releasedAtMs: number | undefined

  constructor(deps: QueueDeps) {
    this.#deps = deps
  }

  /** Whether the running code belongs to a request that has just been released. */
  get isServing(): boolean {
    return this.#releasedAtMs !== undefined
  }

  /** The request to which the running code belongs, if it has just been read. */
  get arriving(): IncomingMessage | undefined {
    return this.#tick?.arriving
  }

  /** The request to which the running code belongs, if it has just been read or released. */
  get request(): IncomingMessage | undefined {
    return this.isServing ? this.#released : this.arriving
  }

  /** Call it when a server has read a request. Returns whether the queue is engaged. */
  arrive(request: IncomingMessage): boolean {
    const nowMs = this.#deps.clock.monotonic()
    this.#beginTick({ arriving: request })
    this.#requestAtMs = nowMs
    const isEngaged = this.#isEngaged(nowMs)
    if (!this.#usesContext) return isEngaged
    if (isEngaged) this.#context.enterWith({})
    else this.#context.disable()
    return isEngaged
  }

  /** How long the oldest request has waited. */
  get waitMs(): number {
    const nowMs = this.#deps.clock.monotonic()
    return nowMs - Math.min(...this.#lanes.map(lane => (lane.size === 0 ? nowMs : lane.get(lane.oldest()!)!)))
  }

  /**
   * Call it before the application gets to work on a request. Returns no promise if it may do so at once. Never rejects.
   * `mayDrop`: the caller drops abandoned requests, so it must see a hang-up.
   */
  enter(name: Lane, request: IncomingMessage | undefined = this.arriving, mayDrop = false): Promise<void> | undefined {
    if (this.isServing) return undefined
    const nowMs = this.#deps.clock.monotonic()
    if (name === 'session') this.#requestAtMs = nowMs
    if (request !== undefined && mustNotWait(request)) {
      // Its next calls must not wait either, and Node does not announce an upgrade.
      this.arrive(request)
      return undefined
    }
    if (!this.#engageIfBusy(nowMs)) return undefined
    const lane = this.#lanes[LANES.indexOf(this.arriving ? 'new' : name)]!
    if (lane.size >= LANE_MAX) releaseOldest(lane)
    const turn = this.#turn ?? this.#beginTurn(nowMs, this.#callbacks)
    turn.arrived++
    this.#waiting++
    let resume = request && (!mayDrop || hasUnreadBody(request)) ? pauseConnection(request) : undefined
    const wait = new Promise<void>(resolve => {
      const release = (): void => {
        this.#waiting--
        this.#released = request
        resolve(resume?.())
        // A lane's discarded hash tables keep this function until a major garbage collection, so it must not keep the request.
        request = resume = undefined
      }
      lane.set(release, nowMs)
    })
    return traceWait('queue', wait)
  }

  /**
   * Call it after {@link enter}. A request that is released before the next sockets are read cannot miss a hang-up, and most are. So
   * `pause` is called only if requests outlast the turn, and it must do nothing if its own has left.
   */
  beforeNextRead(request: IncomingMessage | undefined, pause: () => void): void {
    const pauses = request === this.arriving ? this.#turn?.pauses : undefined
    // The socket remembers the address, which the operating system forgets if the client resets the connection.
    void request?.socket?.remoteAddress
    if (pauses === undefined) pause()
    else pauses.push(pause)
  }

  /** As {@link enter}, for a store's call. A request's calls of one tick continue in one tick, because DataLoader batches by it. */
  enterTogether(
    name: Lane,
    request?: IncomingMessage,
    tick: Tick | undefined = this.#tick,
    known?: object,
  ): Promise<void> | undefined {
    this.#usesContext ||= known === undefined
    const caller = known ?? this.#context.getStore()
    if (tick?.waits?.has(caller)) return tick.waits.get(caller)
    const wait = this.enter(name, request)
    if (wait === undefined) return undefined
    const waits = ((tick ?? this.#beginTick({})).waits ??= new Map()).set(caller, wait)
    void wait.then(() => waits.delete(caller))
    return wait
  }

  /** Holds back the result of a store's call. The call itself is not delayed, so calls take effect in their order. */
  hold<T>(name: Lane, result: T | Promise<T>, caller?: object): T | Promise<T> {
    this.#usesContext ||= caller === undefined
    if (!(result instanceof Promise)) return this.enterTogether(name)?.then(() => result) ?? result
    const lane = this.isServing || name === 'resumed' ? 'resumed' : this.arriving ? 'new' : name
    const [request, tick, resume] = [this.request, this.#tick ?? this.#beginTick({}), this.keepPaused()]
    // A page that only writes may have rendered before this call.
    this.#engageIfBusy(this.#deps.clock.monotonic())
    if (resume !== undefined) result.then(resume, resume)
    return result.then(value => this.enterTogether(lane, request, tick, caller)?.then(() => value) ?? value)
  }

  /** Call it if a request goes on to wait for another process. If it has just been released, its client may have hung up long ago. */
  keepPaused(): (() => void) | undefined {
    return this.isServing ? pauseConnection(this.#released) : undefined
  }

  /** Has the next requests wait, if that is allowed. Call it when many are about to continue at once. */
  engage(): boolean {
    const nowMs = this.#deps.clock.monotonic()
    if (!this.#isEngaged(nowMs)) {
      if (!this.#deps.mayEngage()) return false
      this.#backlogMs = 0
    }
    this.#engagedUntilMs = nowMs + RECENT_MS
    return true
  }

  get #isOverloaded(): boolean {
    return this.#backlogMs >= OVERLOADED.afterMs
  }

  #isEngaged(nowMs: number): boolean {
    return nowMs < this.#engagedUntilMs || (this.#turn !== undefined && this.#waiting > 0)
  }

  /** Returns whether the queue is engaged now. */
  #engageIfBusy(nowMs: number): boolean {
    return this.#isEngaged(nowMs) || (this.#measureTurn(nowMs) >= BUSY_TURN_MS && this.engage())
  }

  #beginTick(tick: Tick): Tick {
    const { clock } = this.#deps
    // A callback that a promise schedules comes after all other promises, and before the next socket is read.
    if (this.#tick === undefined) void Promise.resolve().then(() => clock.next(() => (this.#tick = undefined)))
    this.#tick = tick
    return tick
  }

  /** Returns the length of the running turn so far, or 0 if it is not measured yet. */
  #measureTurn(nowMs: number): number {
    // A process that only runs jobs is left alone.
    if (nowMs - this.#requestAtMs > RECENT_MS) return 0
    if (this.#turn !== undefined) return nowMs - this.#turn.beganMs
    const work = this.#unmeasured
    const idleMs = this.#deps.clock.idleMs()
    if (idleMs === work.idleMs) {
      if (++work.calls < UNMEASURED.calls && nowMs - work.sinceMs < UNMEASURED.ms) return 0
      this.#beginTurn(Math.max(work.sinceMs, nowMs - UNMEASURED.ms), 0)
    }
    work.idleMs = idleMs
    work.sinceMs = nowMs
    work.calls = 0
    return 0
  }

  /**
   * Each request is released by a callback of its own, so that its handler has run before the clock is read again.
   * `yieldsFirst`: a turn without requests comes first. Replies to other members then leave at once, and not after all these callbacks.
   */
  #beginTurn(beganMs: number, callbacks: number, yieldsFirst = false): Turn {
    const { clock } = this.#deps
    const turn = { beganMs, arrived: 0, served: 0, pauses: yieldsFirst ? undefined : [] }
    const serve = (): void => this.#serve(turn)
    const schedule = (): void => {
      for (let left = callbacks; left > 0; left--) clock.soon(serve)
      clock.soon(() => this.#endTurn(turn))
    }
    if (yieldsFirst) clock.soon(schedule)
    else schedule()
    this.#turn = turn
    return turn
  }

  #serve(turn: Turn): void {
    if (this.#waiting === 0 && !this.isServing && turn.otherMs !== undefined) return
    const nowMs = this.#endService()
    const otherMs = (turn.otherMs ??= nowMs - turn.beganMs)
    const sliceMs = this.#isOverloaded ? SHORT_TURN_MS : LONG_TURN_MS - otherMs
    // Work that bypasses the queue must not starve it, so the queue gets as much time.
    const untilMs = turn.beganMs + otherMs + Math.max(sliceMs, Math.min(otherMs, LONG_TURN_MS))
    if (nowMs >= untilMs || this.#waiting === 0) return
    while (this.#current.usedMs >= LANE_MS || this.#lanes[this.#current.at]!.size === 0)
      this.#current = { at: (this.#current.at + 1) % LANES.length, usedMs: 0 }
    turn.served++
    this.#releasedAtMs = nowMs
    releaseOldest(this.#lanes[this.#current.at]!)
  }

  /** Charges the request that has just run to its lane. Returns the time. */
  #endService(): number {
    const nowMs = this.#deps.clock.monotonic()
    this.#current.usedMs += nowMs - (this.#releasedAtMs ?? nowMs)
    this.#releasedAtMs = this.#released = undefined
    return nowMs
  }

  #endTurn({ beganMs, otherMs = 0, arrived, served, pauses = [] }: Turn): void {
    if (this.#waiting > 0) for (const pause of pauses) pause()
    const nowMs = this.#endService()
    const turnMs = nowMs - beganMs
    const isWaitLong = this.waitMs >= OVERLOADED.waitMs
    if (isWaitLong) this.#longWaitAtMs = nowMs
    if ((isWaitLong || turnMs >= BUSY_TURN_MS) && !this.engage() && turnMs >= LONG_TURN_MS) this.#deps.prevented()
    this.#turn = undefined
    this.#callbacks = 2 * served + SPARE_CALLBACKS
    if (this.#waiting > 0) this.#beginTurn(nowMs, this.#callbacks, otherMs < turnMs / 4)
    if (this.#isOverloaded && nowMs - this.#longWaitAtMs < RECENT_MS) return
    if (this.#isOverloaded || !isWaitLong) this.#backlogMs = 0
    // While few requests arrive, the application may be shedding the others. A pause counts as one turn.
    else if (2 * arrived >= served) this.#backlogMs += Math.min(turnMs, LONG_TURN_MS)
    if (this.#isOverloaded) this.#deps.overloaded()
  }
}

function releaseOldest(lane: QueueMap<() => void, number>): void {
  const release = lane.oldest()!
  lane.delete(release)
  release()
}
