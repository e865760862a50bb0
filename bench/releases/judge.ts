import { type Scenario, titleOf } from './scenarios.js'

const FAILURES = ['failed', 'failedReads', 'stale', 'logouts', 'warnings'] as const
/** A cost up to its floor is never worse. */
const FLOORS = { bytes: 50_000, agreeMs: 1_000, longestMs: 1_000, drainMs: 1_000, cpuMs: 500 } as const
/** A mean difference over several seeds counts from so many standard errors on. */
const ERRORS_MIN = 3
/** More failures in so many seeds count, if no seed has fewer. */
const WORSE_SEEDS_MIN = 5

/** The name of one result. */
export type Result = (typeof FAILURES)[number] | keyof typeof FLOORS

/** The results of a scenario on one build. `warnings` counts different codes. */
export interface Outcome extends Readonly<Record<Result, number>> {
  readonly warningCodes: readonly string[]
  readonly errorCodes: readonly string[]
}

/** A scenario on this build, and on the releases by version. Each has one outcome for each seed. */
export interface Comparison {
  readonly scenario: Scenario
  readonly current: readonly Outcome[]
  readonly releases: ReadonlyMap<string, readonly Outcome[]>
}

/** A result that may be worse than in a release, up to a limit. */
export interface Accepted {
  /** The title of the scenario. */
  readonly scenario: string
  readonly result: Result
  readonly atMost: number
  readonly reason: string
}

/** The mean of a result over all seeds. */
export function meanOf(outcomes: readonly Outcome[], result: Result): number {
  return mean(outcomes.map(outcome => outcome[result]))
}

/** The results that are worse than those of a release: any more failures, or more than twice the cost. */
export function worseResults({ current, releases }: Comparison): Result[] {
  const isWorse = (result: Result, exceeds: (own: number[], earlier: number[]) => boolean): boolean => {
    // Some warnings come once per process, so only the first seed shows them.
    const valuesOf = (outcomes: readonly Outcome[]): number[] =>
      outcomes.slice(0, result === 'warnings' ? 1 : undefined).map(outcome => outcome[result])
    return [...releases.values()].some(earlier => exceeds(valuesOf(current), valuesOf(earlier)))
  }
  const costs = Object.keys(FLOORS) as (keyof typeof FLOORS)[]
  return [
    ...FAILURES.filter(result => isWorse(result, failsMore)),
    ...costs.filter(result => isWorse(result, (own, earlier) => costsMore(own, earlier, FLOORS[result]))),
  ]
}

/** A t-test alone would excuse any number of failures, if they vary enough between the seeds. */
function failsMore(own: readonly number[], earlier: readonly number[]): boolean {
  const excess = own.map((count, at) => count - earlier[at]!)
  const worseSeeds = excess.filter(more => more > 0).length
  if (earlier.every(count => count === 0)) return worseSeeds > 0
  return isAboveZero(excess) || (worseSeeds >= WORSE_SEEDS_MIN && excess.every(more => more >= 0))
}

function costsMore(own: readonly number[], earlier: readonly number[], floor: number): boolean {
  return isAboveZero(own.map((cost, at) => cost - Math.max(floor, 2 * earlier[at]!)))
}

/** Whether chance does not explain that the mean is positive (a one-sample t-test). */
function isAboveZero(values: readonly number[]): boolean {
  const average = mean(values)
  const standardError = Math.sqrt(mean(values.map(value => (value - average) ** 2)) / Math.max(1, values.length - 1))
  return average > ERRORS_MIN * standardError
}

function mean(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length
}

/** Why this result is accepted, or undefined. */
export function reasonFor(
  { scenario, current }: Comparison,
  result: Result,
  accepted: readonly Accepted[],
): string | undefined {
  return accepted.find(
    one => one.scenario === titleOf(scenario) && one.result === result && meanOf(current, result) <= one.atMost,
  )?.reason
}

/** One result of all builds, as a line of text. */
export function describeResult({ scenario, current, releases }: Comparison, result: Result): string {
  const codes = current.flatMap(({ warningCodes, errorCodes }) =>
    result === 'warnings' ? warningCodes : result.startsWith('failed') ? errorCodes : [],
  )
  const shown = (outcomes: readonly Outcome[]): number => Number(meanOf(outcomes, result).toFixed(1))
  const earlier = [...releases].map(([version, outcomes]) => `${version}: ${shown(outcomes)}`)
  return [`${titleOf(scenario)}: ${result}`, shown(current), `(${earlier.join(', ')})`, ...new Set(codes)].join(' ')
}

/** What fails the check: worse results other than CPU that are not accepted, and any warning without an incident. */
export function faultsOf(comparison: Comparison, accepted: readonly Accepted[]): Result[] {
  const faults = new Set<Result>(
    worseResults(comparison).filter(result => result !== 'cpuMs' && !reasonFor(comparison, result, accepted)),
  )
  const { incident, shapes } = comparison.scenario
  // A member at its memory limit must warn.
  if (incident === 'none' && !shapes.includes('full') && meanOf(comparison.current, 'warnings') > 0)
    faults.add('warnings')
  return [...faults]
}
