import type { Clock } from '../base/runtime/runtime.js'
import type { After } from './coordinator-types.js'
import { ClusterClock } from './membership/cluster-clock.js'
import type { Member, MemberId } from './membership/member.js'
import type { TransportPort } from './transport-port.js'
import type { Welcome } from './wire/messages.js'

interface ClockReaderDeps {
  readonly clock: Clock
  readonly transport: Pick<TransportPort, 'echo'>
  /** Whether the response of a member still counts. */
  isLive(id: MemberId): boolean
  seen(id: MemberId, nowMs: number): void
  diverged(member: Member, aheadMs: number): void
}

const CLOCK_ROUNDS = 8
const CLOCK_ECHO_TIMEOUT_MS = 500
/** Each member's clock is read again after so many heartbeats of 500 ms. */
const CLOCK_EVERY_HEARTBEATS = 10
/** Clocks read again at a time. */
const CLOCKS_AT_ONCE = 8
/** For so long after a pause of this process, handshakes may arrive that have waited for it. */
const BACKLOG_MS = 10_000

/** Keeps the group's time: reads the others' clocks by echoes (Cristian 1989) and feeds the ClusterClock. */
export class ClockReader {
  /** Members turned away for their clocks. */
  divergences = 0
  readonly #deps: ClockReaderDeps
  /** Place in the list of members whose clock is read next. */
  #nextClock = 0
  readonly #clusterClock: ClusterClock
  /** How far the uptime was ahead of the monotonic clock at the last check. */
  #uptimeAheadMs: number
  #resumedMs = Number.NEGATIVE_INFINITY

  constructor(deps: ClockReaderDeps) {
    this.#deps = deps
    const nowMs = deps.clock.monotonic()
    this.#clusterClock = new ClusterClock(deps.clock.wall(), nowMs)
    this.#uptimeAheadMs = (deps.clock.uptime?.() ?? nowMs) - nowMs
  }

  /** Do not keep the result: this getter first checks whether the machine was suspended. */
  get clusterClock(): ClusterClock {
    this.#poll(this.#deps.clock.monotonic())
    return this.#clusterClock
  }

  time(): number {
    const nowMs = this.#deps.clock.monotonic()
    this.#poll(nowMs)
    return this.#clusterClock.time(nowMs)
  }

  /** If this member is alone, or all members are new, its time is settled after `settleAfterMs`. */
  start(after: After, settleAfterMs: number): void {
    after(settleAfterMs, () => this.clusterClock.settle(this.#deps.clock.monotonic()))
  }

  /** This process was paused until now. */
  resumed(nowMs: number): void {
    this.#resumedMs = nowMs
  }

  /** Whether a member's clock is too far from the group's to let it join. If so, it is counted and reported. */
  diverges(member: Member, clusterTime: number, settled: boolean, nowMs: number): boolean {
    this.clusterClock.reported(clusterTime, settled, nowMs)
    if (!this.clusterClock.diverges(clusterTime, settled, nowMs)) return false
    const aheadMs = this.clusterClock.aheadMs(clusterTime, nowMs)
    // A time that has waited for this process looks like a clock that is behind. A later handshake tells them apart.
    if (aheadMs < 0 && nowMs - this.#resumedMs < BACKLOG_MS) return true
    this.divergences++
    this.#deps.diverged(member, aheadMs)
    return true
  }

  welcomed({ member, clusterTime, clockSettled }: Welcome, sentMs: number, receivedMs: number): void {
    this.clusterClock.sample(member.id, clockSettled, { sentMs, receivedMs, peerTimeMs: clusterTime })
  }

  /** Reads a new member's clock several times in a row; fewer times in a large group, where many clocks are read. */
  readOften(member: Member, settled: boolean, members = 1): void {
    this.#read(member, settled, Math.min(CLOCK_ROUNDS, Math.ceil((2 * CLOCK_ROUNDS) / members)))
  }

  /** Call after heartbeat number `count`. Reads the other clocks again when that is due; one or a few in turn. */
  readAgain(members: readonly Member[], count: number, frequencyMs: number, isOneEnough = false): void {
    if (count % Math.max(1, Math.round((CLOCK_EVERY_HEARTBEATS * 500) / frequencyMs)) !== 0) return
    const atOnce = isOneEnough ? 1 : CLOCKS_AT_ONCE
    const first = members.length > atOnce ? this.#nextClock % members.length : 0
    this.#nextClock = first + atOnce
    const inTurn = [...members.slice(first), ...members.slice(0, first)]
    for (const member of inTurn.slice(0, atOnce)) this.#read(member, true, 1)
  }

  #poll(nowMs: number): void {
    const { clock } = this.#deps
    if (!this.#clusterClock.poll(clock.recentWall(), nowMs) || clock.uptime === undefined) return
    const aheadMs = clock.uptime() - nowMs
    this.#clusterClock.slept(aheadMs - this.#uptimeAheadMs)
    this.#uptimeAheadMs = aheadMs
  }

  #read(member: Member, settled: boolean, rounds: number): void {
    const { clock, transport } = this.#deps
    const sentMs = clock.monotonic()
    transport.echo(member, CLOCK_ECHO_TIMEOUT_MS, peerTimeMs => {
      if (!this.#deps.isLive(member.id)) return
      const receivedMs = clock.monotonic()
      if (peerTimeMs !== undefined) {
        this.#deps.seen(member.id, receivedMs)
        this.clusterClock.sample(member.id, settled, { sentMs, receivedMs, peerTimeMs })
        if (rounds > 1) return this.#read(member, settled, rounds - 1)
      }
      if (settled) this.clusterClock.settle(receivedMs)
    })
  }
}
