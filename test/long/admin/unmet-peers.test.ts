import test from 'ava'
import { AdminService, metricsText } from '../../../lib/admin/index.js'
import { reportOf } from '../../../lib/admin/report.js'
import type { Network, Runtime } from '../../../lib/base/runtime/runtime.js'
import { type Cluster, type ClusterOptions, createCluster } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/index.js'

const [A, B, C] = ['10.0.0.1:4000', '10.0.0.2:4000', '10.0.0.3:4000'] as const
const OF_A = `a has never met its listed peers: ${B} refuses connections; ${C} refuses connections`
const emptyHost = (host: string): string => `${host} is listed, but no member reaches a server there`

/** Three simulated hosts, whose servers have the same list. */
class Hosts extends SimCluster<Cluster> {
  readonly #optionsOf: (runtime: Runtime) => ClusterOptions
  readonly #forwarded: Map<string, string>

  constructor(list: { members?: string[]; dns?: string }, lookup?: Network['lookup'], more: ClusterOptions = {}) {
    const optionsOf = ({ clock, random, network }: Runtime): ClusterOptions => ({
      runtime: { clock, random, network: { ...network, ...(lookup && { lookup }) } },
      membership: { service: 'static', ...list },
      ...more,
    })
    const forwarded = new Map<string, string>()
    const behindNat = (name: string, { clock, random, network }: Runtime): Runtime => {
      const connect: Network['connect'] = ({ host, port }, ...rest) =>
        network.connect({ host: forwarded.get(`${name} ${host}`) ?? host, port }, ...rest)
      return { clock, random, network: { ...network, connect } }
    }
    super({ seed: 1, launch: ({ name, runtime }) => createCluster({ name, ...optionsOf(behindNat(name, runtime)) }) })
    this.#forwarded = forwarded
    this.#optionsOf = optionsOf
    for (const name of ['a', 'b', 'c']) this.host(name)
  }

  async done<T>(work: Promise<T>): Promise<T> {
    let isDone = false
    void Promise.allSettled([work]).then(() => (isDone = true))
    await this.runUntil(() => isDone, { within: 60_000 })
    return await work
  }

  /** Lets the connections of one member to `listed` arrive at `host`. */
  forward(name: string, listed: string, host: string): void {
    this.#forwarded.set(`${name} ${listed}`, host)
  }

  /** Drains a member, and starts it again. */
  async replace(name: string): Promise<void> {
    await this.done(this.node(name).drain())
    this.crash(name)
    await this.started(name)
  }

