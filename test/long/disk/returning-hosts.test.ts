import { Buffer } from 'node:buffer'
import test from 'ava'
import { decodeFields, encodeFields } from '../../../lib/replication/messages/entry-codec.js'
import { HEADERS } from '../../../lib/storage/disk/scope-header.js'
import { SEED } from '../../helpers/seed.js'
import { OwnFolders } from '../../simulation/disk/own-folders.js'
import type { PersistHosts } from '../../simulation/disk/persist-hosts.js'
import {
  drain,
  HOUR_MS,
  logIn,
  ordersOf,
  scaleDown,
  scaledDown,
  secondsToStart,
  served,
  WEEKEND_MS,
} from '../../simulation/disk/returning-hosts.js'
import { StoredCodes } from '../../simulation/disk/stored-codes.js'

const GROUPS = [
  ['a1', 'b1'],
  ['a1', 'b1', 'c1'],
]
const KINDS = { persist: StoredCodes, diskStorage: OwnFolders }
const BACKUP = { manager: 'backup', partitions: 4 } as const
const HEADER = `${HEADERS}all`

const isAwait = (seconds: number): boolean => seconds >= 10 && seconds < 15
const wasSetAside = (hosts: PersistHosts): boolean =>
  hosts.warnings.some(text => text.includes('sessions are set aside'))

