import test, { type ExecutionContext } from 'ava'
import { AdminService } from '../../lib/admin/index.js'
import { Log } from '../../lib/base/log.js'
import type { Clock, Network, Timer } from '../../lib/base/runtime/runtime.js'
import { type Cluster, type ClusterOptions, createCluster, type Logger } from '../../lib/index.js'
import { SimCluster } from '../../lib/testing/sim-cluster.js'
import { leave, settled } from './counters.js'

const secret = 'a secret that only this test knows'

/** Members on hosts whose network `changed` alters. `codes` and `warnings`: the warnings about the network. */
function hosts(
  t: ExecutionContext,
  changed: (network: Network, clock: Clock) => Partial<Network>,
  options: ClusterOptions = {},
) {
  const codes: string[] = []
  const warnings: string[] = []
  const warn = (fields: { code?: string }, text: string): void => {
    if (!/NO_NETWORK|ADDRESS_LOST|WRONG_ADDRESS|MULTICAST/.test(`${fields.code}`)) return
    codes.push(`${fields.code}`)
    warnings.push(text)
  }
  const logger: Logger = { info() {}, warn, error() {} }
  const errors: string[] = []
  const messages: string[] = []
  const sim = new SimCluster<Cluster>({
    seed: 1,
    launch: ({ name, runtime }) => {
      const network = { ...runtime.network, ...changed(runtime.network, runtime.clock) }
      return createCluster({ name, secret, logger, runtime: { ...runtime, network }, ...options }).catch(error => {
        errors.push(error.code)
        messages.push(error.message)
        return new Promise<never>(() => {})
      })
    },
  })
  t.teardown(async () => {
    await settled(sim, Promise.all(sim.members.map(({ node }) => node?.leave())))
    await leave(sim)
    // Otherwise the last logger, or that of a crashed member, would keep the warnings of later tests.
    while (Log.ofProcess?.hasEnded === false) Log.ofProcess.end()
    Log.open(undefined, sim.lives[0]!.runtime.clock)
  })
  return { sim, codes, warnings, errors, messages }
}

const loopbackOnly = (network: Network): Partial<Network> => ({
  addresses: () => network.addresses().filter(({ internal }) => internal),
})

/** Linux joins a multicast group only on an interface that is named, or to which a route leads. */
const withoutRoute = (network: Network): Partial<Network> => ({
  bindDatagram: (options, handlers) =>
    options.multicast?.bind === undefined
      ? Promise.reject(new Error('ENODEV'))
      : network.bindDatagram(options, handlers),
})

const offline = (network: Network): Partial<Network> => ({ ...loopbackOnly(network), ...withoutRoute(network) })

test.serial('a new member gets the sessions if DNS lists the second address of each host', async t => {
  const { sim } = hosts(
    t,
    network => ({
      addresses: () => [{ address: '172.19.0.2', family: 'IPv4', internal: false }, ...network.addresses()],
      lookup: async () => ['10.0.0.1', '10.0.0.2'],
    }),
    { membership: { service: 'static', dns: 'shop:4000' } },
  )
  const [old] = (await sim.started('old')) as [Cluster]
  const session = old.sessions.create()
  await settled(sim, old.sessions.commit(session.set('user', 'ann')))
  const [fresh] = (await sim.started('fresh')) as [Cluster]
  t.is(fresh.channel.local.host, '10.0.0.2')
  t.truthy(await settled(sim, fresh.sessions.find(session.id)))
})

/** A member that finds nothing in DNS at its start, and so takes the first of its two addresses. */
async function guessing(t: ExecutionContext, lookupMs: number) {
  const dns = { listed: [] as string[] }
  const { sim, codes } = hosts(
    t,
    network => ({
      addresses: () => [...network.addresses(), { address: '172.19.0.2', family: 'IPv4', internal: false }],
      async lookup() {
        await new Promise<void>(resolve => sim.lives[0]!.runtime.clock.setTimer(lookupMs, resolve))
        return dns.listed
      },
    }),
    { membership: { service: 'static', dns: 'shop:4000' } },
  )
  const [member] = (await sim.started('a')) as [Cluster]
  const problems = async (): Promise<string> => (await settled(sim, AdminService.of(member).report())).problems.join()
  return { sim, codes, dns, member, problems }
}

