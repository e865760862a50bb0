import test from 'ava'
import { costly } from '../../helpers/costly.js'
import { runHttpSeed } from '../../simulation/http/http-run.js'

costly('a seed takes the same steps each time', async t => {
  t.is((await runHttpSeed(13)).trace, (await runHttpSeed(13)).trace)
})

test('a revoked session that arrives after a cut is not shown', async t => {
  t.deepEqual((await runHttpSeed(50334)).faults, [])
})

test('a site with persist keeps its guarantees', async t => {
  t.deepEqual((await runHttpSeed(3)).faults, [])
})
