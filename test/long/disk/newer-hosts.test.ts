// The status 503 for unknown ids after a host that left first has set its sessions aside.
import test from 'ava'
import { SEED } from '../../helpers/seed.js'
import { OwnFolders } from '../../simulation/disk/own-folders.js'
import { PersistHosts } from '../../simulation/disk/persist-hosts.js'
import { drain, HOUR_MS, logIn, scaleDown, secondsToStart, Visitors } from '../../simulation/disk/returning-hosts.js'
import { get, type HttpResponse, type Jar } from '../../simulation/http/memory-http.js'
import { APIS, shop } from '../../simulation/http/shop.js'

/** For how many more seconds a process refuses an unknown id, rounded to ten. */
async function secondsOf503(hosts: PersistHosts, name: string): Promise<number> {
  const ms = await hosts.sim.runUntil(() => hosts.states(name, ['unknown']) === 'absent', { within: 300_000 })
  return Math.round(ms / 10_000) * 10
}

/** `a1` has left before `b1`, and runs again. */
async function returned(hosts: PersistHosts): Promise<Visitors> {
  const visitors = new Visitors(hosts, await scaleDown(hosts, ['a1', 'b1']))
  await visitors.start('a1')
  return visitors
}

/** Starts the last host. Then all logins and logouts must have held, and the 503 must be over. */
async function isRightWith(visitors: Visitors, last: string, ...others: string[]): Promise<boolean> {
  await visitors.start(last)
  await visitors.browse(3_000)
  const isOver = [last, ...others].every(name => visitors.statesAt(name) === visitors.rightStates)
  return isOver && visitors.lostAfterMs === Infinity
}

for (const [kind, Hosts] of Object.entries({ persist: PersistHosts, diskStorage: OwnFolders })) {
  for (const [stayed, seconds] of [60, 120, 180, 180].entries()) {
    test(`${kind}: the 503 lasts ${seconds} s if ${stayed + 1} hosts had stayed, and never return`, async t => {
      const hosts = new Hosts(SEED)
      await scaleDown(hosts, ['a1', 'b1', 'c1', 'd1', 'e1'].slice(0, stayed + 2))
      await secondsToStart(hosts, ['a1'])
      t.is(await secondsOf503(hosts, 'a1'), seconds)
    })
  }

  for (const end of ['drain', 'kill']) {
    test(`${kind}: a ${end} and a restart neither end the 503 nor begin it again`, async t => {
      const hosts = new Hosts(SEED)
      const visitors = await returned(hosts)
      await visitors.browse(18_000)
      if (end === 'drain') await drain(hosts, 'a1')
      else hosts.sim.crash('a1')
      await visitors.start('a1')
      t.is(await secondsOf503(hosts, 'a1'), 40)
      await drain(hosts, 'a1')
      await visitors.start('a1')
      t.is(await secondsOf503(hosts, 'a1'), 0)
    })

    test(`${kind}: the 503 outlasts a ${end} of the process that has set the sessions aside`, async t => {
      const hosts = new Hosts(SEED)
      const visitors = await returned(hosts)
      await visitors.start('a2')
      if (end === 'drain') await drain(hosts, 'a1')
      else hosts.sim.crash('a1')
      await visitors.browse(30_000)
      t.true(await isRightWith(visitors, 'b1', 'a2'))
    })
  }

  test(`${kind}: a new host shares the 503 to its end`, async t => {
    const hosts = new Hosts(SEED)
    await scaleDown(hosts, ['a1', 'b1', 'c1'])
    await secondsToStart(hosts, ['a1'])
    await secondsToStart(hosts, ['n1'])
    t.is(await secondsOf503(hosts, 'n1'), 120)
  })

  test(`${kind}: a host that left before the first login awaits the sessions of the other one`, async t => {
    const hosts = new Hosts(SEED)
    await hosts.started('a1', 'b1')
    await hosts.sim.run(2_000)
    await drain(hosts, 'a1')
    const visitors = new Visitors(hosts, { live: [await logIn(hosts, 'b1')], ended: ['unknown'] })
    await drain(hosts, 'b1')
    await visitors.start('a1')
    t.true(await isRightWith(visitors, 'b1', 'a1'))
  })

  test(`${kind}: the host that stopped last ends the 503 alone`, async t => {
    const hosts = new Hosts(SEED)
    const visitors = new Visitors(hosts, await scaleDown(hosts, ['a1', 'b1', 'c1']))
    await visitors.start('a1')
    t.true(await isRightWith(visitors, 'c1', 'a1'))
  })

  for (const end of ['drain', 'kill']) {
    test(`${kind}: the 503 continues if the awaited host returns from a ${end}, and awaits its own successor`, async t => {
      const hosts = new Hosts(SEED)
      await hosts.started('a1', 'b1')
      const live = [await logIn(hosts, 'a1')]
      await drain(hosts, 'a1')
      await hosts.started('n1')
      await hosts.sim.run(2_000)
      if (end === 'drain') await drain(hosts, 'b1')
      else hosts.sim.crash('b1')
      live.push(await logIn(hosts, 'n1'))
      await drain(hosts, 'n1')
      const visitors = new Visitors(hosts, { live, ended: ['unknown'] })
      await visitors.start('a1')
      await visitors.start('b1')
      await visitors.browse(20_000)
      t.true(await isRightWith(visitors, 'n1', 'a1', 'b1'))
    })
  }

  test(`${kind}: the 503 lasts until the sessions of the newer host are copied`, async t => {
    const hosts = new Hosts(SEED)
    const visitors = await returned(hosts)
    hosts.sim.network.setQuality({ minDelayMs: 200, maxDelayMs: 200 })
    await visitors.start('b1')
    await visitors.browse(10_000)
    t.is(visitors.lostAfterMs, Infinity)
    t.is(visitors.statesAt('a1'), visitors.rightStates)
  })

  test(`${kind}: the 503 ends if the newer host returns late, and without its database`, async t => {
    const hosts = new Hosts(SEED)
    const visitors = await returned(hosts)
    hosts.folder('b').database.clear()
    await visitors.start('b1')
    for (const name of ['a1', 'b1']) t.is(await secondsOf503(hosts, name), 0)
  })

  for (const [who, name] of Object.entries({ 'a client': 'x1', 'a member without a disk': 'm1', 'a new host': 'n1' })) {
    for (const when of ['at the same time', 'later']) {
      test(`${kind}: ${who} that starts ${when} shares the 503`, async t => {
        const hosts = new Hosts(SEED)
        const visitors = new Visitors(hosts, await scaleDown(hosts, ['a1', 'b1']))
        if (when === 'later') await visitors.start('a1')
        await visitors.start(...(when === 'later' ? [name] : ['a1', name]))
        await visitors.browse(20_000)
        t.true(await isRightWith(visitors, 'b1', 'a1', name))
      })
    }
  }

  test(`${kind}: endAll during the 503 ends the sessions that the newer host brings back`, async t => {
    const hosts = new Hosts(SEED)
    const [, newer] = await hosts.started('a1', 'b1')
    const session = newer!.sessions.create({ deferred: true })
    await hosts.done(newer!.users.login(session, 'ann'))
    for (const name of ['a1', 'b1']) await drain(hosts, name)
    await secondsToStart(hosts, ['a1'])
    await hosts.done(hosts.sim.node('a1').users.endAll('ann'))
    await secondsToStart(hosts, ['b1'])
    await hosts.sim.run(3_000)
    for (const name of ['a1', 'b1']) t.is(hosts.states(name, [session.id]), 'absent')
  })
}

