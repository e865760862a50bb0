import test from 'ava'
import { encodeText } from '../../../lib/channel/wire/text.js'
import { WHY } from '../../../lib/sessions/session/session-invalidation.js'
import { SEED } from '../../helpers/seed.js'
import { OwnFolders } from './own-folders.js'

const BACKUP = { manager: 'backup', partitions: 4 } as const

/** Members with `diskStorage` that write only once a minute unless they are asked to, and a login that is on their disks. */
async function loggedIn(names: readonly string[], sessions = {}): Promise<{ hosts: OwnFolders; id: string }> {
  const hosts = new OwnFolders(SEED, sessions)
  hosts.syncMs = 60_000
  await hosts.started(...names)
  const { sessions: manager, users } = hosts.sim.node(names[0]!)
  const session = manager.create()
  await hosts.done(users.login(session, 'ann'))
  await hosts.sim.run(61_000)
  return { hosts, id: session.id }
}

async function userAfterCrash(hosts: OwnFolders, names: readonly string[], id: string): Promise<unknown> {
  hosts.killAll()
  await hosts.started(...names)
  const { sessions } = hosts.sim.node(names[0]!)
  if (names.length > 1) await hosts.done(sessions.load?.(id))
  return sessions.find(id)?.principal
}

const LOGOUTS: Record<string, (hosts: OwnFolders, name: string, id: string) => Promise<unknown>> = {
  invalidate: (hosts, name, id) => hosts.logOut(name, id),
  endAll: (hosts, name) => hosts.done(hosts.sim.node(name).users.endAll('ann')),
}

for (const [how, logOut] of Object.entries(LOGOUTS)) {
  for (const [names, by, back, sessions] of [
    [['a1'], 'a1', ['a1'], {}],
    [['a1', 'b1'], 'a1', ['b1'], {}],
    [['a1', 'm1'], 'm1', ['a1'], {}],
    [['a1', 'x1'], 'x1', ['a1'], {}],
    [['w1', 'a1', 'b1', 'c1'], 'w1', ['a1', 'b1', 'c1'], BACKUP],
  ] as const) {
    test(`diskStorage: ${how} on ${by} of ${names} holds on ${back} after a crash at its response`, async t => {
      const { hosts, id } = await loggedIn(names, sessions)
      await hosts.done(hosts.sim.node(by).sessions.load?.(id))
      await logOut(hosts, by, id)
      t.is(await userAfterCrash(hosts, back, id), undefined)
    })
  }
}

test('diskStorage: a logout that only removes the user holds after a crash at its response', async t => {
  const { hosts, id } = await loggedIn(['a1'])
  const { sessions } = hosts.sim.node('a1')
  const session = sessions.find(id)!
  session.principal = undefined
  session.setReserved(WHY, encodeText('logout'))
  await hosts.done(sessions.commit(session))
  t.is(await userAfterCrash(hosts, ['a1'], id), undefined)
})

test('diskStorage: a logout needs one disk that works', async t => {
  const { hosts, id } = await loggedIn(['a1', 'b1'])
  const other = await hosts.logIn('a1')
  hosts.full.add('a')
  await hosts.logOut('a1', id)
  hosts.full.add('b')
  const sinceMs = hosts.sim.sim.now
  await t.throwsAsync(hosts.logOut('a1', other), { code: 'SESSION_UNAVAILABLE' })
  t.true(hosts.sim.sim.now - sinceMs < 500)
})

test('diskStorage: a logout needs no disk if none was ever opened', async t => {
  const hosts = new OwnFolders(SEED)
  hosts.full.add('a')
  await hosts.started('a1')
  await t.notThrowsAsync(hosts.logOut('a1', await hosts.logIn('a1')))
})

test('diskStorage: a disk that hangs delays a logout by a second, or fails it after five if it is the only one', async t => {
  const { hosts, id } = await loggedIn(['a1', 'b1'])
  const other = await hosts.logIn('a1')
  const secondsOf = async (work: () => Promise<unknown>): Promise<number> => {
    const sinceMs = hosts.sim.sim.now
    await work()
    return Math.round((hosts.sim.sim.now - sinceMs) / 1_000)
  }
  hosts.folder('a').writeMs = 600_000
  t.is(await secondsOf(() => hosts.logOut('a1', id)), 1)
  await hosts.done(hosts.sim.node('b1').leave())
  t.is(await secondsOf(() => t.throwsAsync(hosts.logOut('a1', other), { code: 'SESSION_UNAVAILABLE' })), 5)
})

test('diskStorage: no logout fails during a reload', async t => {
  const hosts = new OwnFolders(SEED)
  await hosts.started('a1')
  const ids: string[] = []
  for (let count = 0; count < 5; count++) ids.push(await hosts.logIn('a1'))
  await hosts.started('a2')
  await hosts.logOut('a2', ids[0]!)
  hosts.folder('a').writeMs = 200
  void hosts.sim.node('a1').leave()
  // The old process takes no more writes, and still has the lock.
  await hosts.sim.run(100)
  for (const id of ids.slice(1)) await hosts.logOut('a2', id)
  hosts.killAll()
  await hosts.started('a1')
  t.is(hosts.sim.node('a1').sessions.size, 0)
})

test('diskStorage: with partitions, a logout does not wait for a disk that lacks the session', async t => {
  const { hosts, id } = await loggedIn(['a1', 'b1', 'c1'], BACKUP)
  const owners = hosts.sim.node('a1').holders(id)
  const other = ['a', 'b', 'c'].find(name => !owners.includes(name))!
  hosts.folder(other).writeMs = 600_000
  await hosts.done(hosts.sim.node(`${other}1`).users.endAll('bob'))
  const sinceMs = hosts.sim.sim.now
  await hosts.logOut(`${owners[0]}1`, id)
  t.true(hosts.sim.sim.now - sinceMs < 500)
})

test('diskStorage: logouts of one moment share their requests to the disks', async t => {
  const hosts = new OwnFolders(SEED)
  const [a1] = await hosts.started('a1', 'b1')
  const sessions = Array.from({ length: 200 }, () => a1!.sessions.create({ attributes: [['n', 1]] }))
  await hosts.sim.run(2_000)
  hosts.flushes = 0
  await hosts.done(Promise.all(sessions.map(session => session.invalidate())))
  t.true(hosts.flushes < 50, `${hosts.flushes}`)
})

test('diskStorage: a logout does not wait for the process that lacks the lock in a reload', async t => {
  const hosts = new OwnFolders(SEED)
  hosts.syncMs = 60_000
  await hosts.started('a1', 'b1')
  await hosts.started('a2')
  for (const name of ['a1', 'a2', 'b1']) {
    const id = await hosts.logIn(name)
    const sinceMs = hosts.sim.sim.now
    await hosts.logOut(name, id)
    t.true(hosts.sim.sim.now - sinceMs < 200, name)
  }
})
