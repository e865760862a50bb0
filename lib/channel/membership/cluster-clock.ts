import type { MemberId } from './member.js'

/** The limits of the cluster clock. */
export const clusterClockDefaults = {
  /** The clock moves towards its peers by at most this many milliseconds a second. */
  slewMsPerSecond: 1,
  /** Settled clocks that differ by more than this many milliseconds cannot be in one group. */
  skewMaxMs: 10_000,
  /** Round trips kept per peer; the fastest counts. */
  samplesMax: 8,
  peersMax: 1_024,
} as const

/** A smaller jump of the wall clock against the monotonic one is ignored. */
const JUMP_MS = 1_000
/** After a jump of the wall clock, the time counts as unsettled for this long. */
const DOUBT_MS = 30_000

/** One reading of a peer's clock. Times of our own are monotonic milliseconds. */
interface ClockSample {
  readonly sentMs: number
  readonly receivedMs: number
  /** The peer's cluster time somewhere between the two. */
  readonly peerTimeMs: number
}

interface Reading {
  readonly roundTripMs: number
  /** Peer's cluster time minus our un-slewed time base. */
  readonly offsetMs: number
}

interface Peer {
  settled: boolean
  readonly readings: Reading[]
}

/**
 * The time the group agrees on: the wall clock at the start, the monotonic time since, and an offset that changes slowly.
 * So neither NTP nor `date -s` reaches a stamp. The offset to a peer comes from the fastest of the last round trips
 * (Cristian 1989).
 *
 * It steps in one case, and only forwards: the monotonic clock may leave out the time in which the machine was suspended.
 * The wall clock is then ahead, as it also is if somebody sets it. So it only counts if the host knows how long it slept,
 * or if a settled peer agrees.
 */
export class ClusterClock {
  readonly #baseMs: number
  readonly #peers = new Map<MemberId, Peer>()
  #offsetMs = 0
  #targetMs = 0
  #slewedAtMs: number
  #settled = false
  /** How far the wall clock was ahead of the monotonic one at the last check. */
  #wallAheadMs: number
  /** How far the wall clock may be ahead without a sign of missing time. It falls if the wall clock is set back. */
  #explainedAheadMs: number
  /** How much time may be missing here. While in doubt it does not become less, because somebody may set the wall clock back. */
  #missingMs = 0
  #doubtedUntilMs = Number.NEGATIVE_INFINITY

  /** @param wallMs the host's wall clock at start; @param monotonicMs the monotonic clock at that instant */
  constructor(wallMs: number, monotonicMs: number) {
    this.#baseMs = wallMs - monotonicMs
    this.#wallAheadMs = this.#baseMs
    this.#explainedAheadMs = this.#baseMs
    this.#slewedAtMs = monotonicMs
  }

  /** Whether the time is the group's, as far as is known: others may go by it. */
  get settled(): boolean {
    return this.#settled && this.#slewedAtMs >= this.#doubtedUntilMs
  }

  /** How far the time will step back when it settles, as far as is known. Infinity before the first reading, and 0 once it has settled. */
  get leadMs(): number {
    return this.#settled ? 0 : this.#peers.size === 0 ? Infinity : -this.#agreedOffsetMs()
  }

  /** Checks the wall clock. Returns true if it has jumped ahead, so that time may be missing here. */
  poll(wallMs: number, nowMs: number): boolean {
    const aheadMs = wallMs - nowMs
    const jumped = aheadMs - this.#wallAheadMs >= JUMP_MS
    this.#wallAheadMs = aheadMs
    this.#explainedAheadMs = Math.min(this.#explainedAheadMs, aheadMs)
    const missingMs = aheadMs - this.#explainedAheadMs
    this.#missingMs = nowMs < this.#doubtedUntilMs ? Math.max(this.#missingMs, missingMs) : missingMs
    if (jumped) this.#doubtedUntilMs = nowMs + DOUBT_MS
    return jumped
  }

