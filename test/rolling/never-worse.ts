// Fails if this build does worse than the last release in the bench `releases`. An argument is a pattern for titles of scenarios.
import assert from 'node:assert/strict'
import { ACCEPTED } from '../../bench/releases/accepted.js'
import { compare } from '../../bench/releases/compare.js'
import { describeResult, faultsOf } from '../../bench/releases/judge.js'
import { SCENARIOS, titleOf } from '../../bench/releases/scenarios.js'
import { NoHistoryError } from './old-build.js'

const pattern = new RegExp(process.argv[2] ?? '')
const scenarios = SCENARIOS.filter(scenario => pattern.test(titleOf(scenario)))
assert.ok(scenarios.length > 0, `No scenario matches ${pattern}`)
try {
  for await (const comparison of compare(scenarios)) {
    for (const result of faultsOf(comparison, ACCEPTED)) {
      console.log(`FAILED ${describeResult(comparison, result)}`)
      process.exitCode = 1
    }
  }
  console.log(`Compared ${scenarios.length} scenarios`)
} catch (error) {
  if (!(error instanceof NoHistoryError)) throw error
  console.log(`SKIP ${error.message}`)
}
