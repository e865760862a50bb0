import test, { type Implementation } from 'ava'
import { sampleOf } from '../../helpers/seed.js'
import { runHttpSeed } from '../../simulation/http/http-run.js'

const RUNS: Record<string, Implementation<[]>> = {
  async 'a seed takes the same steps each time'(t) {
    t.is((await runHttpSeed(13)).trace, (await runHttpSeed(13)).trace)
  },
  async 'a revoked session that arrives after a cut is not shown'(t) {
    t.deepEqual((await runHttpSeed(50334)).faults, [])
  },
  async 'a site with persist keeps its guarantees'(t) {
    t.deepEqual((await runHttpSeed(3)).faults, [])
  },
}

for (const [title, run] of sampleOf(Object.entries(RUNS))) test.serial(title, run)
