import type { Clock, Timer } from '../base/runtime/runtime.js'
import { untilTick } from '../base/runtime/tick.js'
import { type Holding, totalSessions } from './holdings.js'
import type { MemberAnswer, MemberHistory } from './requests.js'

/** Members note their figures at the same moments of the group's clock, so that the figures can be added. */
const EVERY_MS = 10_000
/** One hour. */
const LENGTH = 360

interface Note extends Holding {
  readonly writes: number
}

/** Metrics of the whole cluster over the last hour. The lists have one entry for each moment, the oldest first. */
export interface ClusterHistory {
  /** Milliseconds since the epoch, on the group's clock. */
  readonly atMs: readonly number[]
  /** Number of sessions. */
  readonly sessions: readonly number[]
  /** Session changes per second, of all members together. */
  readonly writesPerSecond: readonly number[]
}

/** Notes the figures of this member every ten seconds, so that a page opens with the last hour. */
export class History {
  readonly #clock: Clock
  readonly #clusterMs: () => number
  readonly #read: () => Note
  readonly #notes: Note[] = []
  #atMs = 0
  #before: number
  #timer: Timer | undefined

  /** `read`: the sessions held now, and the number of writes so far. */
  constructor(clock: Clock, clusterMs: () => number, read: () => Note) {
    this.#clock = clock
    this.#clusterMs = clusterMs
    this.#read = read
    this.#before = read().writes
    this.#schedule()
  }

  get(): MemberHistory {
    return {
      everyMs: EVERY_MS,
      lastMs: this.#atMs,
      sessions: this.#notes.map(({ sessions }) => sessions),
      shares: this.#notes.map(({ share }) => share),
      writes: this.#notes.map(({ writes }) => writes),
    }
  }

  stop(): void {
    this.#timer?.cancel()
  }

  #schedule(): void {
    this.#timer = this.#clock.setTimer(untilTick(this.#clusterMs(), EVERY_MS), () => {
      this.#note()
      this.#schedule()
    })
  }

  #note(): void {
    const now = this.#read()
    const atMs = Math.round(this.#clusterMs() / EVERY_MS) * EVERY_MS
    // After a pause of the process, the moments without a note get the present figures, and no writes.
    const missed = Math.min(LENGTH, Math.round((atMs - (this.#atMs || atMs)) / EVERY_MS) - 1)
    for (let n = 0; n < missed; n++) this.#notes.push({ ...now, writes: 0 })
    this.#notes.push({ ...now, writes: now.writes - this.#before })
    this.#notes.splice(0, this.#notes.length - LENGTH)
    this.#before = now.writes
    this.#atMs = atMs
  }
}

/** Adds the figures of all members. */
export function mergedHistory(responses: readonly MemberAnswer<'history'>[]): ClusterHistory {
  const notes = new Map<number, Note[]>()
  for (const { answer } of responses) {
    if (answer === undefined) continue
    const { everyMs, lastMs, sessions, shares, writes } = answer
    for (const [at, count] of writes.entries()) {
      const atMs = lastMs - (writes.length - 1 - at) * everyMs
      const note = { sessions: sessions[at] ?? 0, share: shares[at] ?? 1, writes: (count * 1_000) / everyMs }
      notes.set(atMs, [...(notes.get(atMs) ?? []), note])
    }
  }
  const moments = [...notes].sort(([a], [b]) => a - b)
  return {
    atMs: moments.map(([atMs]) => atMs),
    sessions: moments.map(([, all]) => totalSessions(all)),
    writesPerSecond: moments.map(([, all]) => all.reduce((sum, { writes }) => sum + writes, 0)),
  }
}
