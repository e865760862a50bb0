import test from 'ava'
import sinon from 'sinon'
import { FieldReader } from '../../../lib/channel/wire/protobuf-reader.js'
import { encodeFields } from '../../../lib/replication/messages/entry-codec.js'
import { isDelta } from '../../../lib/replication/messages/message-codec.js'
import { PersistHosts } from './persist-hosts.js'

const HEADER = '=all'

async function started(...names: string[]): Promise<PersistHosts> {
  const hosts = new PersistHosts(1)
  await hosts.sim.started(...names)
  return hosts
}

function journalsOf(hosts: PersistHosts): string[] {
  return hosts.folder().volume.files('tribeline-journals')
}

function journalBytes(hosts: PersistHosts): number {
  return journalsOf(hosts).reduce((sum, file) => sum + hosts.folder().volume.read(file).length, 0)
}

async function statesAfterStart(hosts: PersistHosts, name: string, ids: readonly string[]): Promise<string> {
  hosts.sim.start(name)
  return (await hosts.whenReady([name], ids))[0]!.states
}

/** A session that is in the database and has ended in a journal, and one that is only in a journal. The holder `a1` hangs. */
async function confirmedWhileHolderHangs(hosts: PersistHosts, writer = 'a2'): Promise<string[]> {
  const ended = await hosts.logIn(writer)
  await hosts.sim.run(2_000)
  hosts.sim.pause('a1')
  await hosts.sim.run(12_000)
  await hosts.logOut(writer, ended)
  return [ended, await hosts.logIn(writer)]
}

test('journals: the first login in a new folder survives an immediate crash', async t => {
  const hosts = await started('a1')
  const { id } = hosts.sim.node('a1').sessions.create({ attributes: [['user', 'ann']] })
  hosts.killAll()
  t.is(await statesAfterStart(hosts, 'a1', [id]), 'current')
})

for (const name of ['a1', 'a3']) {
  const who = name === 'a1' ? 'the holder' : 'the next holder'
  test(`journals: after a hang, ${who} has the changes of ended processes before it serves`, async t => {
    const hosts = await started('a1', 'a2', 'a3')
    const ended = await hosts.logIn('a2')
    await hosts.sim.run(2_000)
    for (const one of ['a1', 'a3']) hosts.sim.pause(one)
    await hosts.sim.run(20_000)
    await hosts.logOut('a2', ended)
    const ids = [ended, await hosts.logIn('a2')]
    for (const one of ['a1', 'a2', 'a3']) if (one !== name) hosts.sim.crash(one)
    hosts.sim.resume(name)
    const { sessions } = hosts.sim.node(name)
    const served = Promise.resolve(sessions.whenFresh()).then(() => hosts.states(name, ids))
    t.is(await hosts.done(served), 'absent current')
  })
}

for (const [writer, kind] of Object.entries({ b1: 'another host', x1: 'a client' })) {
  test(`journals: a folder keeps what it has acknowledged to ${kind} while its holder hangs`, async t => {
    const hosts = await started('a1', 'a2', writer)
    const ids = await confirmedWhileHolderHangs(hosts, writer)
    hosts.killAll()
    hosts.sim.start('a1')
    await hosts.whenReady(['a1'], [])
    t.deepEqual(
      ids.map(id => hosts.sim.node('a1').sessions.find(id) !== undefined),
      [false, true],
    )
  })
}

test('journals: after an earlier release has written the database, only their logouts count', async t => {
  const hosts = await started('a1', 'a2')
  const ids = await confirmedWhileHolderHangs(hosts)
  hosts.killAll()
  const content = hosts.folder().database
  const header = content.get(HEADER)!
  const flagAt = header.lastIndexOf(encodeFields({ hasJournals: true }))
  content.set(HEADER, Buffer.concat([header.subarray(0, flagAt), header.subarray(flagAt + 3)]))
  for (let starts = 0; starts < 2; starts++) {
    t.is(await statesAfterStart(hosts, 'a1', ids), 'absent absent')
    hosts.killAll()
  }
})

