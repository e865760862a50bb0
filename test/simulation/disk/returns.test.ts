import test from 'ava'
import { AdminService } from '../../../lib/admin/index.js'
import { SEED } from '../../helpers/seed.js'
import { drain, logIn, scaledDown, secondsToStart, served, WEEKEND_MS } from './returning-hosts.js'
import { StoredCodes } from './stored-codes.js'

test('a host that left first waits 10 s, and then serves its maps without its sessions', async t => {
  const { hosts, ended, live } = await scaledDown('a1', 'b1')
  await hosts.started('m1')
  const problems = async (): Promise<string> =>
    (await hosts.done(AdminService.of(hosts.sim.node('m1')).report())).problems.join('\n')
  hosts.sim.start('a1')
  await hosts.sim.run(7_000)
  t.is(hosts.sim.member('a1').node, undefined)
  t.regex(await problems(), /has not started: it waits for \S+, which kept serving after this host had left/)
  hosts.sim.crash('a1')
  t.is(Math.floor((await secondsToStart(hosts, ['a1'])) / 5) * 5, 10)
  t.deepEqual(served(hosts, 'a1', [...ended, ...live]), [])
  t.is(hosts.codes('a1').get('code'), 1)
  t.regex(await problems(), /has a problem with its disk: Its sessions are set aside, because \S+ kept serving/)
  t.regex(await problems(), /still awaits a response from \S+, so unknown session ids get status 503/)
  t.regex(hosts.warnings.join('\n'), /^a1: Its sessions are set aside.* status 503.* tribeline-old-sessions/m)
  const since = await logIn(hosts, 'a1')
  await secondsToStart(hosts, ['b1'])
  await hosts.sim.run(3_000)
  for (const name of ['a1', 'b1']) t.deepEqual(served(hosts, name, [...ended, ...live, since]), [...live, since])
  t.notRegex(await problems(), /still awaits/)
})

test('two hosts keep their sessions and maps over a weekend, and sessions still expire', async t => {
  const hosts = new StoredCodes(SEED)
  await hosts.started('a1', 'b1')
  const ids = [await logIn(hosts, 'a1'), await hosts.logIn('b1')]
  await hosts.set('a1', 'code')
  await drain(hosts, 'a1', 'b1')
  await hosts.sim.run(WEEKEND_MS)
  t.true((await secondsToStart(hosts, ['a1', 'b1'])) < 6)
  await hosts.sim.run(10_000)
  for (const name of ['a1', 'b1']) {
    t.deepEqual(served(hosts, name, ids), [ids[0]])
    t.is(hosts.codes(name).get('code'), 1)
  }
  t.deepEqual(hosts.warnings, [])
})
