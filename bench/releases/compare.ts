import { SEED } from '../../test/helpers/seed.js'
import { ACCEPTED } from './accepted.js'
import { loadBuild, loadReleases } from './builds.js'
import { type Comparison, faultsOf, type Outcome } from './judge.js'
import type { Scenario } from './scenarios.js'
import { simulate } from './simulation.js'

/** A scenario that is worse with the first seed is judged over so many. */
const SEEDS = 12

/** Runs each scenario on all builds. @throws {NoHistoryError} if the commits of the releases are missing */
export async function* compare(scenarios: readonly Scenario[]): AsyncGenerator<Comparison> {
  const [own, libraries] = [await loadBuild(), await loadReleases()]
  for (const scenario of scenarios) {
    const releases = new Map([...libraries.keys()].map(version => [version, [] as Outcome[]]))
    const comparison = { scenario, releases, current: [] as Outcome[] }
    const run = async (seed: number): Promise<void> => {
      for (const [version, library] of libraries) releases.get(version)!.push(await simulate(library, scenario, seed))
      comparison.current.push(await simulate(own, scenario, seed))
    }
    await run(SEED)
    if (faultsOf(comparison, ACCEPTED).length > 0) for (let more = 1; more < SEEDS; more++) await run(SEED + more)
    yield comparison
  }
}