const LOSSES: Record<string, (hosts: PersistHosts) => unknown> = {
  missing: hosts => hosts.folder().database.clear(),
  'too old': hosts => hosts.sim.run(25 * 3_600_000),
}

for (const [loss, lose] of Object.entries(LOSSES)) {
  test(`journals: a database that is ${loss} takes them with it`, async t => {
    const hosts = await started('a1', 'a2')
    if (loss === 'too old') await hosts.started('m1')
    const ids = await confirmedWhileHolderHangs(hosts)
    hosts.killAll()
    await lose(hosts)
    for (let starts = 0; starts < 2; starts++) {
      const before = journalsOf(hosts)
      t.is(await statesAfterStart(hosts, 'a1', ids), 'absent absent')
      // A member that sets its sessions aside writes a record about that to its own journal.
      const isOwn = (file: string): boolean => loss === 'too old' && starts === 0 && !before.includes(file)
      t.deepEqual(
        journalsOf(hosts).filter(file => !isOwn(file)),
        [],
      )
      hosts.killAll()
    }
  })
}

test('journals: a damaged entry is reported, and the entries around it are merged', async t => {
  const hosts = await started('a1')
  const { sessions } = hosts.sim.node('a1')
  const ids = ['ann', 'bob', 'eve'].map(user => sessions.create({ attributes: [['user', user]] }).id)
  hosts.killAll()
  const [file] = journalsOf(hosts)
  const { volume } = hosts.folder()
  volume.write(file!, Buffer.from(volume.read(file!).toString('latin1').replace('bob', 'rob'), 'latin1'))
  t.is(await statesAfterStart(hosts, 'a1', ids), 'current absent current')
  t.regex(hosts.warnings.join(), /^a1: A journal has damaged entries[^,]*, unless another member has them$/)
})

test('journals: at their limit, writes go on in memory, and logouts are stored or refused', async t => {
  const hosts = new PersistHosts(1)
  hosts.folder().journalBytesMax = 8_000
  await hosts.sim.started('a1', 'a2', 'x1')
  const ids: string[] = []
  for (let count = 0; count < 120; count++) ids.push(await hosts.logIn('a2'))
  await hosts.sim.run(3_000)
  hosts.warnings.length = 0
  hosts.sim.pause('a1')
  await hosts.sim.run(12_000)
  for (let count = 0; count < 200; count++) t.is(hosts.states('a2', [await hosts.logIn('a2')]), 'current')
  t.true(journalBytes(hosts) < 8_500)
  t.regex(hosts.warnings.join(), /Restart the process that has it if it hangs/)
  const outcomes: string[] = []
  for (const [at, id] of ids.entries()) {
    const outcome = hosts.logOut(at % 2 ? 'a2' : 'x1', id).then(() => 'confirmed')
    outcomes.push(await outcome.catch(error => `${error.status} ${error.code}`))
    t.is(hosts.sim.node('a2').sessions.find(id), undefined)
  }
  const refused = outcomes.indexOf('503 SESSION_UNAVAILABLE')
  t.true(refused > 20)
  t.deepEqual(new Set(outcomes.slice(refused)), new Set(['503 SESSION_UNAVAILABLE']))
  t.true(journalBytes(hosts) < 12_500)
  hosts.killAll()
  const confirmed = ids.slice(0, refused)
  t.is(await statesAfterStart(hosts, 'a1', confirmed), confirmed.map(() => 'absent').join(' '))
})

test('journals: a logout that no journal takes is confirmed if the folder of another host stores it', async t => {
  const hosts = new PersistHosts(1)
  for (const id of ['a', 'b']) hosts.folder(id).journalBytesMax = 0
  await hosts.sim.started('a1', 'a2', 'b1')
  const ids = await confirmedWhileHolderHangs(hosts)
  hosts.killAll()
  for (const name of ['a1', 'b1']) hosts.sim.start(name)
  await hosts.whenReady(['a1', 'b1'], [])
  t.is(hosts.sim.node('a1').sessions.find(ids[0]!), undefined)
  t.true(hosts.warnings.some(text => text.startsWith('a2: Its journal cannot be written (The journals have reached')))
})

