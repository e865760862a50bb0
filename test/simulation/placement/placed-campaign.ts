import { ALL_PLACEMENT_RULES, type PlacementRules } from '../../../lib/storage/placement/rules.js'
import { type LimitChoice, limitsArgument } from '../limits/small-limits.js'
import { type Fault, runPlaced } from './placed-run.js'

/** The names of the rules that can be switched off. */
export const PLACEMENT_RULES: readonly string[] = Object.keys(ALL_PLACEMENT_RULES)

/** What went wrong in the run of one seed. */
export interface PlacedResult {
  readonly seed: number
  readonly faults: readonly Fault[]
}

/** Runs one seed. `rule`: the one that is switched off. */
export async function runPlacedSeed(seed: number, rule: string | undefined): Promise<PlacedResult> {
  const rules: Partial<PlacementRules> = rule === undefined ? {} : { [rule]: false }
  return { seed, faults: await runPlaced(seed, rules) }
}

/** Prints what went wrong in the runs of many seeds. */
export class PlacedReport {
  readonly #stack: string
  readonly #rule: string | undefined
  readonly #limits: LimitChoice | undefined
  readonly #kinds = new Map<string, number>()
  readonly #startedMs = performance.now()
  #seeds = 0
  #failed = 0

  constructor(stack: string, rule: string | undefined, limits: LimitChoice | undefined) {
    this.#stack = stack
    this.#rule = rule
    this.#limits = limits
  }

  seed({ seed, faults }: PlacedResult): void {
    this.#seeds++
    const [first] = faults
    if (first === undefined) return
    this.#failed++
    for (const { what } of faults) this.#kinds.set(what, (this.#kinds.get(what) ?? 0) + 1)
    console.log(`seed ${seed}: ${first.what}, after ${first.atMs} ms`)
    const more = (this.#rule === undefined ? '' : ` --rule ${this.#rule}`) + limitsArgument(this.#limits, seed)
    console.log(`  replay: npm run sim -- --stack ${this.#stack} --seed ${seed} --seeds 1${more}`)
  }

  /** Returns how many seeds failed. */
  print(): number {
    if (this.#kinds.size > 0) console.log(`violations: ${JSON.stringify(Object.fromEntries(this.#kinds))}`)
    console.log(`seconds: ${((performance.now() - this.#startedMs) / 1_000).toFixed(1)}`)
    console.log(`${this.#seeds - this.#failed} passed, ${this.#failed} failed`)
    return this.#failed
  }
}
