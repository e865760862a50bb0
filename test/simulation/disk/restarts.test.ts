import test from 'ava'
import { CODES, StoredCodes } from './stored-codes.js'

const OLD_CODES = 'tribeline-old-tables/map=codes'
const HOUR_MS = 3_600_000

/** A third host fails with the other two, and does not return. So it may have run since. */
async function keysAfterWeekend(hosts: StoredCodes): Promise<string[]> {
  await hosts.started('m1')
  await hosts.sim.run(2_000)
  hosts.killAll()
  await hosts.sim.run(60 * HOUR_MS)
  return await hosts.keysAfterCrash('a1', 'b1')
}

for (const canRename of [true, false]) {
  test(`old maps are ${canRename ? 'moved' : 'copied'} aside, and the latest generation with keys can be restored`, async t => {
    const hosts = new StoredCodes()
    const volumes = ['a', 'b'].map(id => hosts.folder(id).volume)
    for (const volume of volumes)
      volume.fails = (call, file) => (!canRename && call === 'rename' && file.endsWith('codes') ? 'EACCES' : undefined)
    await hosts.started('a1', 'b1')
    for (const key of ['first', 'second', 'deleted']) {
      await hosts.set('a1', key)
      await hosts.delete('a1', 'deleted')
      t.deepEqual(await keysAfterWeekend(hosts), [])
      hosts.losePower()
      t.deepEqual(await hosts.keysAfterCrash('a1', 'b1'), [])
    }
    t.is(
      hosts.warnings.filter(text =>
        /^a1: .* map:codes are set aside in tribeline-old-tables.* can undo deletes$/.test(text),
      ).length,
      2,
    )
    hosts.killAll()
    for (const volume of volumes) volume.rename(OLD_CODES, CODES)
    t.deepEqual(await hosts.keysAfterCrash('a1', 'b1'), ['second'])
    await hosts.sim.run(70_000)
    t.deepEqual(await hosts.keysAfterCrash('b1', 'a1'), ['second'])
  })
}

test('an old map that cannot be read is set aside too, because it may have keys', async t => {
  const hosts = new StoredCodes()
  const volumes = ['a', 'b'].map(id => hosts.folder(id).volume)
  await hosts.started('a1', 'b1')
  await hosts.set('a1', 'code')
  await hosts.sim.run(2_000)
  for (const volume of volumes)
    volume.fails = (call, file) => (call === 'read' && file.includes('codes') ? 'EIO' : undefined)
  t.deepEqual(await keysAfterWeekend(hosts), [])
  hosts.killAll()
  for (const volume of volumes) {
    volume.fails = undefined
    volume.rename(OLD_CODES, CODES)
  }
  t.deepEqual(await hosts.keysAfterCrash('a1', 'b1'), ['code'])
})

for (const names of [['a1'], ['a1', 'a2']]) {
  for (const end of ['left', 'crashed']) {
    test(`a host that has ${end} for good delays at most one start of ${names}`, async t => {
      const hosts = new StoredCodes()
      const [b1] = await hosts.started('b1', ...names)
      await hosts.set('b1', 'code')
      await hosts.sim.run(3_000)
      if (end === 'left') await hosts.done(b1!.leave())
      await hosts.keysAfterCrash(...names)
      await hosts.sim.run(1_500)
      const sinceMs = hosts.sim.sim.now
      t.deepEqual(await hosts.keysAfterCrash(...names), ['code'])
      t.true(hosts.sim.sim.now - sinceMs < 3_000, `${hosts.sim.sim.now - sinceMs} ms`)
    })
  }
}

for (const place of ['a journal', 'a snapshot']) {
  test(`after the clock was set back, a set beats a delete that it knows only from ${place}`, async t => {
    const hosts = new StoredCodes()
    await hosts.started('a1', 'b1')
    await hosts.set('a1', 'first')
    await hosts.sim.run(2_000)
    for (const key of ['a', 'b']) await hosts.set('a1', key, 'x'.repeat(400_000))
    await hosts.sim.run(100)
    await hosts.set('a1', 'code', 'old')
    hosts.sim.crash('b1')
    await hosts.delete('a1', 'code')
    await hosts.sim.run(15_000)
    // The next snapshot has no trace of the key.
    if (place === 'a snapshot') hosts.folder().volume.remove(CODES)
    await hosts.sim.run(2_000)
    for (const name of ['a1', 'b1']) hosts.sim.jumpWallClock(name, -HOUR_MS)
    await hosts.keysAfterCrash('a1')
    await hosts.sim.run(15_000)
    await hosts.set('a1', 'code', 'new')
    await hosts.keysAfterCrash('a1', 'b1')
    await hosts.sim.run(30_000)
    t.deepEqual([hosts.codes('a1').get('code'), hosts.codes('b1').get('code')], ['new', 'new'])
  })
}

test('after the clock was set back, a login beats a stored endAll, and an endAll beats a stored login', async t => {
  const hosts = new StoredCodes()
  const logIn = async (name: string, user: string): Promise<string> => {
    const { sessions, users } = hosts.sim.node(name)
    const session = sessions.create()
    await hosts.done(users.login(session, user))
    return session.id
  }
  await hosts.started('a1')
  const bob = await logIn('a1', 'bob')
  await hosts.done(hosts.sim.node('a1').users.endAll('ann'))
  await hosts.crashAll()
  for (const name of ['a1', 'b1']) hosts.sim.jumpWallClock(name, -HOUR_MS)
  await hosts.started('a1', 'b1')
  const ann = await logIn('b1', 'ann')
  await hosts.done(hosts.sim.node('b1').users.endAll('bob'))
  await hosts.sim.run(5_000)
  t.is(hosts.states('a1', [ann, bob]), 'current absent')
})
