import test from 'ava'
import { SimRandom } from '../../../lib/testing/sim-random.js'
import { seeds } from '../../helpers/seed.js'
import { FILE_ERRORS, type SimVolume } from './sim-volume.js'
import { CODES, StoredCodes } from './stored-codes.js'

const outcomeOf = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => 'confirmed',
    ({ code }) => code,
  )
const endAll = (hosts: StoredCodes, name: string): Promise<string> =>
  outcomeOf(hosts.done(hosts.sim.node(name).users.endAll('eve')))
const UNWRITABLE: SimVolume['fails'] = call => (['list', 'stat'].includes(call) ? undefined : 'EACCES')
const UNREADABLE: SimVolume['fails'] = () => 'EACCES'

for (const error of FILE_ERRORS) {
  test(`while any call may fail with ${error}, a crash undoes no confirmed logout, setAcked or deleteAcked`, async t => {
    const outcomes = new Set<string>()
    for (const seed of seeds(3)) {
      const [hosts, random] = [new StoredCodes(seed), new SimRandom(`${error} ${seed}`)]
      const { volume } = hosts.folder()
      await hosts.started('a1', 'a2', 'x1')
      const ids: string[] = []
      while (ids.length < 30) ids.push(await hosts.logIn('a1'))
      for (const id of ids) await hosts.set('a1', id)
      const confirmed = { logouts: [] as string[], sets: [] as string[], deletes: [] as string[] }
      volume.fails = () => (random.chance(0.08) ? error : undefined)
      for (const id of ids) {
        const name = random.pick(['a1', 'a2', 'x1'])
        await hosts.sim.run(random.between(1, 800))
        if ((await outcomeOf(hosts.logOut(name, id))) === 'confirmed') confirmed.logouts.push(id)
        if ((await hosts.delete(name, id)) === 'met') confirmed.deletes.push(id)
        const outcome = await hosts.set(name, `new ${id}`)
        if (outcome === 'met') confirmed.sets.push(`new ${id}`)
        outcomes.add(outcome)
      }
      volume.fails = undefined
      const keys = await hosts.keysAfterCrash('a1')
      const undone = {
        logouts: confirmed.logouts.filter(id => hosts.sim.node('a1').sessions.find(id)),
        sets: confirmed.sets.filter(key => !keys.includes(key)),
        deletes: confirmed.deletes.filter(key => keys.includes(key)),
      }
      t.deepEqual(undone, { logouts: [], sets: [], deletes: [] }, `seed ${seed}`)
    }
    t.true(outcomes.has('met') && outcomes.size > 1)
  })
}

for (const [name, who] of Object.entries({ a2: 'a server', x1: 'a client' })) {
  for (const error of ['ENOSPC', 'EDQUOT'] as const) {
    test(`at ${error}, the reserve stores the logouts and deletes of ${who}, and its sets are not confirmed`, async t => {
      const hosts = new StoredCodes()
      hosts.folder().reserveBytes = 200_000
      await hosts.started('a1', name)
      const id = await hosts.logIn(name)
      await hosts.set(name, 'old')
      hosts.folder().volume.room = { bytes: 0, error }
      t.not(await hosts.set(name, 'new'), 'met')
      t.deepEqual([await hosts.delete(name, 'old'), await endAll(hosts, name)], ['met', 'confirmed'])
      await hosts.logOut(name, id)
      hosts.folder().volume.room = undefined
      t.deepEqual([await hosts.keysAfterCrash('a1'), hosts.states('a1', [id])], [[], 'absent'])
    })
  }

  test(`without a reserve, nothing is confirmed to ${who}, and its changes are stored when there is room`, async t => {
    const hosts = new StoredCodes()
    await hosts.started('a1')
    await hosts.started(name)
    await hosts.set(name, 'old')
    await hosts.sim.run(3_000)
    hosts.folder().volume.room = { bytes: 0, error: 'ENOSPC' }
    const outcomes = [await hosts.set(name, 'new'), await hosts.delete(name, 'old')]
    // A client does not ask the servers about a key that it lacks.
    if (name !== 'x1') outcomes.push(await hosts.delete(name, 'old'))
    t.false(outcomes.includes('met'), outcomes.join())
    t.is(await endAll(hosts, name), 'SESSION_UNAVAILABLE')
    t.regex(hosts.problemOf(name === 'x1' ? 'a1' : name) ?? '', /ENOSPC/)
    hosts.folder().volume.room = undefined
    await hosts.sim.run(7_000)
    t.is(await hosts.delete(name, 'old'), 'met')
    t.deepEqual(await hosts.keysAfterCrash('a1'), ['new'])
  })
}

for (const [state, fails, revoked] of [
  ['empty and unwritable', UNWRITABLE, 'confirmed'],
  ['unreadable', UNREADABLE, 'SESSION_UNAVAILABLE'],
] as const) {
  test(`if a folder has been ${state} since the start, logouts succeed, and endAll is ${revoked}`, async t => {
    const hosts = new StoredCodes()
    hosts.folder('a').volume.fails = UNWRITABLE
    hosts.folder('b').volume.fails = fails
    await hosts.started('a1', 'b1', 'x1')
    for (const name of ['a1', 'x1']) {
      t.is(await outcomeOf(hosts.logOut(name, await hosts.logIn(name))), 'confirmed')
      t.is(await endAll(hosts, name), revoked, name)
    }
    t.regex(hosts.problemOf('a1') ?? '', /EACCES/)
  })
}