for (const lookupMs of [1, 3_000]) {
  test.serial(`a member reports that it has guessed the wrong address (lookups take ${lookupMs} ms)`, async t => {
    const { sim, codes, dns, member, problems } = await guessing(t, lookupMs)
    await sim.run(120_000)
    t.deepEqual(codes, [])
    t.regex(await problems(), /^a has never met its listed peers: shop:4000 [^,]*$/)
    dns.listed = ['172.19.0.2']
    await sim.run(20_000)
    t.deepEqual(codes, ['TRIBELINE_WRONG_ADDRESS'])
    t.regex(await problems(), /^a .*10\.0\.0\.1.* leads to 172\.19\.0\.2.*Restart it, or set receiver\.address/)
    t.deepEqual([member.state, member.startupProblem, member.channel.local.host], ['ready', undefined, '10.0.0.1'])
    dns.listed = []
    await sim.run(620_000)
    t.is(codes.length, 2, 'an empty answer does not end it')
    dns.listed = ['10.0.0.1']
    await sim.run(20_000)
    t.is(await problems(), '')
  })
}

test.serial('a member that has guessed the right address reports nothing', async t => {
  const { sim, codes, dns, problems } = await guessing(t, 1)
  dns.listed = ['172.19.0.2', '10.0.0.1']
  await sim.run(60_000)
  t.deepEqual([codes, await problems()], [[], ''])
})

function setEnvironment(t: ExecutionContext, environment: string): void {
  const before = process.env['NODE_ENV']
  process.env['NODE_ENV'] = environment
  t.teardown(() => {
    if (before === undefined) delete process.env['NODE_ENV']
    else process.env['NODE_ENV'] = before
  })
}

const STARTS = [
  ['without a network, a member starts on loopback and warns', offline, 'development', ['TRIBELINE_NO_NETWORK'], []],
  ['without a network, a start in production fails', offline, 'production', [], ['LISTEN_FAILED']],
  ['with a network but without multicast, a start fails', withoutRoute, 'development', [], ['LISTEN_FAILED']],
  ['with multicast on loopback only, a member starts silently', loopbackOnly, 'production', [], []],
] as const
for (const [title, changed, environment, warnings, failures] of STARTS) {
  test.serial(title, async t => {
    setEnvironment(t, environment)
    const { sim, codes, errors, messages } = hosts(t, changed)
    const member = sim.start('a')
    await sim.runUntil(() => member.node !== undefined || errors.length > 0, { within: 60_000 })
    t.deepEqual([codes, errors], [warnings, failures])
    for (const message of messages) t.is(message.startsWith('This host has no network'), changed === offline, message)
    t.is(member.node?.channel.local.host, failures.length > 0 ? undefined : '127.0.0.1')
  })
}

const BRIDGE = '172.17.0.1'
const PEER = '10.9.0.1:4000'
/** A host that has only loopback and these addresses, and routes only to them. */
const withOnly =
  (...own: string[]) =>
  (network: Network): Partial<Network> => ({
    addresses: () => ['127.0.0.1', ...own].map((address, at) => ({ address, family: 'IPv4', internal: at === 0 })),
    sourceAddress: async ({ host }) => (host.startsWith('127.') ? '127.0.0.1' : own.find(one => one === host)),
    secured: security => ({
      ...network.secured(security),
      listen: async endpoint => ({ endpoint, unref() {}, close() {} }),
    }),
    lookup: async name => (name === 'this-host' ? ['127.0.1.1'] : Promise.reject(new Error('EAI_AGAIN'))),
  })
const routed = (network: Network): Partial<Network> => ({
  ...withOnly(BRIDGE)(network),
  sourceAddress: async () => BRIDGE,
})
const sandboxed = (network: Network): Partial<Network> => ({
  ...withOnly(BRIDGE)(network),
  sourceAddress: async () => undefined,
})
for (const [title, changed, members, address, isLate] of [
  ['a peer is listed, and the host has no address', withOnly(), [PEER], 'auto', true],
  ['it listens on all addresses, and has none', withOnly(), [PEER, '127.0.0.1:4001'], '0.0.0.0', true],
  ['a name cannot be looked up without an address', withOnly(), ['web:4000'], 'auto', true],
  ['the host has only a bridge for containers', withOnly(BRIDGE), [PEER], 'auto', true],
  ['only loopback is listed', withOnly(), ['localhost:4001', '127.0.0.1:4002'], 'auto', false],
  ['the listed name leads to loopback', withOnly(), ['this-host:4001'], 'auto', false],
  ['it is told to listen on loopback', withOnly(), [PEER], '127.0.0.1', false],
  ['the peer has a route', routed, [PEER], 'auto', false],
  ['the process cannot find any route', sandboxed, [PEER], 'auto', false],
] as const) {
  for (const environment of ['production', 'development']) {
    const fails = isLate && environment === 'production'
    test.serial(`in ${environment}, a start ${fails ? 'fails' : 'succeeds'} if ${title}`, async t => {
      setEnvironment(t, environment)
      const options = { membership: { service: 'static', members: [...members] }, receiver: { address } } as const
      const { sim, codes, errors } = hosts(t, changed, options)
      const member = sim.start('a')
      await sim.runUntil(() => member.node !== undefined || errors.length > 0, { within: 60_000 })
      t.deepEqual([codes, errors], [isLate && !fails ? ['TRIBELINE_NO_NETWORK'] : [], fails ? ['LISTEN_FAILED'] : []])
    })
  }
}

