import test from 'ava'
import { ACCEPTED } from '../../../bench/releases/accepted.js'
import { type Accepted, type Comparison, faultsOf, type Outcome, worseResults } from '../../../bench/releases/judge.js'
import {
  COMMON_SHAPES,
  INCIDENTS,
  PARTS,
  SCENARIOS,
  type Scenario,
  SIZES,
  STORE_SHAPES,
  titleOf,
} from '../../../bench/releases/scenarios.js'

const USUAL: Outcome = {
  failed: 1,
  failedReads: 0,
  stale: 0,
  logouts: 0,
  warnings: 1,
  bytes: 1e6,
  agreeMs: 0,
  longestMs: 0,
  drainMs: 5_000,
  cpuMs: 1_000,
  warningCodes: [],
  errorCodes: [],
}

function comparisonOf(current: Partial<Outcome>, incident: Scenario['incident'] = 'kill'): Comparison {
  return {
    scenario: { part: 'keyv', size: 3, shapes: ['hot'], incident },
    current: [{ ...USUAL, ...current }],
    releases: new Map([
      ['older', [{ ...USUAL, failed: 9 }]],
      ['newer', [{ ...USUAL, bytes: 9e6 }]],
    ]),
  }
}

test('the scenarios cover each pair of part, size, shape and incident', t => {
  const rows = SCENARIOS.map(({ part, size, shapes, incident }) => new Set([part, size, ...shapes, incident]))
  const axes = [PARTS, SIZES, COMMON_SHAPES, INCIDENTS]
  for (const [at, axis] of axes.entries())
    for (const one of axis)
      for (const other of axes.slice(at + 1).flat())
        t.true(
          rows.some(row => row.has(one) && row.has(other)),
          `${one} with ${other}`,
        )
  for (const [shape, parts] of Object.entries(STORE_SHAPES))
    for (const other of [...parts, ...SIZES, ...INCIDENTS])
      t.true(
        rows.some(row => row.has(shape as never) && row.has(other)),
        `${shape} with ${other}`,
      )
  t.is(new Set(SCENARIOS.map(titleOf)).size, SCENARIOS.length)
})

test('scenarios without an incident come first, so that no warning is used up before them', t => {
  const quiet = SCENARIOS.filter(({ incident }) => incident === 'none')
  t.deepEqual(SCENARIOS.slice(0, quiet.length), quiet)
})

test('worse is one more failure than the better release, or more than twice its cost above a floor', t => {
  t.deepEqual(worseResults(comparisonOf({ bytes: 2e6, agreeMs: 1_000, longestMs: 1_000, drainMs: 10_000 })), [])
  const worse = { failed: 2, bytes: 2_000_001, agreeMs: 1_001, longestMs: 1_001, drainMs: 10_001, cpuMs: 2_001 }
  t.deepEqual(worseResults(comparisonOf(worse)), Object.keys(worse))
})

test('over several seeds, a difference counts unless chance explains it', t => {
  const isWorse = (current: number[], earlier: number[]): boolean => {
    const outcomes = (all: number[]): Outcome[] => all.map(failed => ({ ...USUAL, failed }))
    const releases = new Map([['older', outcomes(earlier)]])
    return worseResults({ ...comparisonOf({}), current: outcomes(current), releases }).length > 0
  }
  t.false(isWorse([12, 3, 9, 5, 8, 6], [4, 11, 6, 7, 9, 5]))
  t.true(isWorse([12, 19, 9, 15, 18, 13], [4, 11, 6, 7, 9, 5]))
  t.true(isWorse([1, 1, 1, 0, 1, 1], [0, 0, 0, 0, 0, 0]))
  const twelve = (rest: number, ...first: number[]): number[] =>
    Array.from({ length: 12 }, (_, at) => first[at] ?? rest)
  t.true(isWorse(twelve(0, 1_000, 1_000, 1_000, 1_000, 1_000), twelve(0)))
  t.true(isWorse(twelve(1, 100), twelve(0)))
  t.true(isWorse(twelve(0, 1), twelve(0)), 'one failure counts if the release has none')
  t.true(isWorse(twelve(0, 1_000, 1_000, 1_000, 1_000, 1_000), twelve(0, 1)))
  t.true(isWorse(twelve(2, 100), twelve(1)))
  t.false(isWorse(twelve(0, 1, 0, 1), twelve(0, 0, 1)))
  t.false(isWorse(twelve(0), twelve(0)))
})

test('the check ignores CPU, and an accepted result of one scenario up to its limit', t => {
  const accepted: Accepted[] = [{ scenario: 'keyv 3 hot kill', result: 'stale', atMost: 2, reason: 'A reason' }]
  t.deepEqual(faultsOf(comparisonOf({ stale: 2, logouts: 1, cpuMs: 9_000 }), accepted), ['logouts'])
  t.deepEqual(faultsOf(comparisonOf({ stale: 3 }), accepted), ['stale'])
  t.deepEqual(faultsOf(comparisonOf({ stale: 2 }, 'join'), accepted), ['stale'])
})

test('a warning without an incident fails the check, even if the releases warn too', t => {
  t.deepEqual(faultsOf(comparisonOf({}, 'none'), []), ['warnings'])
})

test('each accepted difference names a scenario and a reason', t => {
  const titles = SCENARIOS.map(titleOf)
  t.deepEqual(
    ACCEPTED.filter(({ scenario, reason }) => !titles.includes(scenario) || reason === ''),
    [],
  )
})