for (const [next, which] of Object.entries({ a2: 'an unreadable folder', b1: 'the folder of a host that has left' })) {
  test(`a logout that no folder takes fails if ${which} has the session`, async t => {
    const hosts = new StoredCodes()
    const [a1] = await hosts.started('a1', 'm1')
    const id = await hosts.logIn('a1')
    await hosts.done(a1!.leave())
    hosts.folder(next[0]).volume.fails = next === 'a2' ? UNREADABLE : UNWRITABLE
    await hosts.started(next)
    t.is(await outcomeOf(hosts.logOut(next, id)), 'SESSION_UNAVAILABLE')
  })
}

test('a failed sync of a journal is reported, and a snapshot stores its keys', async t => {
  const hosts = new StoredCodes()
  await hosts.started('a1')
  await hosts.set('a1', 'a')
  await hosts.sim.run(2_000)
  hosts.folder().volume.fails = (call, file) => (call === 'sync' && file.endsWith('.open') ? 'EIO' : undefined)
  await hosts.set('a1', 'b')
  await hosts.sim.run(3_000)
  t.regex(hosts.problemOf('a1') ?? '', /^The journal of map:codes cannot be synced \(EIO/)
  hosts.losePower()
  t.deepEqual(await hosts.keysAfterCrash('a1'), ['a', 'b'])
})

for (const [folder, bytes] of [
  ['/', 600_000],
  [CODES, 1],
] as const) {
  test(`if ${folder} is replaced by a copy, the member says so for a minute, and stores what the copy lacks`, async t => {
    const hosts = new StoredCodes()
    await hosts.started('a1')
    for (const key of ['a', 'b']) await hosts.set('a1', key).then(() => hosts.sim.run(2_000))
    const replace = hosts.folder().volume.copy(folder)
    // After large values, a snapshot replaces the journal, so only the folder itself shows that it is a copy.
    for (const key of ['c', 'd']) await hosts.set('a1', key, 'x'.repeat(bytes))
    await hosts.delete('a1', 'a')
    await hosts.sim.run(3_000)
    replace()
    await hosts.sim.run(3_000)
    t.regex(hosts.problemOf('a1') ?? '', /were replaced/)
    await hosts.sim.run(60_000)
    t.deepEqual([hosts.problemOf('a1'), hosts.warnings.length], [undefined, 1])
    t.deepEqual(await hosts.keysAfterCrash('a1'), ['b', 'c', 'd'])
  })
}

test('a slow database is a problem of the disk, and a stall of the process during a write is none', async t => {
  const hosts = new StoredCodes()
  await hosts.started('a1')
  hosts.folder().writeMs = 500
  await hosts.logIn('a1')
  await hosts.sim.run(300)
  hosts.sim.pause('a1')
  await hosts.sim.run(20_000)
  hosts.sim.resume('a1')
  await hosts.sim.run(3_000)
  t.deepEqual(hosts.warnings, [])
  hosts.folder().writeMs = 20_000
  await hosts.logIn('a1')
  await hosts.sim.run(15_000)
  t.regex(hosts.problemOf('a1') ?? '', /^It is slow/)
  t.is(hosts.warnings.length, 1)
})

test('an append that blocks the process is a problem of the disk', async t => {
  const hosts = new StoredCodes()
  await hosts.started('a1')
  const { clock } = hosts.sim.member('a1').runtime
  const { monotonic } = clock
  hosts.folder().volume.fails = call =>
    void (call === 'write' && Object.assign(clock, { monotonic: () => monotonic() + 6_000 }))
  await hosts.logIn('a1')
  t.regex(hosts.problemOf('a1') ?? '', /^It is slow: an access has blocked/)
  t.is(hosts.warnings.length, 1)
})

test('journals that a bulk load fills are not blamed on the holder, and the load is stored', async t => {
  const hosts = new StoredCodes()
  hosts.folder().journalBytesMax = 50_000
  await hosts.started('a1')
  const [a2] = await hosts.started('a2')
  await hosts.set('a2', 'key 0')
  await hosts.sim.run(2_000)
  for (let n = 0; n < 200; n++) {
    // The journals of a map may grow with its size, so only overwrites fill them.
    for (const letter of 'abcd') hosts.codes('a2').set(`key ${n}`, letter.repeat(1_000))
    a2!.sessions.create({ attributes: [['cart', 'x'.repeat(1_000)]] })
  }
  await hosts.sim.run(3_000)
  t.deepEqual(
    hosts.warnings.map(text => /bulk load|hangs/.exec(text)?.[0]),
    ['bulk load', 'bulk load'],
  )
  t.deepEqual([(await hosts.keysAfterCrash('a1')).length, hosts.sim.node('a1').sessions.size], [200, 200])
})

test('writes of one turn that wait for different numbers of copies each get their own receipt', async t => {
  const hosts = new StoredCodes()
  await hosts.started('a1', 'a2', 'a3')
  hosts.sim.pause('a3')
  const receipts = ([2, 1] as const).map(copies => hosts.codes('a1').setAcked(`key ${copies}`, 1, { copies }))
  t.like(await hosts.done(Promise.all(receipts)), [
    { outcome: 'unknown', wanted: 2 },
    { outcome: 'met', wanted: 1 },
  ])
})
