import test from 'ava'
import { SEED, sampleOf } from '../../helpers/seed.js'
import { type QuorumSetUp, runQuorum } from '../../simulation/http/quorum-run.js'

const BACKUP = { manager: 'backup', partitions: 8 } as const

const SET_UPS: Record<string, QuorumSetUp> = {
  'delta, 2 of 3': { names: ['a', 'b', 'c'], sessions: { quorum: 2 } },
  'delta, 3 of 5': { names: ['a', 'b', 'c', 'd', 'e'], sessions: { quorum: 3 } },
  'backup, 2 of 3': { names: ['a', 'b', 'c'], sessions: { ...BACKUP, quorum: 2 } },
  'backup, 3 of 5': { names: ['a', 'b', 'c', 'd', 'e'], sessions: { ...BACKUP, quorum: 3 } },
  'session servers, 2 of 3': { names: ['a', 'b', 'c', 'web1', 'web2'], sessions: { ...BACKUP, quorum: 2 } },
}

for (const [title, setUp] of sampleOf(Object.entries(SET_UPS))) {
  test(`with a quorum a logout is final under cuts and pauses: ${title}`, async t => {
    t.deepEqual(await runQuorum(SEED, setUp), [])
  })
}

test('without a quorum the same run finds logouts that are not final', async t => {
  // A member that wakes late is still catching up when the cut heals, so one run may not show each fault.
  const broken: string[] = []
  for (const seed of [1, 2]) broken.push(...(await runQuorum(seed, { names: ['a', 'b', 'c'], sessions: {} })))
  for (const fault of ['cut off', 'deaf', 'pause and cut'])
    t.true(broken.includes(`"${fault}": a logout is not final`), fault)
})
