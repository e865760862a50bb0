import { watchAbandonedSessions } from '../abandoned-sessions.js'
import type { PlacedResult } from '../placement/placed-campaign.js'
import { Browsers } from './browsers.js'
import { EPISODES, recover, type Stage } from './episodes.js'
import { Ledger } from './ledger.js'
import { Site } from './site.js'

const EPISODES_PER_SEED = 3

/** Browsers use a simulated site through HTTP while its servers are in trouble. `DEBUG=sim:http` shows every step. */
export async function runHttpSeed(seed: number): Promise<PlacedResult & { readonly trace: string }> {
  const site = new Site(seed)
  const ledger = new Ledger(site)
  const { sim } = site.group
  let isOver = false
  play({ site, ledger, browsers: new Browsers(site, ledger) }).then(
    () => {
      isOver = true
    },
    error => sim.fail(error),
  )
  try {
    await sim.runUntil(() => isOver, { within: 900_000, what: 'the episodes end' })
  } catch (error) {
    ledger.faults.push({ what: `${error} (${ledger.episode}; ${site})`, atMs: sim.now })
  }
  return { seed, faults: ledger.faults, trace: sim.trace }
}

async function play(stage: Stage): Promise<void> {
  const { site, ledger, browsers } = stage
  await recover(site)
  watchAbandonedSessions({
    group: site.group,
    sessionsOf: ({ cluster }) => (cluster.state === 'ready' ? cluster.sessions : undefined),
    created: () => ledger.logins++,
    fail: what => ledger.fail('final expiry', what),
  })
  for (const [name, episode] of site.random.shuffle(Object.entries(EPISODES)).slice(0, EPISODES_PER_SEED)) {
    const lives = site.group.lives.length
    ledger.episode = name
    ledger.atStake = 'unknown is not absent'
    browsers.start()
    await site.sleep(2_000, 5_000)
    await episode(stage)
    await recover(site)
    await browsers.stop()
    await site.sleep(2_000)
    ledger.settleShortWrites(site.group.lives.length === lives)
    await browsers.audit(ledger.visits)
    // Later violations would only follow from this one.
    if (ledger.faults.length > 0) return
  }
}
