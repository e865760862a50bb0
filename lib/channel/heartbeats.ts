import debugging from 'debug'
import { hashText } from '../base/collections/hash64.js'
import type { Clock } from '../base/runtime/runtime.js'
import { Scheduler, type Ticker } from '../base/runtime/scheduler.js'
import { Audience } from './audience.js'
import type { After } from './coordinator-types.js'
import { alarmMark, hasMark, NO_DATAGRAMS, ON_RING, withMark } from './heartbeat-marks.js'
import type { Health } from './membership/local-health.js'
import type { Member, MemberId } from './membership/member.js'
import type { HeardVia } from './membership/member-table-types.js'
import type { MembershipService } from './membership/membership-service.js'
import type { Ring } from './membership/ring.js'
import type { TransportPort } from './transport-port.js'
import type { Heartbeat } from './wire/messages.js'

interface HeartbeatDeps {
  readonly clock: Clock
  readonly service: MembershipService
  readonly transport: Pick<TransportPort, 'control'>
  readonly after: After
  readonly ring: Ring
  readonly frequencyMs: number
  /** How long a member's wish for heartbeats over its connection holds. */
  readonly dropTimeMs: number
  local(): Member
  members(): readonly Member[]
  /** Whether the member's own datagrams stay away; see `MemberTable.datagramsMissing`. */
  datagramsMissing(id: MemberId, nowMs: number): boolean
  content(leaving: boolean): Omit<Heartbeat, 'count'>
  /** See `TopicListener.needsAll`. */
  needsAll(): boolean
  readonly health: Health
  sent(count: number): void
}

/**
 * A member hears about this many heartbeats a second. So in a group of 9 or more, each member sends fewer of them. A
 * killed process is noticed by its connections, not by this.
 */
const HEARD_PER_SECOND = 16
/** But the gap stays below this share of `dropTimeMs`, so that a single lost datagram makes nobody suspicious. */
const GAP_SHARE = 0.4
/** The same on a host without free CPU, where the heartbeats of a large group take a fifth of it. */
const BUSY_GAP_SHARE = 0.8
/** The gap of a calm member in a small group. */
const CALM_GAP_MS = 1_000
/** Urgent heartbeats are no closer than this. */
const KICK_GAP_MS = 20

const debug = debugging('tribeline:membership')

/**
 * Sends our heartbeats to their `Audience`: by the membership service, and over the control connection to members that multicast does
 * not reach. The member on either end may notice that, and then asks the other one for heartbeats over the connection.
 */
export class Heartbeats {
  readonly #deps: HeartbeatDeps
  readonly #audience: Audience
  /** Members that asked for heartbeats over the connection, and until when. At most one entry a live member. */
  readonly #datagramsUnheardBy = new Map<MemberId, number>()
  readonly #warned = new Set<MemberId>()
  #count = 0
  #lastMs = Number.NEGATIVE_INFINITY
  #kicked = false
  #ticker: Ticker | undefined

  constructor(deps: HeartbeatDeps) {
    this.#deps = deps
    this.#audience = new Audience(deps.ring, deps.dropTimeMs)
  }

  get count(): number {
    return this.#count
  }

  start(): void {
    this.includeAll()
    this.send(false)
    const { clock, local } = this.#deps
    const scheduler = Scheduler.of(clock)
    // The members of one host wake up together, and hear each other while they are awake. Each host has a moment of its own.
    scheduler.align(hashText(local().host, 0) >>> 0)
    const gapMs = (): number => this.#gapMs()
    this.#ticker = scheduler.add({
      get tickMs() {
        return gapMs()
      },
      get sleepMs() {
        return Math.max(CALM_GAP_MS, gapMs())
      },
      isBusy: () => !this.#audience.isCalm(clock.monotonic()),
      run: () => this.send(false),
    })
  }

  stop(): void {
    this.#ticker?.cancel()
  }

  send(leaving: boolean): void {
    const { clock, service, ring, members } = this.#deps
    const nowMs = clock.monotonic()
    this.#lastMs = nowMs
    const plain = this.#next(leaving)
    // An advertisement for all may be in this heartbeat alone.
    if (this.#deps.needsAll()) this.#audience.includeAll(nowMs)
    const { direct, others, isMulticast, isRing } = this.#audience.next(members(), nowMs)
    const heartbeat = isRing ? withMark(plain, ON_RING) : plain
    if (isMulticast || leaving) service.broadcast(heartbeat)
    for (const member of direct) this.#write(member, heartbeat)
    for (const member of others) {
      if (service.broadcasts && this.#deps.datagramsMissing(member.id, nowMs)) {
        if (!ring.isOn) this.#warn(member)
        this.#write(member, withMark(heartbeat, NO_DATAGRAMS))
      } else if (!service.broadcasts || this.#datagramsUnheardBy.has(member.id)) this.#write(member, heartbeat)
    }
    this.#deps.sent(this.#count)
  }

  /** Reports these members as silent to all members. */
  alarm(ids: readonly MemberId[]): void {
    const heartbeat = withMark(withMark(this.#next(false), ON_RING), alarmMark(ids))
    for (const member of this.#deps.members()) this.#write(member, heartbeat)
  }

  includeAll(): void {
    if (this.#audience.includeAll(this.#deps.clock.monotonic())) this.kick()
  }

  include(id: MemberId): void {
    this.#audience.include(id, this.#deps.clock.monotonic())
    this.#ticker?.hurry()
  }

  /** Sends the next one to all now, or as soon as the last is 20 ms old. */
  kick(): void {
    this.#audience.includeAll(this.#deps.clock.monotonic())
    this.#ticker?.hurry()
    if (this.#kicked) return
    this.#kicked = true
    const waitMs = Math.max(0, this.#lastMs + KICK_GAP_MS - this.#deps.clock.monotonic())
    this.#deps.after(waitMs, () => {
      this.#kicked = false
      this.send(false)
    })
  }

  /** A live member's heartbeat: notes its wishes, even when the same heartbeat came by datagram first. */
  heard(heartbeat: Heartbeat, via: HeardVia, nowMs: number): void {
    const { id } = heartbeat.member
    if (!hasMark(heartbeat, ON_RING)) this.include(id)
    if (via === 'connection' && hasMark(heartbeat, NO_DATAGRAMS))
      this.#datagramsUnheardBy.set(id, nowMs + this.#deps.dropTimeMs)
  }

  forget(id: MemberId): void {
    this.#datagramsUnheardBy.delete(id)
    this.#warned.delete(id)
  }

  sweep(nowMs: number): void {
    for (const [id, untilMs] of this.#datagramsUnheardBy) if (untilMs <= nowMs) this.#datagramsUnheardBy.delete(id)
  }

  #next(leaving: boolean): Heartbeat {
    return { ...this.#deps.content(leaving), count: ++this.#count }
  }

  #write(member: Member, heartbeat: Heartbeat): void {
    this.#deps.transport.control(member, { kind: 'heartbeat', heartbeat }, !this.#deps.ring.isQuiet)
  }

  #gapMs(): number {
    const { frequencyMs, dropTimeMs, health } = this.#deps
    const wantedMs = ((this.#deps.members().length + 1) * 1_000) / HEARD_PER_SECOND
    return Math.max(frequencyMs, Math.min(wantedMs, dropTimeMs * (health.slowdown > 1 ? BUSY_GAP_SHARE : GAP_SHARE)))
  }

  #warn(member: Member): void {
    if (this.#warned.has(member.id)) return
    this.#warned.add(member.id)
    debug('%s is alive but its multicast does not arrive; heartbeats go over the connection', member.name)
  }
}
