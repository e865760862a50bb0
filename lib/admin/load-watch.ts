import { type ELDHistogram, monitorEventLoopDelay, performance } from 'node:perf_hooks'
import { getHeapStatistics } from 'node:v8'
import type { Clock, Timer } from '../base/runtime/runtime.js'
import { untilTick } from '../base/runtime/tick.js'
import type { LoadStatus } from './requests.js'

const SAMPLE_MS = 1_000
/** Seconds over which the longest delay and the mean rate of writes are taken. */
const DELAY_SAMPLES = 10
const RATE_SAMPLES = 5
/** The watch ends if nobody has asked for this long. Metrics are mostly collected every minute, or more often. */
const IDLE_MS = 150_000
const RESOLUTION_MS = 20
const NS_PER_MS = 1e6

interface Sample {
  readonly atMs: number
  readonly writes: number
  readonly delayMs: number
  readonly queueWaitMs: number
}

interface Load {
  readonly load: LoadStatus
  readonly writesPerSecond: number
}

/** Measures how busy this process is, once a second, but only while somebody asks. */
export class LoadWatch {
  readonly #clock: Clock
  readonly #writes: () => number
  readonly #queueWaitMs: () => number
  readonly #isSimulated: boolean
  #samples: Sample[] = []
  #delay: ELDHistogram | undefined
  #timer: Timer | undefined
  #askedAtMs = 0
  #loop = performance.eventLoopUtilization()
  #cpu = process.cpuUsage()
  #figures: Omit<LoadStatus, 'delayMs' | 'queueWaitMs'> = {
    eventLoop: 0,
    cpu: 0,
    rssBytes: 0,
    heapBytes: 0,
    heapLimitBytes: 0,
  }
  #waiting: (() => void)[] = []

  /** `writes`: the number of writes so far. `isSimulated`: the real event loop delays no request, so it is not measured. */
  constructor(clock: Clock, writes: () => number, isSimulated = false, queueWaitMs: () => number = () => 0) {
    this.#queueWaitMs = queueWaitMs
    this.#isSimulated = isSimulated
    this.#clock = clock
    this.#writes = writes
  }

  /** Resolves at once, or after the first second if nobody has asked for a while. */
  async read(): Promise<Load> {
    this.#askedAtMs = this.#clock.monotonic()
    if (this.#timer === undefined) this.#start()
    if (this.#samples.length < 2) await new Promise<void>(resolve => this.#waiting.push(resolve))
    const delayMs = Math.max(0, ...this.#samples.slice(1).map(({ delayMs }) => delayMs))
    const queueWaitMs = Math.max(0, ...this.#samples.slice(1).map(({ queueWaitMs }) => queueWaitMs))
    return { load: { ...this.#figures, delayMs, queueWaitMs }, writesPerSecond: this.#rate() }
  }

  /** Ends the measuring. Pending calls of `read` resolve. */
  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#delay?.disable()
    this.#delay = undefined
    this.#resolveWaiting()
    this.#samples = []
  }

  #start(): void {
    this.#delay = this.#isSimulated ? undefined : monitorEventLoopDelay({ resolution: RESOLUTION_MS })
    this.#delay?.enable()
    this.#loop = performance.eventLoopUtilization()
    this.#cpu = process.cpuUsage()
    this.#samples = [{ atMs: this.#askedAtMs, writes: this.#writes(), delayMs: 0, queueWaitMs: 0 }]
    this.#schedule()
  }

  #schedule(): void {
    this.#timer = this.#clock.setTimer(untilTick(this.#clock.monotonic(), SAMPLE_MS), () => this.#sample())
  }

  #sample(): void {
    const atMs = this.#clock.monotonic()
    if (atMs - this.#askedAtMs > IDLE_MS) return this.stop()
    const longestMs = (this.#delay?.max ?? 0) / NS_PER_MS
    this.#delay?.reset()
    const loop = performance.eventLoopUtilization()
    const cpu = process.cpuUsage()
    const wallMs = atMs - (this.#samples.at(-1)?.atMs ?? atMs)
    const { rss, heapUsed } = process.memoryUsage()
    this.#figures = {
      eventLoop: performance.eventLoopUtilization(loop, this.#loop).utilization,
      cpu: wallMs > 0 ? (cpu.user + cpu.system - this.#cpu.user - this.#cpu.system) / 1_000 / wallMs : 0,
      rssBytes: rss,
      heapBytes: heapUsed,
      heapLimitBytes: getHeapStatistics().heap_size_limit,
    }
    this.#loop = loop
    this.#cpu = cpu
    // The histogram has the time between two samples, and not how late a sample was.
    const delayMs = Math.max(0, longestMs - RESOLUTION_MS)
    this.#samples.push({ atMs, writes: this.#writes(), delayMs, queueWaitMs: this.#queueWaitMs() })
    this.#samples = this.#samples.slice(-DELAY_SAMPLES - 1)
    this.#resolveWaiting()
    this.#schedule()
  }

  #resolveWaiting(): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (const resolve of waiting) resolve()
  }

  #rate(): number {
    const recent = this.#samples.slice(-RATE_SAMPLES - 1)
    const [first, last] = [recent[0], recent.at(-1)]
    if (first === undefined || last === undefined || last.atMs <= first.atMs) return 0
    return ((last.writes - first.writes) * 1_000) / (last.atMs - first.atMs)
  }
}