  /** Starts a further member on the host `a`. */
  beside(options: ClusterOptions): Promise<Cluster> {
    return this.done(createCluster({ ...this.#optionsOf(this.member('a').runtime), ...options }))
  }

  /** The first sentence of each problem after a while. Without overload, which is measured on the real clock. */
  async problems(cluster = this.node('a'), afterMs = 30_000): Promise<string[]> {
    await this.run(afterMs)
    const { problems } = await this.done(AdminService.of(cluster).report())
    return problems.filter(text => !text.includes('overloaded')).map(text => text.split('. ')[0]!)
  }
}

test('a server that has never met its listed peers is a problem, until it meets one', async t => {
  const hosts = new Hosts({ members: [A, B, C] })
  await hosts.started('a')
  const admin = AdminService.of(hosts.node('a'))
  t.deepEqual(await hosts.problems(), [OF_A])
  t.regex((await metricsText(admin)).text, /^tribeline_cluster_problems [1-9]/m)
  t.false((await hosts.done(admin.endUser('ann'))).confirmed)
  await hosts.started('b')
  t.deepEqual(await hosts.problems(), [emptyHost('10.0.0.3')])
  t.true((await hosts.done(admin.endUser('ann'))).confirmed)
  await hosts.done(hosts.node('b').drain())
  t.deepEqual(await hosts.problems(), ['10.0.0.2', '10.0.0.3'].map(emptyHost))
})

test('the processes of one host are a problem while a firewall separates them from the listed hosts', async t => {
  const hosts = new Hosts({ members: [A, B] })
  hosts.partition(['a'], ['b'])
  await hosts.started('a', 'b')
  await hosts.beside({ name: 'a2' })
  t.deepEqual(
    await hosts.problems(undefined, 90_000),
    ['a', 'a2'].map(name => `${name} has never met its listed peers: ${B} does not respond`),
  )
  hosts.heal()
  t.deepEqual(await hosts.problems(), [])
})

test('a client is no listed peer, even if it takes the port of one', async t => {
  const hosts = new Hosts({ members: [A, '10.0.0.1:4001'] })
  await hosts.started('a')
  await hosts.run(30_000)
  const client = await hosts.beside({ name: 'script', mode: 'client', receiver: { port: 4_001 } })
  t.deepEqual(await hosts.problems(client), ['a has never met its listed peers: 10.0.0.1:4001 refuses connections'])
  await hosts.beside({ name: 'a2' })
  t.deepEqual(await hosts.problems(), [])
})

for (const members of [[], [A], ['127.0.0.1:4000'], ['localhost:4000']]) {
  test(`a single server with the list [${members}] is no problem, also after a reload`, async t => {
    const hosts = new Hosts({ members }, async () => ['127.0.0.1', '::1'])
    await hosts.started('a')
    t.deepEqual(await hosts.problems(), [])
    const next = await hosts.beside({ name: 'a2' })
    await hosts.done(hosts.node('a').drain())
    t.deepEqual(await hosts.problems(next), [])
  })
}

test('a single server that has found its listed port taken is no problem', async t => {
  const hosts = new Hosts({ members: [A] }, undefined, { receiver: { port: 4_001 } })
  await hosts.started('a')
  t.deepEqual(await hosts.problems(), [])
})

test('a DNS name is a problem only while it fails, or lists addresses without a member', async t => {
  let addresses: string[] = []
  const hosts = new Hosts({ dns: 'shop:4000' }, async () => addresses)
  await hosts.started('a')
  t.deepEqual(await hosts.problems(), ['a has never met its listed peers: shop:4000 cannot be looked up (no address)'])
  addresses = ['10.0.0.1', '10.0.0.2', '10.0.0.3']
  t.deepEqual(await hosts.problems(), [OF_A])
  addresses = ['10.0.0.1']
  t.deepEqual(await hosts.problems(), [])
})

test('a rolling update is no problem while the DNS still lists the servers that have gone', async t => {
  const hosts = new Hosts({ dns: 'shop:4000' }, async () => ['10.0.0.1', '10.0.0.2', '10.0.0.3'])
  await hosts.started('a')
  for (const [old, next] of ['ab', 'bc']) {
    await hosts.started(next!)
    await hosts.done(hosts.node(old!).drain())
    t.deepEqual(await hosts.problems(hosts.node(next!)), [])
  }
})

test('a listed host that was killed stays a problem after the others have restarted', async t => {
  const hosts = new Hosts({ members: [A, B, C] })
  await hosts.started('a', 'b', 'c')
  t.deepEqual(await hosts.problems(), [])
  hosts.crash('c')
  t.deepEqual(await hosts.problems(), ['c is missing: it ended without a graceful shutdown, or is unreachable'])
  for (const name of ['a', 'b']) await hosts.replace(name)
  t.deepEqual(await hosts.problems(undefined, 11_000), [emptyHost('10.0.0.3')])
  for (const scope of ['member', 'cluster'] as const) {
    const { text } = await hosts.done(metricsText(AdminService.of(hosts.node('a')), { scope }))
    t.regex(text, /^tribeline_cluster_problems [1-9]/m)
  }
  await hosts.started('c')
  t.deepEqual(await hosts.problems(undefined, 0), [])
})

test('a listed host is no problem in the first seconds, or during a quick restart', async t => {
  const hosts = new Hosts({ members: [A, B, C] })
  await hosts.started('a', 'b')
  t.false((await hosts.problems(undefined, 3_000)).includes(emptyHost('10.0.0.3')))
  await hosts.started('c')
  await hosts.run(60_000)
  await hosts.done(hosts.node('c').drain())
  t.deepEqual(await hosts.problems(undefined, 8_000), [])
  t.deepEqual(await hosts.problems(undefined, 3_000), [emptyHost('10.0.0.3')])
})

test('spare ports and loopback addresses are no problem', async t => {
  const hosts = new Hosts({ members: [A, '10.0.0.1:4001', '10.0.0.2:4001', B, '127.0.0.2:4000', '[::1]:4000'] })
  await hosts.started('a', 'b')
  t.deepEqual(await hosts.problems(undefined, 180_000), [])
})

test('a command on a listed host does not hide that it has no server', async t => {
  const hosts = new Hosts({ members: [A, B, C] })
  await hosts.started('a', 'b', 'c')
  const client = await hosts.beside({ name: 'script', mode: 'client' })
  await hosts.done(hosts.node('a').drain())
  t.deepEqual(await hosts.problems(client), [emptyHost('10.0.0.1')])
  t.is(hosts.node('a').channel.group.listedHosts, undefined, 'a member that has left cannot tell')
})

test('a host that is listed by name is reported by that name, even if the name is gone', async t => {
  const addresses = new Map([1, 2, 3].map(n => [`web${n}`, [`10.0.0.${n}`]]))
  const members = [...addresses.keys(), 'web4'].map(name => `${name}:4000`)
  const hosts = new Hosts({ members }, async name => addresses.get(name) ?? [])
  await hosts.started('a', 'b')
  t.deepEqual(await hosts.problems(), ['web3', 'web4'].map(emptyHost))
  await hosts.started('c')
  addresses.clear()
  t.deepEqual(await hosts.problems(undefined, 180_000), [emptyHost('web4')])
})

test('a listed name may get its new address late', async t => {
  const addresses = new Map([1, 2].map(n => [`web${n}`, [`10.0.0.${n}`]]))
  const hosts = new Hosts({ members: ['web1:4000', 'web2:4000'] }, async name => addresses.get(name) ?? [])
  await hosts.started('a', 'b')
  await hosts.run(120_000)
  await hosts.done(hosts.node('b').drain())
  await hosts.started('c')
  t.deepEqual(await hosts.problems(), [])
  addresses.set('web2', ['10.0.0.3'])
  for (let round = 0; round < 20; round++) t.deepEqual(await hosts.problems(undefined, 10_000), [])
})

test('a listed host is a problem beside servers that are not listed', async t => {
  const hosts = new Hosts({ members: [A, C] })
  await hosts.started('a', 'b')
  t.deepEqual(await hosts.problems(undefined, 121_000), [emptyHost('10.0.0.3')])
})

test('a host may be listed under an address that only the others reach, as behind NAT', async t => {
  const hosts = new Hosts({ members: [A, '192.0.2.2:4000'] })
  hosts.forward('a', '192.0.2.2', '10.0.0.2')
  await hosts.started('a', 'b')
  t.deepEqual(await hosts.problems(undefined, 180_000), [])
  await hosts.done(hosts.node('b').drain())
  hosts.crash('b')
  t.deepEqual(await hosts.problems(), [emptyHost('192.0.2.2')])
  await hosts.started('b')
  t.deepEqual(await hosts.problems(undefined, 0), [])
})

test('a member of 0.10.0, which says nothing of listed hosts, neither raises nor hides the problem', async t => {
  const hosts = new Hosts({ members: [A, B, C] })
  await hosts.started('a', 'b')
  await hosts.run(30_000)
  const responses = await hosts.done(AdminService.of(hosts.node('a')).ask('status', {}))
  const old = responses.map(one => ({ ...one, answer: { ...one.answer!, listedHosts: undefined } }))
  const count = (given: typeof responses): number =>
    reportOf(hosts.node('a').channel, given, []).problems.filter(text => text.startsWith(emptyHost('10.0.0.3'))).length
  t.deepEqual([count(responses), count([responses[0]!, old[1]!]), count(old)], [1, 1, 0])
})

test('a server that may not list its network interfaces reports its listed hosts', async t => {
  const hosts = new Hosts({ members: [A, B, C] })
  await hosts.started('a', 'b')
  const { clock, random, network } = hosts.member('a').runtime
  const addresses = (): never => {
    throw new Error('Not permitted')
  }
  const runtime = { clock, random, network: { ...network, addresses } }
  const confined = await hosts.beside({ name: 'a2', runtime, receiver: { address: '10.0.0.1' } })
  t.deepEqual(await hosts.problems(confined), [emptyHost('10.0.0.3')])
  t.deepEqual(confined.channel.group.listedHosts, { reached: ['10.0.0.1', '10.0.0.2'], empty: ['10.0.0.3'] })
})
