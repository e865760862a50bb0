// A reload starts the new process beside the old one, so the member moves to the next free port. The list keeps the first one.
import test, { type ExecutionContext } from 'ava'
import type { Network, Runtime, StreamHandlers } from '../../lib/base/runtime/runtime.js'
import { type Cluster, type ClusterOptions, createCluster } from '../../lib/index.js'
import { SimCluster } from '../../lib/testing/sim-cluster.js'
import { createSimRuntime } from '../../lib/testing/sim-runtime.js'
import { SEED } from '../helpers/seed.js'
import { COMMAND_SECRET, runCommand, startCommandWith } from '../helpers/simulated-commands.js'
import { settled } from './counters.js'

const ONE = '10.0.0.1:4000'
const TWO = '10.0.0.2:4000'
const SILENT: StreamHandlers = { data() {}, closed() {} }

type Connect = Network['connect']

function listing(...members: string[]): ClusterOptions {
  return { membership: { service: 'static', members } }
}

/** The hosts `cli`, on which the commands run, `two` and `three`. In DNS, `own-name` stands for loopback. */
function site(t: ExecutionContext, shared: ClusterOptions) {
  const sim = new SimCluster<never>({ seed: SEED, launch: () => t.fail('Processes are started on their hosts') })
  for (const host of ['cli', 'two', 'three']) sim.host(host)
  const warnings: string[] = []
  const note = ({ code, message }: Error & { code?: string }): void => {
    if (/ALONE|REFUSED|WAITING/.test(`${code}`)) warnings.push(message)
  }
  process.on('warning', note)
  t.teardown(() => void process.off('warning', note))
  const dialled: string[] = []
  const processOn = (host: string) => createSimRuntime(sim.sim, sim.network, sim.host(host))
  // The simulator takes all addresses of a host for one, but a member listens on only one of them.
  const noting =
    (connect: Connect): Connect =>
    ({ host, port }, ...rest) => {
      dialled.push(`${host}:${port}`)
      return connect({ host, port: host === '127.0.1.1' ? 1 : port }, ...rest)
    }
  const runtimeOn = (host: string): Runtime => {
    const runtime = processOn(host)
    const { connect, secured } = runtime.network
    const network: Network = {
      ...runtime.network,
      lookup: async () => ['127.0.1.1'],
      connect: noting(connect),
      secured: security => ({ ...secured(security), connect: noting(secured(security).connect) }),
    }
    return { ...runtime, network }
  }
  let count = 0
  const start = (host: string, more: ClusterOptions = {}): Promise<Cluster> => {
    const options = { name: `${host}${++count}`, secret: COMMAND_SECRET, ...shared, ...more, runtime: runtimeOn(host) }
    return settled(sim, createCluster(options), 60_000)
  }
  const ready = async (host: string, more?: ClusterOptions): Promise<Cluster> => {
    const member = await start(host, more)
    await sim.runUntil(() => member.startupProblem === undefined, { within: 60_000 })
    return member
  }
  /** A member that has found the ports before `port` taken. */
  const moved = async (host: string, port = 4_001, more?: ClusterOptions): Promise<Cluster> => {
    const { network } = processOn(host)
    const taken = Array.from({ length: port - 4_000 }, (_, at) => ({ host: '0.0.0.0', port: 4_000 + at }))
    const closing: Parameters<Network['listen']>[1] = stream => {
      stream.destroy()
      return SILENT
    }
    const listeners = await Promise.all(taken.map(endpoint => network.listen(endpoint, closing)))
    const member = await start(host, more)
    for (const listener of listeners) listener.close()
    t.is(member.channel.local.port, port)
    await sim.run(15_000)
    warnings.length = 0
    return member
  }
  const login = async ({ sessions }: Cluster): Promise<string> => {
    const session = sessions.create()
    await settled(sim, sessions.commit(session.set('user', 'ann')))
    return session.id
  }
  return { sim, warnings, dialled, processOn, runtimeOn, start, ready, moved, login }
}

for (const port of [4_001, 4_008]) {
  for (const secret of [COMMAND_SECRET, false] as const) {
    const title = `a restarted host gets the sessions of a member on port ${port}, ${secret ? 'with' : 'without'} a secret`
    test.serial(title, async t => {
      const { start, moved, login } = site(t, { ...listing(ONE, TWO), secret })
      const id = await login(await moved('two', port))
      const fresh = await start('cli')
      t.truthy(fresh.sessions.find(id))
      t.is(fresh.startupProblem, undefined)
    })
  }
}

