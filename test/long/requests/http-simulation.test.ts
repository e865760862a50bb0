import test from 'ava'
import { runHttpSeed } from '../../simulation/http/http-run.js'
import { Site } from '../../simulation/http/site.js'

// Each layout with and without disks, and each API twice.
for (const seed of [1, 2, 9, 10, 12, 17]) {
  test.serial(`browsers see no broken promise: ${new Site(seed)}`, async t => {
    t.deepEqual((await runHttpSeed(seed)).faults, [])
  })
}

test.serial('a seed takes the same steps each time', async t => {
  t.is((await runHttpSeed(13)).trace, (await runHttpSeed(13)).trace)
})

test('a revoked session that arrives after a cut is not shown', async t => {
  t.deepEqual((await runHttpSeed(50334)).faults, [])
})