test('journals: crashes and graceful stops leave no files behind but the image', async t => {
  const hosts = await started('a1')
  for (let restarts = 0; restarts < 30; restarts++) {
    await hosts.logIn('a1')
    if (restarts % 3 === 2) await hosts.done(hosts.sim.node('a1').leave())
    if (restarts % 3 === 2) t.deepEqual(journalsOf(hosts), ['tribeline-journals/image'])
    else t.true(journalsOf(hosts).length <= 2)
    hosts.killAll()
    await hosts.sim.started('a1')
  }
  t.is(hosts.sim.node('a1').sessions.size, 30)
})

test.serial('journals: the holder decodes only the deltas that it has not merged', async t => {
  const hosts = await started('a1')
  const text = sinon.spy(FieldReader.prototype, 'text')
  t.teardown(() => text.restore())
  const { sessions } = hosts.sim.node('a1')
  void sessions.commit(sessions.find(await hosts.logIn('a1'))!.set('user', 'bob'))
  t.true(journalBytes(hosts) > 0)
  await hosts.sim.run(3_000)
  t.deepEqual([journalBytes(hosts), text.thisValues.filter(({ bytes }) => isDelta(bytes)).length], [0, 0])
})

test('persist: the next holder writes only the sessions that differ', async t => {
  const hosts = await started('a1', 'a2')
  const ids: string[] = []
  for (let count = 0; count < 50; count++) ids.push(await hosts.logIn(count % 2 ? 'a1' : 'a2'))
  await hosts.sim.run(2_000)
  hosts.sim.crash('a1')
  hosts.folder().written.length = 0
  const { sessions } = hosts.sim.node('a2')
  sessions.commit(sessions.find(ids[0]!)!.set('user', 'bob'))
  sessions.invalidate(sessions.find(ids[1]!)!)
  ids.push(sessions.create({ attributes: [['user', 'eve']] }).id)
  await hosts.sim.run(8_000)
  t.is(hosts.folder().written.filter(key => key.startsWith('all/')).length, 3)
  t.deepEqual(journalsOf(hosts), [])
  hosts.killAll()
  await hosts.sim.started('a1')
  const users = ids.map(id => hosts.sim.node('a1').sessions.find(id)?.get('user'))
  t.deepEqual([users.slice(0, 3), users.at(-1), users.filter(Boolean).length], [['bob', undefined, 'a2'], 'eve', 50])
})

test('persist: after the clock was set back, later writes win over restored values on both hosts', async t => {
  const hosts = await started('a1')
  const id = await hosts.logIn('a1')
  const names = ['a1', 'a2', 'b1']
  for (const [round, writer] of names.entries()) {
    hosts.killAll()
    for (const name of names) hosts.sim.jumpWallClock(name, -3_600_000 * (round + 1))
    await hosts.sim.started(...names)
    const { sessions } = hosts.sim.node(writer)
    const receipt = await hosts.done(sessions.commit(sessions.find(id)!.set('user', round), { copies: 'all' }))
    t.is(receipt?.applied, 2)
    for (const name of names) t.is(hosts.sim.node(name).sessions.find(id)?.get('user'), round)
    await hosts.sim.run(round * 2_000)
  }
  t.deepEqual(hosts.warnings, [])
})

test('persist: two hosts with the same folder id cause a warning, and a takeover does not', async t => {
  const hosts = await started('a1', 'a2')
  hosts.sim.crash('a1', { powerLoss: true })
  await hosts.sim.run(20_000)
  t.deepEqual(hosts.warnings, [])
  hosts.folder('b').id = 'a'
  await hosts.sim.started('b1')
  await hosts.sim.run(6_000)
  t.is(hosts.warnings.length, 2)
  for (const text of hosts.warnings) t.regex(text, /has a copy of this folder.*delete the file tribeline-folder/)
})