test.serial('each reload keeps the sessions, also the one that returns to the listed port', async t => {
  const { sim, ready, login } = site(t, listing(ONE))
  let old = await ready('cli')
  const id = await login(old)
  for (const port of [4_001, 4_000, 4_001]) {
    const fresh = await ready('cli')
    t.deepEqual([fresh.channel.local.port, fresh.sessions.find(id)?.id], [port, id])
    await settled(sim, old.drain({ graceMs: 0 }), 60_000)
    old = fresh
  }
})

test.serial('a script finds the members, although all have moved', async t => {
  const { start, moved } = site(t, listing(ONE, TWO))
  await moved('cli')
  await moved('two')
  t.is((await start('three', { mode: 'client' })).members.length, 2)
})

test.serial('the start waits for the next ports if the list is known late', async t => {
  for (const lookupMs of [2_000, 2_050, 2_100, 2_150, 2_200]) {
    const { sim, processOn, moved } = site(t, listing(ONE))
    await moved('cli')
    sim.network.setQuality({ minDelayMs: 40, maxDelayMs: 40 })
    const runtime = processOn('two')
    const lookup = (): Promise<string[]> =>
      new Promise(resolve => runtime.clock.setTimer(lookupMs, () => resolve(['10.0.0.1'])))
    const options = { ...listing('shop:4000'), runtime: { ...runtime, network: { ...runtime.network, lookup } } }
    const script = await settled(sim, createCluster({ ...options, secret: COMMAND_SECRET, mode: 'client' }))
    t.is(script.members.length, 1)
  }
})

test.serial('members that have moved during a network partition meet when it heals', async t => {
  const { sim, moved } = site(t, listing(ONE, TWO))
  sim.partition(['cli'], ['two'])
  const members = [await moved('cli'), await moved('two')]
  await sim.run(120_000)
  sim.heal()
  await sim.runUntil(() => members.every(one => one.members.length === 1), { within: 40_000 })
  t.pass()
})

test.serial('the next ports are asked again when a host that refused before was unreachable meanwhile', async t => {
  const { sim, ready, moved } = site(t, listing(ONE, TWO))
  const member = await ready('cli')
  sim.partition(['cli'], ['two'])
  await moved('two', 4_001, listing())
  await sim.run(60_000)
  sim.heal()
  await sim.runUntil(() => member.members.length === 1, { within: 40_000 })
  t.pass()
})

test.serial('a moved member that is paused for seconds is found before the new one is ready', async t => {
  const { sim, processOn, start, ready, login } = site(t, listing(TWO))
  const old = await ready('two')
  const runtime = processOn('two')
  const paused = await settled(sim, createCluster({ ...listing(TWO), secret: COMMAND_SECRET, runtime }))
  await settled(sim, old.leave())
  const id = await login(paused)
  runtime.process.pause()
  const fresh = await start('three')
  await sim.run(4_000)
  runtime.process.resume()
  await sim.runUntil(() => fresh.startupProblem === undefined, { within: 20_000 })
  t.truthy(fresh.sessions.find(id))
})

for (const command of ['status', 'doctor']) {
  test.serial(`${command} finds the moved members, and reports no problem`, async t => {
    const { sim, moved } = site(t, listing(ONE, TWO))
    await moved('cli')
    await moved('two')
    const { code, out } = await runCommand(sim, command, '--member', ONE, '--member', TWO)
    t.is(code, 0, out)
    t.regex(out, command === 'status' ? /cli1 .*:4001.*two2 .*:4001/s : /^All is well: .* finds two2\.\n/)
  })
}

test.serial('status finds the only member, although the command itself takes the listed port', async t => {
  const { sim, moved } = site(t, listing(ONE))
  await moved('cli')
  t.regex((await runCommand(sim, 'status', '--member', ONE)).out, /cli1 .*:4001/)
})

/** What may be on the port 4001 of the second host. The second options are those of the group that asks there. */
const NEIGHBORS: readonly (readonly [string, ClusterOptions, ClusterOptions?])[] = [
  ['another group', { group: 'blog' }],
  ['a group with another secret', { secret: 'the secret of some other application' }],
  ['a group without a secret', { secret: false }],
  ['a group with a secret, beside one without', {}, { secret: false }],
  ['another group, both without a secret', { group: 'blog', secret: false }, { secret: false }],
  ['a group that has the same keys, but its own ports', listing('10.0.0.2:4001')],
  ['a group that has the same keys, its own port and no list', {}],
  ['a group without a secret, beside one that still accepts clear text', { secret: false }, { plain: 'accept' }],
]