test('the processes of one folder count as one host, and all refuse unknown ids', async t => {
  const hosts = new PersistHosts(SEED)
  await hosts.started('a1', 'a2', 'b1', 'b2')
  const visitors = new Visitors(hosts, { live: [await logIn(hosts, 'a1')], ended: [] })
  await hosts.sim.run(2_000)
  await drain(hosts, 'a1', 'a2')
  await drain(hosts, 'b1', 'b2')
  t.true((await visitors.start('a1', 'a2')) < 15)
  t.is(visitors.lostAfterMs, Infinity)
  t.is(await secondsOf503(hosts, 'a2'), 60)
  t.is(await secondsOf503(hosts, 'a1'), 0)
})

test('the 503 also ends if the sessions cannot be set aside', async t => {
  const hosts = new PersistHosts(SEED)
  await scaleDown(hosts, ['a1', 'b1'])
  hosts.folder().oldSessions.set = () => {
    throw new Error('No space left on device')
  }
  await secondsToStart(hosts, ['a1'])
  t.is(await secondsOf503(hosts, 'a1'), 60)
})

test('a clock that was set back does not prolong the 503 beyond three minutes', async t => {
  const hosts = new PersistHosts(SEED)
  await returned(hosts)
  await drain(hosts, 'a1')
  hosts.sim.jumpWallClock('a1', -HOUR_MS)
  await secondsToStart(hosts, ['a1'])
  t.is(await secondsOf503(hosts, 'a1'), 180)
})

for (const api of APIS) {
  test(`${api}: during the 503, a browser keeps its cookie, and a new visitor logs in`, async t => {
    const hosts = new PersistHosts(SEED)
    let ids = 0
    const request = (name: string, path: string, jar: Jar = new Map()): Promise<HttpResponse> => {
      const server = shop(hosts.sim.node(name), api, () => `session-${ids++}`.padEnd(32, 'x'))
      const { process } = hosts.sim.member(name).runtime
      return hosts.done(new Promise(resolve => process.enter(() => get(server, path, jar, resolve))))
    }
    await hosts.started('a1', 'b1')
    const ann = await request('a1', '/login/ann/regenerate')
    for (const name of ['a1', 'b1']) await drain(hosts, name)
    await secondsToStart(hosts, ['a1'])
    for (const path of ['/read', '/logout', '/login/ann/regenerate']) {
      const { status, jar, body } = await request('a1', path, ann.jar)
      t.is(status, 503)
      // `routeCookie` rewrites its own cookies.
      if (api === 'middleware') t.deepEqual(jar, ann.jar)
      else t.is(jar.get('connect.sid'), ann.jar.get('connect.sid')!)
      if (api === 'store') t.regex(body, /may be on the missing disk of \S+\. Unknown ids fail for up to three minutes/)
    }
    const bob = await request('a1', '/login/bob/regenerate')
    t.regex((await request('a1', '/read', bob.jar)).body, /"user":"bob"/)
    await secondsToStart(hosts, ['b1'])
    await hosts.sim.run(3_000)
    for (const name of ['a1', 'b1']) {
      t.regex((await request(name, '/read', ann.jar)).body, /"user":"ann"/)
      t.regex((await request(name, '/read', bob.jar)).body, /"user":"bob"/)
    }
  })
}