for (const [kind, Hosts] of Object.entries(KINDS)) {
  for (const names of GROUPS) {
    for (const [off, offMs] of Object.entries({ 'a moment': 1_000, 'a weekend': WEEKEND_MS })) {
      for (const order of [...ordersOf(names).map(each => each.map(name => [name])), [names]]) {
        const starts = order.join(', then ')
        test(`${kind}: ${names} leave in turn, and after ${off}, the start of ${starts} undoes and loses nothing`, async t => {
          const hosts = new Hosts(SEED)
          const { ended, live } = await scaleDown(hosts, names)
          await hosts.sim.run(offMs)
          let isNewestBack = false
          const undone = new Set<string>()
          for (const next of order) {
            isNewestBack ||= next.includes(names.at(-1)!)
            const seconds = await secondsToStart(hosts, next, name => {
              for (const id of served(hosts, name, ended)) undone.add(id)
            })
            t.true(isNewestBack ? seconds < 15 : isAwait(seconds), `${next}: ${seconds} s`)
            t.deepEqual(served(hosts, next[0]!, live), isNewestBack ? live : [])
            if (hosts instanceof StoredCodes && (isNewestBack || offMs < HOUR_MS))
              t.is(hosts.codes(next[0]!).get('code'), 1)
            live.push(await logIn(hosts, next[0]!))
            if (!isNewestBack) await hosts.logOut(next[0]!, live.pop()!)
          }
          await hosts.sim.run(5_000)
          t.deepEqual([...undone], [])
          for (const name of names) {
            t.deepEqual(served(hosts, name, [...ended, ...live]), live)
            if (hosts instanceof StoredCodes) t.is(hosts.codes(name).get('code'), 1)
          }
        })
      }
    }

    for (const end of ['drain', 'leave', 'crash']) {
      const stopped = async (): Promise<{ hosts: PersistHosts; ids: string[] }> => {
        const hosts = new Hosts(SEED)
        const nodes = await hosts.started(...names)
        const ids = [await logIn(hosts, 'a1')]
        if (hosts instanceof StoredCodes) await hosts.set('a1', 'code')
        await hosts.sim.run(2_000)
        if (end === 'drain') await drain(hosts, ...names)
        if (end === 'leave') await hosts.done(Promise.all(nodes.map(node => node.leave())))
        hosts.killAll()
        return { hosts, ids }
      }

      test(`${kind}: ${names} ${end} together, and each serves its sessions alone`, async t => {
        for (const name of names) {
          const { hosts, ids } = await stopped()
          t.true((await secondsToStart(hosts, [name])) < 15)
          t.deepEqual(served(hosts, name, ids), ids)
        }
      })

      test(`${kind}: ${names} ${end} together, and keep everything over a weekend in each order`, async t => {
        for (const order of [...ordersOf(names).map(each => each.map(name => [name])), [names]]) {
          const { hosts, ids } = await stopped()
          await hosts.sim.run(WEEKEND_MS)
          for (const next of order) {
            t.true((await secondsToStart(hosts, next)) < 20)
            if (end !== 'crash') t.deepEqual(served(hosts, next[0]!, ids), ids)
          }
          await hosts.sim.run(5_000)
          for (const name of names) {
            t.deepEqual(served(hosts, name, ids), ids, `${order}`)
            if (hosts instanceof StoredCodes) t.is(hosts.codes(name).get('code'), 1)
          }
          t.is(wasSetAside(hosts), end === 'crash' && order.length > 1)
        }
      })
    }
  }

  for (const variant of ['there', 'on a new host', 'before a restart'])
    test(`${kind}: a logout holds while the sessions are set aside, ${variant}`, async t => {
      const hosts = new Hosts(SEED)
      const { live } = await scaleDown(hosts, ['a1', 'b1'])
      await secondsToStart(hosts, ['a1'])
      const name = variant === 'on a new host' ? 'c1' : 'a1'
      if (name === 'c1') await secondsToStart(hosts, [name])
      const [ended, kept] = [live.slice(0, 1), live.slice(1)]
      hosts.sim.node(name).sessions.history.endSetAside(ended[0]!)
      await hosts.sim.run(100)
      if (variant === 'before a restart') {
        await drain(hosts, 'a1')
        await secondsToStart(hosts, ['a1'])
      }
      await secondsToStart(hosts, ['b1'], () => t.deepEqual(served(hosts, 'b1', ended), []))
      await hosts.sim.run(3_000)
      for (const each of [name, 'b1']) t.deepEqual(served(hosts, each, live), kept)
    })

  test(`${kind}: a logout without a session leaves no record, unless sessions are set aside`, async t => {
    const hosts = new Hosts(SEED)
    await hosts.started('a1', 'b1')
    const { sessions } = hosts.sim.node('a1')
    sessions.history.endSetAside('unknown')
    await hosts.sim.run(100)
    t.false(sessions.history.forgetOldest())
  })

  test(`${kind}: two hosts that left before a third one wait together`, async t => {
    const hosts = new Hosts(SEED)
    const { ended, live } = await scaleDown(hosts, ['a1', 'b1', 'c1'])
    t.true(isAwait(await secondsToStart(hosts, ['a1', 'b1'], name => t.deepEqual(served(hosts, name, ended), []))))
    await secondsToStart(hosts, ['c1'])
    await hosts.sim.run(3_000)
    t.deepEqual(served(hosts, 'a1', [...ended, ...live]), live)
  })

  for (const end of ['drain', 'leave'] as const) {
    test(`${kind}: a host that calls ${end} right after the crash of the other one has not left first`, async t => {
      const hosts = new Hosts(SEED)
      const [a1] = await hosts.started('a1', 'b1')
      const ids = [await logIn(hosts, 'a1')]
      await hosts.sim.run(2_000)
      hosts.sim.crash('b1')
      await hosts.done<unknown>(end === 'drain' ? a1!.drain({ graceMs: 0 }) : a1!.leave())
      hosts.killAll()
      t.true((await secondsToStart(hosts, ['a1'])) < 15)
      t.deepEqual(served(hosts, 'a1', ids), ids)
    })
  }

  test(`${kind}: a host that calls leave while the other one serves has left first`, async t => {
    const hosts = new Hosts(SEED)
    const [a1] = await hosts.started('a1', 'b1')
    await logIn(hosts, 'a1')
    await hosts.sim.run(2_000)
    await hosts.done(a1!.leave())
    hosts.killAll()
    t.true(isAwait(await secondsToStart(hosts, ['a1'])))
    t.true(wasSetAside(hosts))
  })

  test(`${kind}: the wait ends as soon as the newer host is back`, async t => {
    const hosts = new Hosts(SEED)
    const { ended, live } = await scaleDown(hosts, ['a1', 'b1'])
    hosts.sim.start('a1')
    await hosts.sim.run(8_000)
    hosts.sim.start('b1')
    await hosts.sim.runUntil(() => hosts.sim.member('a1').node !== undefined, { within: 5_000 })
    t.deepEqual(served(hosts, 'a1', [...ended, ...live]), live)
    t.deepEqual(hosts.warnings, [])
  })

  test(`${kind}: a rolling restart, a reload and a client cause no wait`, async t => {
    const hosts = new Hosts(SEED)
    await hosts.started('a1', 'b1', 'x1')
    const ids = [await logIn(hosts, 'a1')]
    for (const name of ['a1', 'b1']) {
      await drain(hosts, name)
      t.true((await secondsToStart(hosts, [name])) < 3)
    }
    await drain(hosts, 'b1')
    await hosts.started('a2')
    await drain(hosts, 'a1')
    await drain(hosts, 'a2')
    t.true((await secondsToStart(hosts, ['a1'])) < 3)
    t.deepEqual(served(hosts, 'a1', ids), ids)
  })

  test(`${kind}: a host whose reload is followed by a crash has not left`, async t => {
    const hosts = new Hosts(SEED)
    await hosts.started('a1', 'b1')
    const ids = [await logIn(hosts, 'a1')]
    await hosts.started('a2')
    await drain(hosts, 'a1')
    await hosts.crashAll()
    t.true((await secondsToStart(hosts, ['a1'])) < 15)
    t.deepEqual(served(hosts, 'a1', ids), ids)
  })

  for (const [off, offMs] of Object.entries({ 'a moment': 1_000, 'a weekend': WEEKEND_MS })) {
    test(`${kind}: a host that has crashed ${off} before the other one stops loses nothing when both return`, async t => {
      const hosts = new Hosts(SEED)
      await hosts.started('a1', 'b1')
      const ids = [await logIn(hosts, 'a1'), await logIn(hosts, 'a1')]
      await hosts.sim.run(1_000)
      hosts.sim.crash('a1')
      await hosts.sim.run(5_000)
      await hosts.logOut('b1', ids[0]!)
      await drain(hosts, 'b1')
      await hosts.sim.run(offMs)
      await secondsToStart(hosts, ['a1'])
      // A young folder cannot know of the logout. An old one is not trusted without the other host.
      t.deepEqual(served(hosts, 'a1', ids), offMs < HOUR_MS ? ids : [])
      await secondsToStart(hosts, ['b1'])
      await hosts.sim.run(5_000)
      for (const name of ['a1', 'b1']) t.deepEqual(served(hosts, name, ids), [ids[1]])
    })
  }

  test(`${kind}: backups of hosts that were stopped in turn can be restored`, async t => {
    const hosts = new Hosts(SEED)
    await hosts.started('a1', 'b1')
    const ids = [await logIn(hosts, 'a1')]
    const backups = new Map<string, Map<string, Buffer>>()
    for (const name of ['a1', 'b1']) {
      await drain(hosts, name)
      backups.set(name, new Map(hosts.folder(name[0]).database))
      await hosts.started(name)
    }
    for (const order of [[['a1', 'b1']], [['a1'], ['b1']]]) {
      await hosts.crashAll()
      for (const [name, backup] of backups) {
        const { database } = hosts.folder(name[0])
        database.clear()
        for (const entry of backup) database.set(...entry)
      }
      for (const next of order) await secondsToStart(hosts, next)
      await hosts.sim.run(3_000)
      t.deepEqual(served(hosts, 'a1', ids), ids)
    }
  })
}

