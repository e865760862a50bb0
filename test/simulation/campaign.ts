import { parseArgs } from 'node:util'
import { SEED } from '../helpers/seed.js'
import { type Outcome, runTasks, type Task } from './campaign-pool.js'
import { CampaignReport } from './campaign-report.js'
import { parseLimits } from './limits/small-limits.js'
import { type MutantResult, RULES } from './mutants.js'
import { PACES } from './pace.js'
import { PLACEMENT_RULES, PlacedReport, type PlacedResult } from './placement/placed-campaign.js'
import type { SeedResult } from './run-seed.js'

/** Of so many seeds one is run twice, and both runs must take the same steps. */
const REPEAT_EVERY = 50

const USAGE = `npm run sim -- [options]
  Simulates a cluster with faults for each seed, and checks what must always hold. Ends with 1 if something did not.
  --seeds N        so many seeds, default 100
  --seed N         the first of them; default: the variable TEST_SEED, or 1
  --hours N        instead of --seeds: goes on for so long
  --stack NAME     channel (default): the whole stack; replica: the replicas alone, which is faster; placement: sessions
                   on some members instead of all, with --seeds, --seed, --limits, --rule and --workers only; disk: members with
                   disks, which are killed; http: browsers that go through middleware and stores, in every set-up
                   (DEBUG=sim:http shows each request); shared: counters, leaders and maps;
                   the last three with --seeds, --seed, --limits and --workers only
  --limits small   each seed shrinks some of the size constants in test/simulation/limits/limit-table.ts
  --limits JSON    instead: shrinks exactly these, as in the replay line of a failed seed
  --pace NAME      ${PACES.join(', ')}; default: each seed draws one of the first two
  --rule NAME      with this rule of the protocol switched off
  --mutants        instead: switches off each rule (or --rule) in turn, and looks for a seed that notices
  --budget N       so many seeds for each of these rules, default 400
  --workers N      threads, default 1
  --json           the figures as a line of JSON, too
rules: ${RULES.join(', ')}
rules of placement: ${PLACEMENT_RULES.join(', ')}`

const { values } = parseArgs({
  options: {
    help: { type: 'boolean', default: false },
    seeds: { type: 'string', default: '100' },
    seed: { type: 'string', default: String(SEED) },
    hours: { type: 'string' },
    json: { type: 'boolean', default: false },
    mutants: { type: 'boolean', default: false },
    stack: { type: 'string' },
    rule: { type: 'string' },
    limits: { type: 'string' },
    pace: { type: 'string' },
    budget: { type: 'string', default: '400' },
    workers: { type: 'string', default: '1' },
  },
})
if (values.help) {
  console.log(USAGE)
  process.exit()
}

for (const name of ['seeds', 'hours', 'budget', 'workers'] as const) {
  const value = values[name]
  if (value !== undefined && !(Number(value) > 0)) throw new Error(`--${name} must be a positive number; got ${value}`)
}
if (!/^\d+$/.test(values.seed)) throw new Error(`--seed must be a whole number; got ${values.seed}`)
if (values.mutants && values.limits !== undefined) throw new Error('--mutants runs only with the real limits')
const limits = values.limits === undefined ? undefined : parseLimits(values.limits)

if (values.stack === 'placement' || values.stack === 'disk' || values.stack === 'http' || values.stack === 'shared') {
  if (values.rule !== undefined) oneOf('rule', values.stack === 'placement' ? PLACEMENT_RULES : [], values.rule)
  const placed = new PlacedReport(values.stack, values.rule, limits)
  await run(placedSeeds(values.stack), outcome => placed.seed(outcome as PlacedResult))
  process.exit(placed.print() > 0 ? 1 : 0)
}

// Mutants break the replica, which alone costs little; everything else is run on the whole stack.
const stack = oneOf('stack', ['replica', 'channel'] as const, values.stack ?? (values.mutants ? 'replica' : 'channel'))
const rule = values.rule === undefined ? undefined : oneOf('rule', RULES, values.rule)
const pace = values.pace === undefined ? undefined : oneOf('pace', PACES, values.pace)
const report = new CampaignReport(stack, rule, pace, limits)
const startedMs = performance.now()

if (values.mutants) await run(mutants(), outcome => report.mutant(outcome as MutantResult))
else {
  let before: SeedResult | undefined
  await run(seeds(), outcome => {
    const result = outcome as SeedResult
    if (before?.seed === result.seed) report.repeated(before, result)
    else report.seed(result)
    before = result
  })
}
process.exitCode = report.print(values.json) > 0 ? 1 : 0

function run(tasks: Iterable<Task>, each: (outcome: Outcome) => void): Promise<void> {
  return runTasks(tasks, Number(values.workers), each, limits)
}

function* mutants(): Generator<Task> {
  const [firstSeed, budget] = [Number(values.seed), Number(values.budget)]
  for (const name of rule === undefined ? RULES : [rule]) yield { kind: 'mutant', rule: name, stack, firstSeed, budget }
}

function* seeds(): Generator<Task> {
  const endMs = values.hours === undefined ? undefined : startedMs + Number(values.hours) * 3_600_000
  for (let i = 0; endMs === undefined ? i < Number(values.seeds) : performance.now() < endMs; i++) {
    const task: Task = { kind: 'seed', seed: Number(values.seed) + i, stack, rule, pace }
    yield task
    if (i % REPEAT_EVERY === 0) yield task
  }
}

function* placedSeeds(stack: 'placement' | 'disk' | 'http' | 'shared'): Generator<Task> {
  const first = Number(values.seed)
  for (let seed = first; seed < first + Number(values.seeds); seed++) {
    yield stack === 'placement' ? { kind: 'placed', seed, rule: values.rule } : { kind: stack, seed }
  }
}

function oneOf<T extends string>(option: string, allowed: readonly T[], value: string): T {
  const found = allowed.find(name => name === value)
  if (found === undefined) throw new RangeError(`--${option} is one of ${allowed.join(', ')}`)
  return found
}