  /** The machine was suspended for `ms`. Adds as much of that as the wall clock shows to be missing. */
  slept(ms: number): void {
    const missingMs = Math.min(ms, this.#missingMs)
    if (missingMs < JUMP_MS) return
    this.#missingMs -= missingMs
    this.#explainedAheadMs = Math.min(this.#explainedAheadMs + missingMs, this.#wallAheadMs)
    this.#offsetMs += missingMs
    this.#targetMs = this.#offsetMs
    this.#doubtedUntilMs = Number.NEGATIVE_INFINITY
    // These readings were measured against the time without the suspension.
    for (const peer of this.#peers.values()) peer.readings.length = 0
  }

  /** Call with a peer's time. Catches up with it if time may be missing here. */
  reported(peerTimeMs: number, peerSettled: boolean, nowMs: number): void {
    if (this.#settled && peerSettled) this.slept(this.aheadMs(peerTimeMs, nowMs))
  }

  /** Cluster time in whole milliseconds since the epoch. */
  time(nowMs: number): number {
    this.#slew(nowMs)
    return Math.floor(this.#baseMs + nowMs + this.#offsetMs)
  }

  /** Milliseconds `peerTimeMs` is ahead of our own time. */
  aheadMs(peerTimeMs: number, nowMs: number): number {
    return peerTimeMs - this.time(nowMs)
  }

  /** Whether a settled peer's time is too far from our own settled time for the two to be in one group. */
  diverges(peerTimeMs: number, peerSettled: boolean, nowMs: number): boolean {
    return this.#settled && peerSettled && Math.abs(this.aheadMs(peerTimeMs, nowMs)) > clusterClockDefaults.skewMaxMs
  }

  /** Takes a reading of a peer. Readings of a settled clock that differ too much are ignored; false then. */
  sample(id: MemberId, peerSettled: boolean, sample: ClockSample): boolean {
    if (!Number.isFinite(sample.peerTimeMs) || sample.receivedMs < sample.sentMs) return false
    this.reported(sample.peerTimeMs, peerSettled, sample.receivedMs)
    if (this.diverges(sample.peerTimeMs, peerSettled, sample.receivedMs)) return false
    let peer = this.#peers.get(id)
    if (!peer) {
      if (this.#peers.size >= clusterClockDefaults.peersMax) return false
      peer = { settled: peerSettled, readings: [] }
      this.#peers.set(id, peer)
    }
    if (peerSettled && !peer.settled) {
      // What it said before it settled may have been stepped since.
      peer.settled = true
      peer.readings.length = 0
    }
    const roundTripMs = sample.receivedMs - sample.sentMs
    const offsetMs = sample.peerTimeMs + roundTripMs / 2 - (this.#baseMs + sample.receivedMs)
    peer.readings.push({ roundTripMs, offsetMs })
    if (peer.readings.length > clusterClockDefaults.samplesMax) peer.readings.shift()
    this.#retarget(sample.receivedMs)
    return true
  }

  forget(id: MemberId): void {
    this.#peers.delete(id)
  }

  /** Ends the joining: takes the median of the settled peers, or else of all and ourselves, where two newcomers choose the later clock. */
  settle(nowMs: number): void {
    if (this.#settled) return
    this.#slew(nowMs)
    this.#offsetMs = this.#agreedOffsetMs()
    this.#targetMs = this.#offsetMs
    this.#settled = true
    for (const peer of this.#peers.values()) if (!peer.settled) peer.readings.length = 0
  }

  #agreedOffsetMs(): number {
    const settled = this.#offsets(true)
    return settled.length > 0 ? median(settled) : median([0, ...this.#offsets(false)])
  }

  #retarget(nowMs: number): void {
    if (!this.#settled) return
    this.#slew(nowMs)
    // Our own clock has a vote too; a majority that agrees pulls the rest, nobody chases one straggler.
    const { skewMaxMs } = clusterClockDefaults
    const near = this.#offsets(true).filter(offset => Math.abs(offset - this.#offsetMs) <= skewMaxMs)
    this.#targetMs = near.length === 0 ? this.#offsetMs : median([this.#offsetMs, ...near])
  }

  #offsets(settledOnly: boolean): number[] {
    const offsets: number[] = []
    for (const peer of this.#peers.values()) {
      if (peer.readings.length === 0 || (settledOnly && !peer.settled)) continue
      offsets.push(peer.readings.reduce((best, r) => (r.roundTripMs <= best.roundTripMs ? r : best)).offsetMs)
    }
    return offsets
  }

  #slew(nowMs: number): void {
    const elapsedMs = nowMs - this.#slewedAtMs
    if (elapsedMs <= 0) return
    this.#slewedAtMs = nowMs
    const stepMs = (elapsedMs * clusterClockDefaults.slewMsPerSecond) / 1_000
    const awayMs = this.#targetMs - this.#offsetMs
    this.#offsetMs += Math.max(-stepMs, Math.min(stepMs, awayMs))
  }
}

/** The upper median. */
function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b)
  return sorted[Math.floor(sorted.length / 2)] ?? 0
}