test('the newer host never serves a session whose logout came while it was set aside', async t => {
  const hosts = new StoredCodes(SEED)
  await hosts.started('a1', 'b1')
  const { sessions } = hosts.sim.node('b1')
  await drain(hosts, 'a1')
  const ids = Array.from({ length: 3_000 }, () => sessions.create({ attributes: [['cart', 'x'.repeat(1_000)]] }).id)
  await drain(hosts, 'b1')
  await secondsToStart(hosts, ['a1'])
  const ended = ids.slice(0, 20)
  for (const id of ended) hosts.sim.node('a1').sessions.history.endSetAside(id)
  // So the newer host is ready before the other one has copied its sessions.
  hosts.sim.network.setQuality({ minDelayMs: 100, maxDelayMs: 100 })
  await secondsToStart(hosts, ['b1'], name => t.deepEqual(served(hosts, name, ended), []))
  await hosts.sim.run(20_000)
  for (const name of ['a1', 'b1']) t.deepEqual(served(hosts, name, ids), ids.slice(20))
})

test('a logout while the sessions are set aside also ends the sign-on', async t => {
  const hosts = new StoredCodes(SEED)
  await hosts.started('a1', 'b1')
  const { sessions, users } = hosts.sim.node('b1')
  const session = sessions.create({ deferred: true })
  await hosts.done(users.login(session, 'ann', { signOn: true }))
  const signOn = users.signOnOf(session)!
  const joined = sessions.create()
  users.join(joined, signOn)
  await hosts.done(sessions.commit(joined))
  for (const name of ['a1', 'b1']) await drain(hosts, name)
  await secondsToStart(hosts, ['a1'])
  hosts.sim.node('a1').sessions.history.endSetAside(session.id)
  await secondsToStart(hosts, ['b1'], name => t.deepEqual(served(hosts, name, [session.id, joined.id]), []))
  await hosts.sim.run(3_000)
  for (const name of ['a1', 'b1']) t.is(hosts.sim.node(name).users.signedOn(signOn), undefined)
})