test.serial('a start on an address of another host fails, and names the option', async t => {
  const { sim, messages } = hosts(t, () => ({}), { receiver: { address: '10.9.9.9' } })
  sim.start('a')
  await sim.runUntil(() => messages.length > 0, { within: 60_000 })
  t.regex(messages[0]!, /^Cannot listen on 10\.9\.9\.9:4000: .*EADDRNOTAVAIL.*Set receiver\.address to an address/)
})

for (const address of ['auto', '0.0.0.0']) {
  test.serial(`a member on the address ${address} warns once each time that its address disappears`, async t => {
    let state: 'there' | 'gone' | 'unknown' = 'there'
    const addresses = (network: Network): ReturnType<Network['addresses']> => {
      if (state === 'unknown') throw new Error('EMFILE')
      return network.addresses().filter(({ internal }) => internal || state === 'there')
    }
    const { sim, codes } = hosts(t, network => ({ addresses: () => addresses(network) }), { receiver: { address } })
    await sim.started('a')
    const counts: number[] = []
    for (state of ['there', 'unknown', 'gone', 'gone', 'there', 'gone'] as const) {
      await sim.run(70_000)
      counts.push(codes.length)
    }
    t.deepEqual(counts, [0, 0, 1, 1, 1, 2])
    t.is(codes[0], 'TRIBELINE_ADDRESS_LOST')
  })
}

for (const [stop, resume] of [
  ['pause', 'resume'],
  ['suspend', 'wake'],
] as const) {
  test.serial(`nobody reports a clock divergence after a ${stop}`, async t => {
    const { sim } = hosts(t, () => ({}))
    const members = await sim.started('a', 'b')
    const reports: number[] = []
    for (const member of members) member.on('clockDivergence', (_peer, aheadMs) => reports.push(aheadMs))
    // Each round draws anew whether timers or input come first.
    for (const pauseMs of [12_000, 20_000, 20_000, 20_000, 60_000]) {
      await sim.run(15_000)
      sim[stop]('a')
      await sim.run(pauseMs)
      sim[resume]('a')
    }
    await sim.run(15_000)
    t.deepEqual(reports, [])
    t.deepEqual(
      members.map(({ channel }) => channel.members.length),
      [1, 1],
    )
  })
}

test.serial('a clock that is really behind is still refused after a pause, and then reported', async t => {
  const { sim } = hosts(t, () => ({}))
  sim.jumpWallClock('b', -60_000)
  sim.partition(['a'], ['b'])
  const [a] = (await sim.started('a', 'b')) as [Cluster]
  await sim.run(5_000)
  let isReported = false
  a.on('clockDivergence', () => (isReported = true))
  a.channel.on('memberAdded', () => t.fail('It has joined'))
  sim.pause('a')
  sim.heal()
  await sim.run(20_000)
  sim.resume('a')
  await sim.runUntil(() => isReported, { within: 60_000 })
  t.pass()
})

const systemError = (code: string): Error => Object.assign(new Error(code), { code })

for (const members of [[], ['10.0.0.1:4000']]) {
  test.serial(`each member warns once if its multicast sends fail, with the list [${members}]`, async t => {
    let isRefusing = true
    const refusing = (): Partial<Network> => ({
      bindDatagram: async (_options, handlers) => ({
        send: () => isRefusing && handlers.sendFailed?.(systemError('EHOSTUNREACH')),
        close() {},
      }),
    })
    const { sim, codes, warnings } = hosts(t, refusing, { membership: { members } })
    const [a] = await sim.started('a', 'b')
    await sim.run(120_000)
    t.deepEqual(codes, ['TRIBELINE_MULTICAST', 'TRIBELINE_MULTICAST'])
    t.regex(warnings[0]!, /228\.0\.0\.4:45564 \(EHOSTUNREACH\).*Local Network.*membership\.service to 'static'/)
    const problems = async () => (await settled(sim, AdminService.of(a!).report())).problems
    t.deepEqual(await problems(), members.length > 0 ? [] : [warnings[0]!.replace('This member', 'a')])
    isRefusing = false
    await sim.run(5_000)
    t.deepEqual(await problems(), [])
  })
}

