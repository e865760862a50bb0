// A DNS cache keeps "no such name", or the addresses of pods that have gone. Members that trust it start as separate groups.
import test, { type ExecutionContext } from 'ava'
import type { Network } from '../../lib/base/runtime/runtime.js'
import { type Cluster, type ClusterOptions, createChannel, createCluster } from '../../lib/index.js'
import { SimCluster } from '../../lib/testing/sim-cluster.js'
import { createSimRuntime } from '../../lib/testing/sim-runtime.js'
import { seeds } from '../helpers/seed.js'
import { settled } from './counters.js'

const MEMBERSHIP = { service: 'static', dns: 'shop:4000', awaitOwnAddress: true } as const

function pods(
  t: ExecutionContext,
  options: ClusterOptions = {},
  seed = 1,
  first: ReturnType<Network['addresses']> = [],
) {
  /** `next`: the answers to the next lookups of the member `fresh`. */
  const dns = { listed: [] as string[], next: [] as string[][] }
  const lookup = async (asker: string): Promise<string[]> => {
    const listed = (asker === 'fresh' ? dns.next.shift() : undefined) ?? dns.listed
    if (listed.length === 0) throw Object.assign(new Error('no such name'), { code: 'ENOTFOUND' })
    return listed.map(name => sim.host(name).address)
  }
  const sim: SimCluster<Cluster> = new SimCluster({
    seed,
    launch: ({ name, runtime }) => {
      const network = {
        ...runtime.network,
        lookup: () => lookup(name),
        addresses: () => [...first, ...runtime.network.addresses()],
      }
      return createCluster({ name, membership: MEMBERSHIP, ...options, runtime: { ...runtime, network } })
    },
  })
  const warnings: string[] = []
  const note = ({ code, message }: Error & { code?: string }): void => void warnings.push(`${code}: ${message}`)
  process.on('warning', note)
  t.teardown(() => void process.off('warning', note))
  const startMs = async (name: string): Promise<number> => {
    const sinceMs = sim.sim.now
    const member = sim.start(name)
    await sim.runUntil(() => member.node !== undefined, { within: 60_000 })
    return sim.sim.now - sinceMs
  }
  return { sim, dns, warnings, startMs }
}

for (const manager of ['delta', 'backup'] as const) {
  test.serial(`${manager}: members that start together form one group when the cached answer expires`, async t => {
    for (const seed of seeds(3)) {
      const { sim, dns } = pods(t, { sessions: { manager } }, seed)
      const members = ['a', 'b', 'c'].map(name => sim.start(name))
      await sim.run(30_000)
      t.false(members.some(({ node }) => node !== undefined))
      dns.listed = ['a', 'b', 'c']
      await sim.runUntil(() => members.some(({ node }) => node !== undefined), { within: 10_000 })
      t.is(members.find(({ node }) => node !== undefined)?.node?.members.length, 2)
    }
  })
}

test.serial('a member waits while DNS lists only members that have gone, and then gets the sessions', async t => {
  const { sim, dns, warnings } = pods(t)
  dns.listed = ['gone', 'old']
  const [, old] = (await sim.started('gone', 'old')) as [Cluster, Cluster]
  const { id } = old.sessions.create()
  sim.crash('gone', { powerLoss: true })
  dns.listed = ['gone']
  const fresh = sim.start('fresh')
  await sim.run(25_000)
  t.is(fresh.node, undefined)
  t.regex(warnings.join('\n'), /WAITING: The member fresh .* shop:4000 to list its own address \(10\.0\.0\.3\)/)
  dns.listed = ['old', 'fresh']
  await sim.runUntil(() => fresh.node !== undefined, { within: 3_000 })
  t.truthy(fresh.node?.sessions.find(id))
})