test('all processes of a host that left first wait, and serve none of its sessions', async t => {
  const hosts = new StoredCodes(SEED)
  await hosts.started('a1', 'a2', 'b1')
  const ids = [await logIn(hosts, 'a1'), await logIn(hosts, 'a2')]
  await drain(hosts, 'a1', 'a2')
  await drain(hosts, 'b1')
  hosts.sim.start('a3')
  await hosts.sim.run(1_000)
  const started = secondsToStart(hosts, ['a1', 'a2'], name => t.deepEqual(served(hosts, name, ids), []))
  hosts.sim.sim.schedule(5_000, 'kill', 'client', () => hosts.sim.crash('a3'))
  // The process that takes the lock over waits anew.
  t.true(isAwait((await started) - 5))
  for (const name of ['a1', 'a2']) t.is(hosts.states(name, ids), 'unavailable unavailable')
})

test('a host does not mistake a new, empty host for the newer one', async t => {
  const { hosts, ended, live } = await scaledDown('a1', 'b1')
  await hosts.started('n1')
  await logIn(hosts, 'n1')
  t.true(isAwait(await secondsToStart(hosts, ['a1'])))
  t.is(hosts.states('a1', ended), 'unavailable')
  await secondsToStart(hosts, ['b1'])
  await hosts.sim.run(3_000)
  t.deepEqual(served(hosts, 'a1', [...ended, ...live]), live)
})

test('a host that has replaced the newer one counts, although the folder never knew it', async t => {
  const hosts = new StoredCodes(SEED)
  await hosts.started('a1', 'b1')
  const ids = [await logIn(hosts, 'a1')]
  await drain(hosts, 'a1')
  await hosts.started('n1')
  await drain(hosts, 'b1')
  t.true((await secondsToStart(hosts, ['a1'])) < 3)
  t.deepEqual(served(hosts, 'a1', ids), ids)
})

test('a start long after an interrupted one still gives the newer host time', async t => {
  const { hosts, live } = await scaledDown('a1', 'b1')
  hosts.sim.start('a1')
  await hosts.sim.run(5_000)
  hosts.sim.crash('a1')
  await hosts.sim.run(HOUR_MS)
  hosts.sim.start('a1')
  await hosts.sim.run(5_000)
  await secondsToStart(hosts, ['b1'])
  await hosts.sim.runUntil(() => hosts.sim.member('a1').node !== undefined, { within: 5_000 })
  t.deepEqual(served(hosts, 'a1', live), live)
  t.false(wasSetAside(hosts))
})

