import test from 'ava'
import type { ClusterOptions } from '../../../lib/index.js'
import type { Launch } from '../../../lib/testing/sim-cluster.js'
import { SEED } from '../../helpers/seed.js'
import { OwnFolders } from '../../simulation/disk/own-folders.js'
import type { PersistHosts } from '../../simulation/disk/persist-hosts.js'
import {
  drain,
  HOUR_MS,
  logIn,
  scaleDown,
  secondsToStart,
  served,
  WEEKEND_MS,
} from '../../simulation/disk/returning-hosts.js'
import { StoredCodes } from '../../simulation/disk/stored-codes.js'

/** What happens between the stop of `b1` and its return. Each resolves with the processes that run then. */
const MEANWHILE: Record<string, (hosts: PersistHosts) => Promise<string[]>> = {
  'has just started': async hosts => {
    await hosts.sim.run(WEEKEND_MS)
    await secondsToStart(hosts, ['a1'])
    return ['a1']
  },
  'has been reloaded and restarted': async hosts => {
    await hosts.sim.run(WEEKEND_MS)
    await secondsToStart(hosts, ['a1'])
    await secondsToStart(hosts, ['a2'])
    await drain(hosts, 'a1')
    await drain(hosts, 'a2')
    await secondsToStart(hosts, ['a1'])
    return ['a1']
  },
  'has given its sessions to a new host': async hosts => {
    await hosts.sim.run(WEEKEND_MS)
    await secondsToStart(hosts, ['a1'])
    await secondsToStart(hosts, ['n1'])
    return ['a1', 'n1']
  },
  'has also run alone before the weekend': async hosts => {
    await secondsToStart(hosts, ['a1'])
    await drain(hosts, 'a1')
    await hosts.sim.run(WEEKEND_MS)
    await secondsToStart(hosts, ['a1'])
    return ['a1']
  },
}

/** The hosts shut down together. Then `b1` runs alone, where a user logs out and another one logs in. */
async function diverge(hosts: PersistHosts): Promise<{ ended: string; live: string[] }> {
  await hosts.started('a1', 'b1')
  const [ended, kept] = [await logIn(hosts, 'a1'), await logIn(hosts, 'a1')]
  if (hosts instanceof StoredCodes) await hosts.set('a1', 'code')
  await hosts.sim.run(2_000)
  await drain(hosts, 'a1', 'b1')
  await secondsToStart(hosts, ['b1'])
  await hosts.sim.run(61_000)
  await hosts.logOut('b1', ended)
  const live = [kept, await logIn(hosts, 'b1')]
  if (hosts instanceof StoredCodes) {
    await hosts.delete('b1', 'code')
    await hosts.set('b1', 'newer')
  }
  await drain(hosts, 'b1')
  return { ended, live }
}

for (const [kind, Hosts] of Object.entries({ persist: StoredCodes, diskStorage: OwnFolders })) {
  for (const [title, meanwhile] of Object.entries(MEANWHILE)) {
    test(`${kind}: an old folder is merged with a stale one whose host ${title}`, async t => {
      const hosts = new Hosts(SEED)
      const { ended, live } = await diverge(hosts)
      const running = await meanwhile(hosts)
      await secondsToStart(hosts, ['b1'])
      await hosts.sim.run(10_000)
      for (const name of [...running, 'b1']) {
        t.deepEqual(served(hosts, name, [ended, ...live]), live)
        if (hosts instanceof StoredCodes) t.deepEqual([...hosts.codes(name).keys()], ['newer'])
      }
    })
  }

  test(`${kind}: a member without a folder is not awaited as the newer host`, async t => {
    const hosts = new Hosts(SEED)
    await hosts.started('a1', 'm1')
    const ids = [await logIn(hosts, 'a1')]
    await drain(hosts, 'a1')
    await drain(hosts, 'm1')
    t.true((await secondsToStart(hosts, ['a1'])) < 15)
    t.deepEqual(served(hosts, 'a1', ids), ids)
  })

  test(`${kind}: an old folder is not used if a member without a folder has run since`, async t => {
    const hosts = new Hosts(SEED)
    await hosts.started('a1', 'm1')
    const ids = [await logIn(hosts, 'a1')]
    await drain(hosts, 'a1')
    await hosts.logOut('m1', ids[0]!)
    await drain(hosts, 'm1')
    await hosts.sim.run(WEEKEND_MS)
    await secondsToStart(hosts, ['a1'])
    t.deepEqual(served(hosts, 'a1', ids), [])
  })

  test(`${kind}: the wait ends if the newer host is back without its database`, async t => {
    const hosts = new Hosts(SEED)
    await hosts.started('a1', 'b1')
    const ids = [await logIn(hosts, 'a1')]
    await drain(hosts, 'a1')
    await drain(hosts, 'b1')
    hosts.folder('b').database.clear()
    t.true((await secondsToStart(hosts, ['a1', 'b1'])) < 15)
    await hosts.sim.run(3_000)
    for (const name of ['a1', 'b1']) t.deepEqual(served(hosts, name, ids), ids)
  })
}

