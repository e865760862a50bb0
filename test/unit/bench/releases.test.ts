import test from 'ava'
import { ACCEPTED } from '../../../bench/releases/accepted.js'
import { type Accepted, type Comparison, faultsOf, type Outcome, worseResults } from '../../../bench/releases/judge.js'
import {
  INCIDENTS,
  PARTS,
  SCENARIOS,
  type Scenario,
  SHAPES,
  SIZES,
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
  cpuMs: 1_000,
  warningCodes: [],
  errorCodes: [],
}

function comparisonOf(current: Partial<Outcome>, incident: Scenario['incident'] = 'kill'): Comparison {
  return {
    scenario: { part: 'keyv', size: 3, shapes: ['hot'], incident },
    current: { ...USUAL, ...current },
    releases: new Map([
      ['older', { ...USUAL, failed: 9 }],
      ['newer', { ...USUAL, bytes: 9e6 }],
    ]),
  }
}

test('the scenarios cover each pair of part, size, shape and incident', t => {
  const rows = SCENARIOS.map(({ part, size, shapes, incident }) => new Set([part, size, ...shapes, incident]))
  const axes = [PARTS, SIZES, SHAPES, INCIDENTS]
  for (const [at, axis] of axes.entries())
    for (const one of axis)
      for (const other of axes.slice(at + 1).flat())
        t.true(
          rows.some(row => row.has(one) && row.has(other)),
          `${one} with ${other}`,
        )
  t.is(new Set(SCENARIOS.map(titleOf)).size, SCENARIOS.length)
})

test('scenarios without an incident come first, so that no warning is used up before them', t => {
  const quiet = SCENARIOS.filter(({ incident }) => incident === 'none')
  t.deepEqual(SCENARIOS.slice(0, quiet.length), quiet)
})

test('worse is one more failure than the better release, or twice its cost above a floor', t => {
  t.deepEqual(worseResults(comparisonOf({ bytes: 1_999_999, agreeMs: 1_000 })), [])
  t.deepEqual(worseResults(comparisonOf({ failed: 2, bytes: 2e6, agreeMs: 1_001, cpuMs: 2_000 })), [
    'failed',
    'bytes',
    'agreeMs',
    'cpuMs',
  ])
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
