import test from 'ava'
import { SimRandom } from '../../../lib/testing/sim-random.js'
import { SEED, seeds } from '../../helpers/seed.js'
import { CODES, StoredCodes } from './stored-codes.js'

/** The manual's figures, plus the time of the simulated writes: two rounds of two for the database, and three for a journal. */
const AT_RISK_MS = { sessions: 100 + 4 * 30, maps: 1_000 + 3 * 3 }

for (const survives of [0, 0.5]) {
  test(`a power loss that keeps ${100 * survives} % of what is not synced loses no more than the manual says`, async t => {
    for (const seed of seeds(3)) {
      const [hosts, random] = [new StoredCodes(seed), new SimRandom(`power ${seed}`)]
      const { sim } = hosts.sim
      await hosts.started('a1', 'a2')
      for (let loss = 0; loss < 3; loss++) {
        const changes = new Map<string, { atMs: number; exists: boolean }>()
        for (let steps = random.between(40, 120); steps > 0; steps--) {
          const name = random.pick(['a1', 'a2'])
          const old = random.chance(0.3) ? [...changes].find(([, { exists }]) => exists)?.[0] : undefined
          if (old !== undefined) await hosts.logOut(name, old)
          const id = old ?? (await hosts.logIn(name))
          // The values are large, so that snapshots replace the journals.
          await (old ? hosts.delete(name, id) : hosts.set(name, id, 'x'.repeat(40_000)))
          changes.set(id, { atMs: sim.now, exists: old === undefined })
          await sim.run(random.between(1, 80))
        }
        const lostAtMs = sim.now
        hosts.losePower(survives)
        const [a1] = await hosts.started('a1', 'a2')
        const wrong = (atRiskMs: number, has: (id: string) => boolean): number[] =>
          [...changes].flatMap(([id, { atMs, exists }]) =>
            lostAtMs - atMs > atRiskMs && has(id) !== exists ? lostAtMs - atMs : [],
          )
        t.deepEqual(
          wrong(AT_RISK_MS.sessions, id => a1!.sessions.find(id) !== undefined),
          [],
          `sessions, seed ${seed}`,
        )
        t.deepEqual(
          wrong(AT_RISK_MS.maps, id => hosts.codes('a1').has(id)),
          [],
          `maps, seed ${seed}`,
        )
      }
      t.deepEqual(hosts.warnings, [])
    }
  })
}

test('a power loss at any moment of a compaction loses no key that was synced before', async t => {
  for (let afterMs = 0; afterMs < 16; afterMs++) {
    const hosts = new StoredCodes(afterMs)
    await hosts.started('a1')
    await hosts.set('a1', 'old')
    await hosts.sim.run(2_000)
    for (const letter of 'abc') await hosts.set('a1', 'large', letter.repeat(600_000))
    await hosts.sim.runUntil(
      () =>
        hosts
          .folder()
          .volume.files(CODES)
          .some(file => file.endsWith('.unfinished')),
      { within: 3_000 },
    )
    await hosts.sim.run(afterMs)
    hosts.losePower(0.5)
    t.true((await hosts.keysAfterCrash('a1')).includes('old'), `after ${afterMs} ms`)
    t.deepEqual(hosts.warnings, [])
  }
})

test('a power loss after a graceful shutdown loses nothing', async t => {
  const hosts = new StoredCodes()
  const [a1] = await hosts.started('a1')
  const id = await hosts.logIn('a1')
  await hosts.set('a1', 'code')
  await hosts.done(a1!.leave())
  hosts.losePower()
  t.deepEqual([await hosts.keysAfterCrash('a1'), hosts.states('a1', [id])], [['code'], 'current'])
})

test('a compaction keeps a journal that it could not seal, because that gets further writes', async t => {
  const hosts = new StoredCodes()
  const { volume } = hosts.folder()
  await hosts.started('a1')
  volume.syncMs = 100
  volume.fails = (call, file) => (call === 'rename' && file.endsWith('.open') ? 'ENOSPC' : undefined)
  await hosts.set('a1', 'before')
  await hosts.sim.runUntil(() => volume.files(CODES).some(file => file.endsWith('.snapshot')), { within: 3_000 })
  t.not(await hosts.set('a1', 'during'), 'unknown')
  await hosts.sim.run(400)
  t.deepEqual(await hosts.keysAfterCrash('a1'), ['before', 'during'])
})

test('a write that is appended during a sync gets a sync of its own', async t => {
  const hosts = new StoredCodes()
  const { volume } = hosts.folder()
  await hosts.started('a1')
  // The first write leads to a snapshot, which would store the later ones too.
  await hosts.set('a1', 'old')
  await hosts.sim.run(5_000)
  let isSyncing = false
  volume.syncMs = 100
  volume.fails = (call, file) => void (isSyncing ||= call === 'sync' && file.includes('map=codes'))
  await hosts.set('a1', 'before')
  await hosts.sim.runUntil(() => isSyncing, { within: 3_000 })
  await hosts.set('a1', 'during')
  await hosts.sim.run(3_000)
  hosts.losePower()
  t.deepEqual(await hosts.keysAfterCrash('a1'), ['before', 'during', 'old'])
})

test('a journal is synced every second, also when the fast ticks after a start end', async t => {
  for (let startMs = 0; startMs < 500; startMs += 100) {
    const hosts = new StoredCodes(SEED)
    const { sim } = hosts.sim
    await sim.run(startMs)
    await hosts.started('a1', 'a2')
    const syncs = [sim.now]
    hosts.folder().volume.fails = (call, file) => {
      if (call === 'sync' && file.includes('map=codes') && file.endsWith('.open')) syncs.push(sim.now)
      return undefined
    }
    for (let n = 0; n < 100; n++) {
      await hosts.set('a1', 'code', n)
      await sim.run(80)
    }
    const longestMs = Math.max(...syncs.map((atMs, n) => (syncs[n + 1] ?? sim.now) - atMs))
    t.true(longestMs <= 1_000, `${longestMs} ms without a sync, after a start at ${startMs} ms`)
  }
})

test('on a slow disk, a sync that was due during the last one begins when that one ends', async t => {
  const hosts = new StoredCodes(SEED)
  const { sim } = hosts.sim
  const { volume } = hosts.folder()
  await hosts.started('a1')
  await hosts.set('a1', 'old')
  await sim.run(5_000)
  const syncs: number[] = []
  volume.syncMs = 1_200
  volume.fails = (call, file) => {
    if (call === 'sync' && file.includes('map=codes') && file.endsWith('.open')) syncs.push(sim.now)
    return undefined
  }
  for (let n = 0; n < 120; n++) {
    await hosts.set('a1', 'code', n)
    await sim.run(80)
  }
  t.is(syncs.at(-1)! - syncs.at(-2)!, volume.syncMs)
})
