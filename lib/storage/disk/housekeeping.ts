import { SessionUnavailableError } from '../../base/errors.js'
import type { PersistedCopy } from '../../replication/repair/persisted-copy.js'
import { PUBLIC_ID } from '../../sessions/session/session.js'

/** Limits for unused sessions. JEUS's names for them: passivation-to, memory.max, passivationratio, removal-to. */
export interface HousekeepingLimits {
  readonly passivateAfterMs: number
  readonly memoryMaxBytes: number
  readonly passivationRatio: number
  readonly removeAfterMs: number
}

const MEASURE_MS = 1_000
/** Rows checked in one call, which takes some milliseconds. */
const CHECKS_MAX = 50_000
/** Records taken out of memory in one call, which takes about as long. */
const PASSIVATIONS_MAX = 500
/** How many rows, spread evenly, `#idleAbove` samples. */
const SAMPLED_ROWS = 20_000

/** One copy, and what the file has of it. */
interface PersistedScope {
  readonly copy: PersistedCopy | undefined
  has(key: string): boolean
}

/**
 * Scans the sessions in rounds. Passivates idle ones, which stay in the file until they are accessed, and ends those without an idle
 * limit after `removeAfterMs`.
 */
export class Housekeeping {
  readonly #limits: HousekeepingLimits
  readonly #scopes: () => Iterable<PersistedScope>
  /** Whether there is a limit. Without one, `tick` need not be called. */
  readonly isNeeded: boolean
  /** The scopes that the round has not seen yet. */
  #round: PersistedScope[] = []
  #row = 0
  #measuredAtMs = Number.NEGATIVE_INFINITY
  /** Sessions are passivated if they were idle for longer than this. */
  #passivateAfterMs = Number.POSITIVE_INFINITY

  constructor(limits: HousekeepingLimits, scopes: () => Iterable<PersistedScope>) {
    const { passivateAfterMs, memoryMaxBytes, removeAfterMs } = limits
    this.#limits = limits
    this.#scopes = scopes
    this.isNeeded = passivateAfterMs + memoryMaxBytes + removeAfterMs > 0
  }

  /** Call it often. `now`: monotonic milliseconds. */
  tick(now: number): void {
    if (now - this.#measuredAtMs >= MEASURE_MS) {
      this.#measuredAtMs = now
      this.#measure()
    }
    this.#poll()
  }

  /** Call with records that have just come from the file, while others are still to come. */
  restored(copy: PersistedCopy, keys: readonly string[]): void {
    if (this.#isCrowded([copy, ...this.#copies()])) for (const key of keys) copy.records.passivate(key)
  }

  #copies(): PersistedCopy[] {
    return [...this.#scopes()].flatMap(({ copy }) => copy ?? [])
  }

  #isCrowded(copies: readonly PersistedCopy[]): boolean {
    let bytes = 0
    for (const { valueBytes } of new Set(copies.map(({ memory }) => memory))) bytes += valueBytes
    return bytes > orNever(this.#limits.memoryMaxBytes)
  }

  #measure(): void {
    const { passivateAfterMs, passivationRatio } = this.#limits
    const crowdedMs = this.#isCrowded(this.#copies()) ? this.#idleAbove(passivationRatio) : Infinity
    this.#passivateAfterMs = Math.min(orNever(passivateAfterMs), crowdedMs)
  }

  /** The idle time above which about this part of the sessions in memory is. */
  #idleAbove(part: number): number {
    const copies = this.#copies()
    const rows = copies.reduce((sum, copy) => sum + copy.records.index.end, 0)
    const step = Math.max(1, Math.floor(rows / SAMPLED_ROWS))
    const times: number[] = []
    for (const copy of copies) {
      for (let row = 0; row < copy.records.index.end; row += step) {
        const idleMs = copy.idleMs(row, true)
        if (idleMs !== undefined) times.push(idleMs)
      }
    }
    times.sort((a, b) => b - a)
    return times[Math.floor(times.length * part)] ?? 0
  }

  #poll(): void {
    const ends = orNever(this.#limits.removeAfterMs)
    if (Math.min(this.#passivateAfterMs, ends) === Number.POSITIVE_INFINITY) return
    if (this.#round.length === 0) this.#round = [...this.#scopes()]
    let passivated = 0
    for (let checks = 0; checks < CHECKS_MAX && passivated < PASSIVATIONS_MAX; checks++) {
      const [scope] = this.#round
      if (scope === undefined) return
      const { copy } = scope
      if (copy === undefined || this.#row >= copy.records.index.end) {
        this.#round.shift()
        this.#row = 0
        continue
      }
      const row = this.#row++
      const idleMs = copy.idleMs(row, ends === Number.POSITIVE_INFINITY)
      if (idleMs === undefined || idleMs < Math.min(this.#passivateAfterMs, ends)) continue
      const key = copy.records.index.key(row) ?? ''
      if (idleMs >= ends) copy.expireUnlimited(key, () => isSession(copy, key))
      if (idleMs >= this.#passivateAfterMs && scope.has(key) && copy.records.passivate(key) > 0) passivated++
    }
  }
}

/** Whether a record is known to be a session. Limits end no others, such as sign-ons and revocations. */
export function isSession(copy: PersistedCopy, key: string): boolean {
  try {
    return copy.glance(key)?.value(PUBLIC_ID) !== undefined
  } catch (error) {
    if (error instanceof SessionUnavailableError) return false
    throw error
  }
}

/** 0 stands for no limit. */
function orNever(limit: number): number {
  return limit === 0 ? Number.POSITIVE_INFINITY : limit
}