for (const [what, theirs, ours] of NEIGHBORS) {
  test.serial(`neither side notices ${what} on a next port`, async t => {
    const { sim, warnings, dialled, start, ready } = site(t, {})
    const neighbor = await ready('two', { ...listing(), receiver: { port: 4_001 }, ...theirs })
    const first = await start('cli', { ...listing(ONE, '10.0.0.3:4000'), ...ours })
    await start('three', { ...listing(ONE, TWO), ...ours })
    await sim.run(60_000)
    t.true(dialled.includes('10.0.0.2:4001'))
    t.deepEqual([neighbor.members.length, first.members.length], [0, 1])
    for (const { channel } of [neighbor, first]) {
      const { refused, hellosRefused, dialsRefused } = channel.stats()
      t.deepEqual([refused, hellosRefused, dialsRefused], [{}, {}, {}])
    }
    t.deepEqual(warnings, [])
  })
}

test.serial('the commands report nothing about another group on a next port', async t => {
  const { sim, warnings, ready, moved } = site(t, listing(TWO))
  await ready('two', { ...listing(), group: 'blog', receiver: { port: 4_002 } })
  await moved('two')
  for (const command of ['status', 'doctor']) {
    const { code, out } = await runCommand(sim, command, '--member', TWO)
    t.is(code, 0, out)
    t.notRegex(out, /4002/)
  }
  t.deepEqual(warnings, [])
})

test.serial('a program on a next port that never responds delays nothing, and is soon left alone', async t => {
  const timesOf = async (hasProgram: boolean): Promise<number[]> => {
    const { sim, warnings, dialled, processOn, start } = site(t, { ...listing(ONE, TWO), secret: false })
    for (const host of hasProgram ? ['cli', 'two'] : [])
      await processOn(host).network.listen({ host: '0.0.0.0', port: 4_001 }, () => SILENT)
    const member = await start('cli')
    const startedMs = sim.sim.now
    await sim.runUntil(() => member.startupProblem === undefined, { within: 60_000 })
    const readyMs = sim.sim.now
    await sim.run(120_000)
    t.notRegex(warnings.join(), /4001/)
    t.is(dialled.filter(address => address === '10.0.0.2:4001').length, hasProgram ? 3 : 1)
    return [startedMs, readyMs]
  }
  t.deepEqual(await timesOf(true), await timesOf(false))
})

for (const hosts of [['cli'], ['cli', 'three']]) {
  test.serial(`an idle group of ${hosts.length} asks only the listed port of a dead member`, async t => {
    const { sim, dialled, start } = site(t, listing(ONE, TWO))
    for (const host of hosts) await start(host)
    await sim.run(15_000)
    dialled.length = 0
    await sim.run(600_000)
    t.deepEqual([...new Set(dialled)], [TWO])
    // A round every 30 s at most. A lone member has more rounds, but its back-off lasts 15 s on average.
    t.true(dialled.length <= (hosts.length === 1 ? 60 : 2 * 25), `${dialled.length}`)
  })
}

for (const host of ['own-name', '127.0.1.1']) {
  test.serial(`members of one host that list each other as ${host} form a group at once`, async t => {
    const { sim, warnings, start, ready, login } = site(t, listing(`${host}:4000`, `${host}:4020`))
    const both = await Promise.all([start('cli'), start('cli', { receiver: { port: 4_020 } })])
    await sim.runUntil(() => both.every(member => member.startupProblem === undefined), { within: 2_000 })
    const id = await login(both[0])
    t.truthy(both[1].sessions.find(id))
    t.is((await ready('cli', { mode: 'client' })).members.length, 2)
    t.deepEqual(warnings, [])
  })
}

test.serial('the commands find the members of this host by a name on loopback', async t => {
  const { sim, start, runtimeOn } = site(t, listing('own-name:4000', 'own-name:4020'))
  await Promise.all([start('cli'), start('cli', { receiver: { port: 4_020 } })])
  for (const command of ['status', 'doctor']) {
    const list = ['--member', 'own-name:4000', '--member', 'own-name:4020']
    const running = startCommandWith({ network: runtimeOn('cli').network }, sim, command, ...list)
    await sim.runUntil(() => running.code !== undefined, { within: 30_000 })
    t.is(running.code, 0, running.out())
    t.regex(running.out(), /cli2/)
  }
})

test.serial('a member that lists only its own name neither waits nor warns, and its successors find it', async t => {
  const { sim, warnings, start, login } = site(t, listing('own-name:4000'))
  let old = await start('cli')
  t.is(old.startupProblem, undefined)
  const id = await login(old)
  await sim.run(20_000)
  for (const port of [4_001, 4_000]) {
    const fresh = await start('cli')
    t.deepEqual([fresh.channel.local.port, fresh.sessions.find(id)?.id], [port, id])
    await settled(sim, old.leave())
    old = fresh
  }
  t.deepEqual(warnings, [])
})
