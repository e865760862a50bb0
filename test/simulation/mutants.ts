import { ALL_RULES, type ReplicationRules } from '../../lib/replication/model/test-rules.js'
import type { PaceName } from './pace.js'
import { runSeed } from './run-seed.js'
import type { StackName } from './sim-node.js'

/** A rule that can be broken. */
export type RuleName = keyof ReplicationRules

/** The invariants that each broken rule violates. If a run fails in another way, that proves nothing about the rule. */
const HARM: { readonly [rule in RuleName]: readonly string[] } = {
  claimV0Last: ['4 vanish', '2 acked loss', '1 convergence'],
  checkDeps: ['5 atomic delta', '6 causality'],
  ruleR: ['3 resurrection', '1 convergence'],
  keepTombstoneUntilSeen: ['3 resurrection'],
  digestRanges: ['1 convergence', '2 acked loss', '3 resurrection'],
  markRecordDots: ['3 resurrection', '1 convergence'],
  checkBeforeExpire: ['9 expiry in use'],
  inheritAbsent: ['9 expiry in use', '1 convergence'],
  expiredTombstoneNeedsAgreement: ['9 expiry in use', '1 convergence'],
  renewAsDelta: ['9 expiry in use', '1 convergence'],
  removalAsDelta: ['1 convergence'],
  absorbingInvalidate: ['3 resurrection', '1 convergence'],
  ackAfterMerge: ['7 honest evidence', '2 acked loss'],
  closeUnheldOnly: ['4 vanish', '2 acked loss', '9 expiry in use'],
  closeAsOthers: ['1 convergence'],
  renewOrigin: ['14 writable'],
}

/** Seeds that are known to show the harm, where seed 1 does not. If one no longer does, the search only takes longer. */
const KNOWN_SEEDS: { readonly [rule in RuleName]?: number } = {
  digestRanges: 12,
  markRecordDots: 6,
  inheritAbsent: 10,
  expiredTombstoneNeedsAgreement: 10,
  renewAsDelta: 5,
  removalAsDelta: 5,
  closeUnheldOnly: 3,
  closeAsOthers: 3,
  renewOrigin: 5,
}

/** Every rule there is. */
export const RULES: readonly RuleName[] = Object.keys(ALL_RULES) as RuleName[]

/** Rules that hardly matter unless members that are cut off are forgotten before they return. */
const FOR_THE_FORGOTTEN: ReadonlySet<RuleName> = new Set(['removalAsDelta', 'renewOrigin'])

/** The pace at which a broken rule shows soon. At the usual pace it hardly ever does. */
export function mutantPace(rule: RuleName): PaceName {
  return FOR_THE_FORGOTTEN.has(rule) ? 'forgetful' : 'quick'
}

/** How a mutant fared. */
export interface MutantResult {
  readonly rule: RuleName
  /** A seed that shows the harm, and passes with the rule kept. */
  readonly killedBy: number | undefined
  readonly invariant: string | undefined
  readonly detail: string | undefined
  /** Seeds run with the rule broken. */
  readonly seeds: number
  /** Seeds that failed in a way that proves nothing, or with the rule kept as well. */
  readonly passedOver: number
  readonly virtualMs: number
}

/** Looks for a seed that catches a broken rule. The known seed is tried first, wherever the search begins. */
export async function killMutant(
  rule: RuleName,
  stack: StackName,
  firstSeed: number,
  budget: number,
): Promise<MutantResult> {
  const pace = mutantPace(rule)
  let passedOver = 0
  let virtualMs = 0
  const known = KNOWN_SEEDS[rule] ?? 1
  const all = Array.from({ length: budget }, (_, at) => firstSeed + at)
  for (const [at, seed] of [...new Set([known, ...all])].slice(0, budget).entries()) {
    const result = await runSeed(seed, stack, { [rule]: false }, pace)
    virtualMs += result.virtualMs
    const { violation } = result
    if (violation === undefined) continue
    if (HARM[rule].includes(violation.invariant) && (await passes(seed, stack, pace))) {
      return {
        rule,
        killedBy: seed,
        invariant: violation.invariant,
        detail: violation.detail,
        seeds: at + 1,
        passedOver,
        virtualMs,
      }
    }
    passedOver++
  }
  const nothing = { killedBy: undefined, invariant: undefined, detail: undefined }
  return { rule, ...nothing, seeds: budget, passedOver, virtualMs }
}

async function passes(seed: number, stack: StackName, pace: PaceName): Promise<boolean> {
  const { violation } = await runSeed(seed, stack, {}, pace)
  return violation === undefined
}
