import { loadBuild, loadReleases } from './builds.js'
import type { Comparison, Outcome } from './judge.js'
import type { Scenario } from './scenarios.js'
import { simulate } from './simulation.js'

/** Runs each scenario on all builds. @throws {NoHistoryError} if the commits of the releases are missing */
export async function* compare(scenarios: readonly Scenario[]): AsyncGenerator<Comparison> {
  const [own, libraries] = [await loadBuild(), await loadReleases()]
  for (const scenario of scenarios) {
    const releases = new Map<string, Outcome>()
    for (const [version, library] of libraries) releases.set(version, await simulate(library, scenario))
    yield { scenario, releases, current: await simulate(own, scenario) }
  }
}
