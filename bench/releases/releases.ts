import { NoHistoryError } from '../../test/rolling/old-build.js'
import type { Bench, BenchOptions, Row, Target } from '../harness/bench.js'
import { ACCEPTED } from './accepted.js'
import { compare } from './compare.js'
import { type Comparison, describeResult, meanOf, reasonFor, worseResults } from './judge.js'
import { INCIDENTS, PARTS, SCENARIOS, type Scenario, SHAPES, SIZES, titleOf } from './scenarios.js'

/** This build beside the last release, in the simulator. */
export const releases: Bench = {
  name: 'releases',
  title: 'This build beside the last release',
  describe:
    'Simulated scenarios cover each pair of part, group size, shape of load and incident. The last table lists each result that ' +
    'is worse than in the release: any more failures, or twice the cost. TEST_SEED chooses the seed.',
  measures: [
    { key: 'failed', title: 'failed writes', unit: '', better: 'less' },
    { key: 'failedReads', title: 'failed reads', unit: '', better: 'less' },
    { key: 'stale', title: 'stale reads', unit: '', better: 'less' },
    { key: 'logouts', title: 'early logouts', unit: '', better: 'less' },
    { key: 'warnings', title: 'warnings', unit: '', better: 'less' },
    { key: 'bytes', title: 'sent', unit: 'B', better: 'less' },
    { key: 'agreeMs', title: 'until all agree', unit: 'ms', better: 'less' },
    { key: 'longestMs', title: 'longest call on a healthy member', unit: 'ms', better: 'less' },
    { key: 'drainMs', title: 'duration of the drain', unit: 'ms', better: 'less' },
    { key: 'cpuMs', title: 'CPU', unit: 'ms', better: 'less' },
  ],
  async run(options) {
    const comparisons: Comparison[] = []
    try {
      for await (const comparison of compare(chosen(options))) {
        options.progress(`releases: ${titleOf(comparison.scenario)}`)
        comparisons.push(comparison)
      }
    } catch (error) {
      if (!(error instanceof NoHistoryError)) throw error
      return { rows: [{ labels: { scenario: 'all' }, values: {}, note: `SKIP ${error.message}` }] }
    }
    return { rows: comparisons.flatMap(rowsOf), targets: comparisons.flatMap(targetsOf) }
  },
}

function chosen(options: BenchOptions): Scenario[] {
  const parts = options.pick('part', PARTS) ?? PARTS
  const sizes = options.pickNumbers('nodes') ?? SIZES
  const shapes = options.pick('shape', SHAPES) ?? SHAPES
  const incidents = options.pick('incident', INCIDENTS) ?? INCIDENTS
  const scenarios = SCENARIOS.filter(
    one =>
      parts.includes(one.part) &&
      sizes.includes(one.size) &&
      incidents.includes(one.incident) &&
      one.shapes.some(shape => shapes.includes(shape)),
  )
  return options.quick ? scenarios.slice(0, 1) : scenarios
}

/** The results with the first seed. */
function rowsOf({ scenario, current, releases }: Comparison): Row[] {
  return [['this', current] as const, ...releases].map(([build, [first]]) => {
    const { warningCodes, errorCodes, ...values } = first!
    const note = [...errorCodes, ...warningCodes].join(' ')
    return { labels: { scenario: titleOf(scenario), build }, values, ...(note !== '' && { note }) }
  })
}

function targetsOf(comparison: Comparison): Target[] {
  return worseResults(comparison).map(result => {
    const reason = reasonFor(comparison, result, ACCEPTED)
    return {
      what: describeResult(comparison, result),
      wanted: { atMost: Math.min(...[...comparison.releases.values()].map(outcomes => meanOf(outcomes, result))) },
      unit: '',
      measured: meanOf(comparison.current, result),
      ...(reason !== undefined && { note: `Accepted: ${reason}` }),
    }
  })
}