for (const how of ['dns', 'members'] as const) {
  test.serial(`a member that finds another by ${how} joins at once, although it is not listed`, async t => {
    const joinMs = async (awaitOwnAddress: boolean): Promise<number> => {
      const members = how === 'members' ? ['10.0.0.1:4000'] : []
      const { dns, warnings, startMs } = pods(t, { membership: { ...MEMBERSHIP, members, awaitOwnAddress } })
      dns.listed = ['old']
      await startMs('old')
      dns.listed = how === 'dns' ? ['gone', 'old'] : []
      const ms = await startMs('fresh')
      t.notRegex(warnings.join(), /WAITING|REFUSED/)
      return ms
    }
    t.true((await joinMs(true)) <= (await joinMs(false)) + 20)
  })
}

for (const answer of [['old', 'fresh'], ['old']]) {
  for (const stale of [[], ['fresh']]) {
    test.serial(
      `a member joins the peers of the answer [${answer}], although the next ones are [${stale}]`,
      async t => {
        const { sim, dns, startMs } = pods(t)
        dns.listed = ['old']
        await startMs('old')
        const { id } = sim.node('old').sessions.create()
        dns.next = [answer, ...Array.from({ length: 20 }, () => stale)]
        await startMs('fresh')
        t.truthy(sim.node('fresh').sessions.find(id))
      },
    )
  }
}

test.serial('a member with two addresses takes the one that the awaited answer lists', async t => {
  const { sim, dns, startMs } = pods(t, {}, 1, [{ address: '172.19.0.2', family: 'IPv4', internal: false }])
  dns.next = [['fresh']]
  await startMs('fresh')
  t.is(sim.node('fresh').channel.local.host, '10.0.0.1')
})

for (const [title, later, withinMs] of [
  ['a new answer lacks it', ['fresh'], 15_000],
  ['the old answers have expired', [], 45_000],
] as const) {
  test.serial(`a peer of the awaited answer that rejects the member keeps it unready until ${title}`, async t => {
    const { sim, dns, startMs } = pods(t, { secret: 'a secret that the other pod lacks' })
    const { network } = createSimRuntime(sim.sim, sim.network, sim.host('other'))
    const secured = network.secured({ keys: [], acceptsPlain: false, refused() {} })
    await secured.listen({ host: '0.0.0.0', port: 4_000 }, () => t.fail('It has accepted a connection'))
    dns.next = [['other', 'fresh']]
    await startMs('fresh')
    await sim.run(5_000)
    t.not(sim.node('fresh').startupProblem, undefined)
    dns.listed = [...later]
    await sim.runUntil(() => sim.node('fresh').startupProblem === undefined, { within: withinMs })
  })
}

test.serial('the wait ends after 40 s, with a warning that names the remedy', async t => {
  const { warnings, startMs } = pods(t)
  t.is(Math.floor((await startMs('a')) / 5_000), 8)
  t.regex(warnings.join('\n'), /TRIBELINE_ALONE: .* has waited in vain .*publishNotReadyAddresses/)
})

for (const [title, options] of Object.entries<ClusterOptions>({
  'by default': { membership: { service: 'static', dns: 'shop:4000' } },
  'without dns': { membership: { service: 'static', awaitOwnAddress: true } },
  'in the mode client': { mode: 'client' },
  'in the mode standalone': { mode: 'standalone' },
})) {
  test.serial(`there is no wait ${title}`, async t => t.true((await pods(t, options).startMs('a')) < 5_000))
}

test.serial('a channel that stops during the wait ends it', async t => {
  const sim = new SimCluster({
    seed: 1,
    launch: ({ runtime }) => {
      const network = { ...runtime.network, lookup: async () => [] }
      return createChannel({ membership: MEMBERSHIP, runtime: { ...runtime, network } })
    },
  })
  const channel = sim.start('a').node!
  const failed = t.throwsAsync(channel.start(), { code: 'INVALID_STATE' })
  await sim.run(500)
  await settled(sim, channel.stop())
  await failed
  t.true(sim.sim.now < 3_000)
})
