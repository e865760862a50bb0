import { type Scenario, titleOf } from './scenarios.js'

const FAILURES = ['failed', 'failedReads', 'stale', 'logouts', 'warnings'] as const
/** A cost up to its floor is never worse. */
const FLOORS = { bytes: 50_000, agreeMs: 1_000, cpuMs: 500 } as const

/** The name of one result. */
export type Result = (typeof FAILURES)[number] | keyof typeof FLOORS

/** The results of a scenario on one build. `warnings` counts different codes. */
export interface Outcome extends Readonly<Record<Result, number>> {
  readonly warningCodes: readonly string[]
  readonly errorCodes: readonly string[]
}

/** A scenario on this build, and on the releases by version. */
export interface Comparison {
  readonly scenario: Scenario
  readonly current: Outcome
  readonly releases: ReadonlyMap<string, Outcome>
}

/** A result that may be worse than in a release, up to a limit. */
export interface Accepted {
  /** The title of the scenario. */
  readonly scenario: string
  readonly result: Result
  readonly atMost: number
  readonly reason: string
}

/** The results that are worse than those of the better release: any more failures, or at least twice the cost. */
export function worseResults({ current, releases }: Comparison): Result[] {
  const best = (result: Result): number => Math.min(...[...releases.values()].map(outcome => outcome[result]))
  const costs = Object.keys(FLOORS) as (keyof typeof FLOORS)[]
  return [
    ...FAILURES.filter(result => current[result] > best(result)),
    ...costs.filter(result => current[result] > FLOORS[result] && current[result] >= 2 * best(result)),
  ]
}

/** Why this result is accepted, or undefined. */
export function reasonFor(
  { scenario, current }: Comparison,
  result: Result,
  accepted: readonly Accepted[],
): string | undefined {
  return accepted.find(
    one => one.scenario === titleOf(scenario) && one.result === result && current[result] <= one.atMost,
  )?.reason
}

/** One result of all builds, as a line of text. */
export function describeResult({ scenario, current, releases }: Comparison, result: Result): string {
  const codes = result === 'warnings' ? current.warningCodes : result.startsWith('failed') ? current.errorCodes : []
  const earlier = [...releases].map(([version, outcome]) => `${version}: ${outcome[result]}`)
  return [`${titleOf(scenario)}: ${result}`, current[result], `(${earlier.join(', ')})`, ...codes].join(' ')
}

/** What fails the check: worse results other than CPU that are not accepted, and any warning without an incident. */
export function faultsOf(comparison: Comparison, accepted: readonly Accepted[]): Result[] {
  const faults = new Set<Result>(
    worseResults(comparison).filter(result => result !== 'cpuMs' && !reasonFor(comparison, result, accepted)),
  )
  if (comparison.scenario.incident === 'none' && comparison.current.warnings > 0) faults.add('warnings')
  return [...faults]
}
