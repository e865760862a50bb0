import { sampleOf } from '../helpers/seed.js'
import type { Register } from './adapter-suite.js'

/**
 * Registers the scenarios of a suite for each set-up. A short run has each scenario with its first set-up and one other. The
 * titles of a scenario must differ only in the name of the set-up.
 */
export function acrossSetUps<T extends { readonly name: string }>(
  test: Register,
  setUps: readonly T[],
  suite: (test: Register, setUp: T) => void,
): void {
  const scenarios = new Map<string, Parameters<Register>[]>()
  for (const setUp of setUps) {
    suite((title, body) => {
      const scenario = title.replace(setUp.name, '')
      scenarios.set(scenario, [...(scenarios.get(scenario) ?? []), [title, body]])
    }, setUp)
  }
  for (const [turn, tests] of [...scenarios.values()].entries())
    for (const [title, body] of [...tests.slice(0, 1), ...sampleOf(tests.slice(1), turn)]) test(title, body)
}