test('a crash at any moment of setting aside brings no session back, and keeps the maps and the old sessions', async t => {
  for (let afterMs = 0; afterMs < 2_000; afterMs += 200) {
    const { hosts, ended, live } = await scaledDown('a1', 'b1')
    hosts.folder().writeMs = 200
    hosts.sim.start('a1')
    await hosts.sim.runUntil(() => hosts.folder().oldSessions.size > 0, { within: 70_000 })
    await hosts.sim.run(afterMs)
    hosts.sim.crash('a1')
    t.true((await secondsToStart(hosts, ['a1'])) < 20)
    t.deepEqual(served(hosts, 'a1', [...ended, ...live]), [])
    t.is(hosts.codes('a1').get('code'), 1)
    await drain(hosts, 'a1')
    const { database, oldSessions } = hosts.folder()
    database.clear()
    for (const entry of oldSessions) database.set(...entry)
    t.true((await secondsToStart(hosts, ['a1'])) < 20)
    t.deepEqual(served(hosts, 'a1', [...ended, ...live]), [...ended, live[0]])
  }
})

test('a folder forgets that its host left first once an earlier release has run with it', async t => {
  const { hosts, live } = await scaledDown('a1', 'b1')
  const { database } = hosts.folder()
  const header = database.get(HEADER)!
  const { stayed } = decodeFields(header.subarray(8))
  database.set(
    HEADER,
    Buffer.from(
      header.toString('latin1').replace(Buffer.from(encodeFields({ stayed })).toString('latin1'), ''),
      'latin1',
    ),
  )
  t.true((await secondsToStart(hosts, ['a1'])) < 15)
  t.deepEqual(served(hosts, 'a1', live), [live[0]])
})

for (const end of ['drain', 'crash']) {
  test(`an old folder is discarded beside a host that has forgotten it, after a ${end}`, async t => {
    const hosts = new StoredCodes(SEED)
    await hosts.started('a1', 'b1')
    const ids = [await logIn(hosts, 'a1'), await logIn(hosts, 'a1')]
    await hosts.set('a1', 'code')
    await hosts.sim.run(2_000)
    if (end === 'drain') await drain(hosts, 'a1')
    else hosts.sim.crash('a1')
    await hosts.logOut('b1', ids[0]!)
    await hosts.delete('b1', 'code')
    await hosts.sim.run(1.1 * HOUR_MS)
    await drain(hosts, 'b1')
    await hosts.sim.run(WEEKEND_MS)
    await secondsToStart(hosts, ['a1', 'b1'])
    t.deepEqual(served(hosts, 'a1', ids), [ids[1]])
    t.false(hosts.codes('a1').has('code'))
    t.regex(hosts.warnings.join('\n'), /^a1: It was last written too long ago/m)
  })
}

for (const end of ['drain', 'crash']) {
  test(`partitions are kept over a weekend after a ${end}`, async t => {
    const hosts = new OwnFolders(SEED, BACKUP)
    const names = ['a1', 'b1', 'c1']
    await hosts.started(...names)
    const ids: string[] = []
    for (let count = 0; count < 12; count++) ids.push(await logIn(hosts, 'a1'))
    if (end === 'drain') await drain(hosts, ...names)
    await hosts.crashAll()
    await hosts.sim.run(WEEKEND_MS)
    await secondsToStart(hosts, names)
    await hosts.done(Promise.all(ids.map(id => hosts.sim.node('a1').sessions.load?.(id))))
    t.deepEqual(served(hosts, 'a1', ids), ids)
  })
}

test('with partitions, a member that has drained first has no sessions to bring back', async t => {
  const hosts = new OwnFolders(SEED, BACKUP)
  const { ended, live } = await scaleDown(hosts, ['a1', 'b1'])
  t.true((await secondsToStart(hosts, ['a1'])) < 15)
  t.deepEqual(served(hosts, 'a1', ended), [])
  await secondsToStart(hosts, ['b1'])
  await hosts.sim.run(5_000)
  t.deepEqual(served(hosts, 'a1', [...ended, ...live]), live)
})