/** Changes how a network listens or connects, also with encryption. */
const withStreams =
  (change: (streams: Streams, clock: Clock) => Partial<Streams>) =>
  (network: Network, clock: Clock): Partial<Network> => ({
    ...change(network, clock),
    secured: security => ({ ...network.secured(security), ...change(network.secured(security), clock) }),
  })
type Streams = Pick<Network, 'listen' | 'connect'>

/** Windows repeats a refused attempt for 2 s before it reports the refusal. */
const refusingSlowly = withStreams((network, clock) => ({
  connect(endpoint, timeoutMs, handlers) {
    let refusal: Timer | undefined
    const stream = network.connect(endpoint, timeoutMs, {
      ...handlers,
      closed(end) {
        if (end !== 'refused') return handlers.closed(end)
        refusal = clock.setTimer(Math.min(2_000, timeoutMs), () => handlers.closed(timeoutMs > 2_000 ? end : 'timeout'))
      },
    })
    const destroy = stream.destroy.bind(stream)
    stream.destroy = () => {
      if (refusal === undefined) return destroy()
      refusal.cancel()
      clock.soon(() => handlers.closed('local'))
    }
    return stream
  },
}))

test.serial('the first of three listed members starts as usual, although each refusal takes 2 s', async t => {
  const members = ['10.0.0.1:4000', '10.0.0.1:4001', '10.0.0.1:4002']
  const states = []
  for (const changed of [() => ({}), refusingSlowly]) {
    const { sim } = hosts(t, changed, { membership: { service: 'static', members } })
    const first = sim.start('a')
    await sim.run(5_000)
    t.is(first.node?.state, 'ready')
    states.push(first.node?.startupProblem)
  }
  t.deepEqual(states[1], states[0])
})

for (const incident of ['crash', 'partition']) {
  test.serial(`a ${incident} is recognized as one, although a refusal takes 2 s`, async t => {
    const { sim } = hosts(t, refusingSlowly)
    const [lost, ...others] = await sim.started('a', 'b', 'c', 'd', 'e')
    await sim.run(10_000)
    const verdicts: boolean[] = []
    for (const { channel } of others)
      channel.once('memberDisappeared', () => verdicts.push(channel.group.hasEnded(lost!.channel.local.id)))
    if (incident === 'crash') sim.crash('a')
    else sim.partition(['a'], ['b', 'c', 'd', 'e'])
    await sim.run(incident === 'crash' ? 3_000 : 6_000)
    t.deepEqual(
      verdicts,
      others.map(() => incident === 'crash'),
    )
  })
}

const RESERVED_PORTS = [
  ['skips ports that the system has reserved', 4_000, 4_010, /^4010$/],
  ['says so if all its ports are reserved', 4_000, 5_000, /^Cannot listen on .*EACCES.*reserved.*receiver\.port/],
  ['does not move away from a privileged port', 1_000, 1_024, /^Cannot listen on 10\.0\.0\.1:1000: EACCES/],
] as const
for (const [title, port, firstAllowed, expected] of RESERVED_PORTS) {
  test.serial(`a member ${title}`, async t => {
    const reserving = withStreams(network => ({
      listen: (at, accept) =>
        at.port < firstAllowed ? Promise.reject(systemError('EACCES')) : network.listen(at, accept),
    }))
    const { sim, messages } = hosts(t, reserving, { receiver: { port } })
    const member = sim.start('a')
    await sim.runUntil(() => member.node !== undefined || messages.length > 0, { within: 60_000 })
    t.regex(messages[0] ?? String(member.node?.channel.local.port), expected)
  })
}

test('a member on loopback without a secret sends nothing to a stranger whose heartbeat it hears', async t => {
  const sim = new SimCluster<Cluster>({
    seed: 1,
    launch: ({ name, runtime }) =>
      createCluster({ name, runtime, receiver: { address: name === 'own' ? '127.0.0.1' : 'auto' } }),
  })
  const [own] = (await sim.started('own')) as [Cluster]
  const stranger = sim.start('stranger')
  await sim.run(40_000)
  own.sessions.create({ attributes: [['user', 'ann']] })
  await sim.run(10_000)
  t.deepEqual([own.members.length, stranger.node?.sessions.size], [0, 0])
})