test('the wait goes on while the newer host cannot read its database', async t => {
  // With the last two seeds, the question arrives while that host is merging its database.
  for (const seed of [SEED, 4, 6]) {
    const hosts = new OwnFolders(seed)
    const { ended, live } = await scaleDown(hosts, ['a1', 'b1'])
    hosts.full.add('b')
    hosts.sim.sim.schedule(30_000, 'repair', 'client', () => void hosts.full.clear())
    await secondsToStart(hosts, ['a1', 'b1'], name => t.deepEqual(served(hosts, name, ended), []))
    await hosts.sim.run(3_000)
    t.deepEqual(served(hosts, 'a1', live), live)
  }
})

test('a host with a member list is ready right after its wait', async t => {
  class Listed extends OwnFolders {
    protected override optionsOf(launch: Launch): ReturnType<OwnFolders['optionsOf']> & ClusterOptions {
      const members = ['a1', 'b1'].map(name => `${this.sim.host(name).address}:4000`)
      return { ...super.optionsOf(launch), membership: { service: 'static', members } }
    }
  }
  const hosts = new Listed(SEED)
  await scaleDown(hosts, ['a1', 'b1'])
  const seconds = await secondsToStart(hosts, ['a1'])
  t.true(seconds >= 10 && seconds < 14, `${seconds} s`)
})

test('the newer folder is used although the host of a stale one has met its writer, and forgotten it', async t => {
  const hosts = new StoredCodes(SEED)
  await hosts.started('a1', 'b1')
  const ids = [await logIn(hosts, 'a1'), await logIn(hosts, 'a1')]
  await hosts.sim.run(2_000)
  hosts.sim.partition(['a1'], ['b1'])
  await hosts.sim.run(20_000)
  await drain(hosts, 'a1')
  hosts.sim.heal()
  await hosts.logOut('b1', ids[0]!)
  await drain(hosts, 'b1')
  await hosts.sim.run(WEEKEND_MS)
  await secondsToStart(hosts, ['a1'])
  await hosts.sim.run(1.1 * HOUR_MS)
  await secondsToStart(hosts, ['b1'])
  await hosts.sim.run(5_000)
  for (const name of ['a1', 'b1']) t.deepEqual(served(hosts, name, ids), [ids[1]])
})

test('a folder that is discarded leaves a copy, which can be restored', async t => {
  const hosts = new StoredCodes(SEED)
  const { ended, live } = await diverge(hosts)
  await hosts.sim.run(WEEKEND_MS)
  await secondsToStart(hosts, ['a1'])
  await drain(hosts, 'a1')
  await hosts.sim.run(20 * HOUR_MS)
  await secondsToStart(hosts, ['a1'])
  await drain(hosts, 'a1')
  await hosts.sim.run(20 * HOUR_MS)
  await secondsToStart(hosts, ['a1'])
  await secondsToStart(hosts, ['b1'])
  t.regex(hosts.warnings.join('\n'), /^b1: It was last written too long ago.* tribeline-old-sessions/m)
  await drain(hosts, 'a1', 'b1')
  const { database, oldSessions } = hosts.folder('b')
  database.clear()
  for (const entry of oldSessions) database.set(...entry)
  await secondsToStart(hosts, ['b1'])
  t.deepEqual(served(hosts, 'b1', [ended, ...live]), live)
})

test('sessions that may exist nowhere else stay in the database until they can be copied', async t => {
  const hosts = new StoredCodes(SEED)
  await hosts.started('a1', 'b1')
  const ids = [await logIn(hosts, 'a1')]
  await drain(hosts, 'a1')
  await drain(hosts, 'b1')
  const { database, oldSessions } = hosts.folder()
  const hasSession = (entries: typeof database): boolean => entries.keys().some(key => key.startsWith('all/'))
  oldSessions.set = () => {
    throw new Error('No space left on device')
  }
  await secondsToStart(hosts, ['a1'])
  await hosts.sim.run(30_000)
  t.deepEqual(served(hosts, 'a1', ids), [])
  t.true(hasSession(database))
  t.regex(hosts.problemOf('a1')!, /No space left/)
  await hosts.logOut('a1', await logIn(hosts, 'a1'))
  Reflect.deleteProperty(oldSessions, 'set')
  await hosts.sim.runUntil(() => hasSession(oldSessions) && !hasSession(database), { within: 30_000 })
  t.deepEqual(served(hosts, 'a1', ids), [])
})
