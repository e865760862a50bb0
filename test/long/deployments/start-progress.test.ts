import test from 'ava'
import { type Cluster, createCluster } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { SEED } from '../../helpers/seed.js'
import { SimFolder } from '../../simulation/disk/sim-folder.js'

/** Three processes start on a folder with this many sessions. Returns what they have logged. */
async function coldStart(sessions: number, stallMs: number, freezes = false): Promise<string> {
  const folder = new SimFolder('a')
  const lines: string[] = []
  const log = (fields: { code?: string }, text: string): void => void lines.push(`${fields.code}: ${text}`)
  const logger = { info: log, warn: log, error: log }
  const group = new SimCluster<Cluster>({
    seed: SEED,
    launch: launch =>
      createCluster({ runtime: launch.runtime, logger, sessions: { storage: folder.storageOf(launch) } }),
  })
  await group.started('old')
  for (let n = 0; n < sessions; n++) group.node('old').sessions.create()
  await group.run(5_000)
  group.crash('old')
  folder.readMs = stallMs
  const names = ['a', 'b', 'c']
  for (const name of names) group.start(name)
  if (freezes) {
    await group.run(1_000)
    group.pause(folder.holder!)
    await group.run(5_000)
    return lines.join('\n')
  }
  await group.runUntil(() => names.every(name => group.member(name).node), { within: 60_000 })
  return lines.join('\n')
}

test('a long disk read reports its progress, and no process of the folder warns', async t => {
  const logged = await coldStart(3_000, 0)
  t.regex(logged, /TRIBELINE_STARTING: .* its disk to be read \(sessions so far: \d+\)/)
  t.notRegex(logged, /TRIBELINE_WAITING/)
})

test('a disk read that does not advance causes a warning', async t => {
  t.regex(await coldStart(1, 7_000), /TRIBELINE_WAITING: .* its disk to be read/)
})

test('if the reading process freezes, the others warn', async t => {
  t.regex(await coldStart(3_000, 0, true), /TRIBELINE_WAITING: .* the lock of its folder/)
})
