import test from 'ava'
import { type Cluster, createCluster } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { SEED } from '../../helpers/seed.js'
import { SimFolder } from '../../simulation/disk/sim-folder.js'

function loggingGroup(folderOf: (name: string) => SimFolder): { group: SimCluster<Cluster>; lines: string[] } {
  const lines: string[] = []
  const log = (fields: { code?: string }, text: string): void => void lines.push(`${fields.code}: ${text}`)
  const logger = { info: log, warn: log, error: log }
  const group = new SimCluster<Cluster>({
    seed: SEED,
    network: { quality: { minDelayMs: 100, maxDelayMs: 150 } },
    launch: launch =>
      createCluster({
        runtime: launch.runtime,
        logger,
        sessions: { storage: folderOf(launch.name).storageOf(launch) },
      }),
  })
  return { group, lines }
}

/** Three processes start on a folder with this many sessions. Returns what they have logged. */
async function coldStart(sessions: number, stallMs: number, freezes = false): Promise<string> {
  const folder = new SimFolder('a')
  const { group, lines } = loggingGroup(() => folder)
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

// These reads end shortly before the first or the second report, which are due after 5 and 10 s.
for (const sessions of [1_300, 1_600, 1_900, 3_600, 3_800])
  test(`no process warns between the disk read and the copy of ${sessions} sessions`, async t => {
    t.notRegex(await coldStart(sessions, 0), /TRIBELINE_WAITING/)
  })

test('a disk read that does not advance causes a warning', async t => {
  t.regex(await coldStart(1, 7_000), /TRIBELINE_WAITING: .* its disk to be read/)
})

test('if the reading process freezes, the others warn', async t => {
  t.regex(await coldStart(3_000, 0, true), /TRIBELINE_WAITING: .* the lock of its folder/)
})

test('a start that stops advancing after its disk read warns in the first report', async t => {
  const [own, other] = [new SimFolder('a'), new SimFolder('b')]
  const { group, lines } = loggingGroup(name => (name === 'a' ? own : other))
  await group.started('a')
  await group.started('b')
  for (let n = 0; n < 600; n++) group.node('a').sessions.create()
  await group.run(5_000)
  group.crash('a')
  group.crash('b')
  group.start('a')
  await group.run(5_500)
  t.regex(lines.join('\n'), /TRIBELINE_WAITING: .* whose disk may have newer sessions/)
})
