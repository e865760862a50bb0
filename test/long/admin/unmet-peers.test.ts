import test from 'ava'
import { AdminService, metricsText } from '../../../lib/admin/index.js'
import type { Runtime } from '../../../lib/base/runtime/runtime.js'
import { type Cluster, type ClusterOptions, createCluster } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/index.js'

const [A, B, C] = ['10.0.0.1:4000', '10.0.0.2:4000', '10.0.0.3:4000'] as const
const OF_A = `a has never met its listed peers: ${B} refuses connections; ${C} refuses connections`

/** Three simulated hosts, whose servers have the same list. */
class Hosts extends SimCluster<Cluster> {
  readonly #optionsOf: (runtime: Runtime) => ClusterOptions

  constructor(list: { members?: string[]; dns?: string }, lookup?: () => Promise<string[]>, more: ClusterOptions = {}) {
    const optionsOf = ({ clock, random, network }: Runtime): ClusterOptions => ({
      runtime: { clock, random, network: { ...network, ...(lookup && { lookup }) } },
      membership: { service: 'static', ...list },
      ...more,
    })
    super({ seed: 1, launch: ({ name, runtime }) => createCluster({ name, ...optionsOf(runtime) }) })
    this.#optionsOf = optionsOf
    for (const name of ['a', 'b', 'c']) this.host(name)
  }

  async done<T>(work: Promise<T>): Promise<T> {
    let isDone = false
    void Promise.allSettled([work]).then(() => (isDone = true))
    await this.runUntil(() => isDone, { within: 60_000 })
    return await work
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
  t.deepEqual(await hosts.problems(), [])
  t.true((await hosts.done(admin.endUser('ann'))).confirmed)
  await hosts.done(hosts.node('b').drain())
  t.deepEqual(await hosts.problems(), [])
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
