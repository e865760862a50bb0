import test from 'ava'
import { type Cluster, createCluster } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'

const warnings: string[] = []
process.on('warning', warning => warnings.push(`${(warning as { code?: string }).code}: ${warning.message}`))

type Finding = 'list' | 'dns' | 'multicast'

/** A group whose member `old` has one session. */
class Group {
  readonly sim: SimCluster<Cluster>
  /** How many sessions each member had when it became ready. */
  readonly sizes = new Map<string, number>()
  listed = ['old']
  lookup = async (): Promise<string[]> => this.listed.map(name => this.sim.host(name).address)

  constructor(finding: Finding = 'list') {
    this.sim = new SimCluster({
      seed: 1,
      launch: async ({ name, runtime }) => {
        const members = this.listed.map(other => `${this.sim.host(other).address}:4000`)
        const ways = {
          list: { service: 'static', members },
          dns: { service: 'static', dns: 'shop:4000' },
          multicast: {},
        } as const
        const network = { ...runtime.network, lookup: () => this.lookup() }
        const cluster = await createCluster({ name, runtime: { ...runtime, network }, membership: ways[finding] })
        this.sizes.set(name, cluster.sessions.size)
        return cluster
      },
    })
  }

  async withSession(): Promise<this> {
    await this.sim.started('old')
    this.sim.node('old').sessions.create()
    return this
  }

  async startMs(...names: string[]): Promise<number> {
    const sinceMs = this.sim.sim.now
    await this.sim.started(...names)
    return this.sim.sim.now - sinceMs
  }

  busy(forMs: number): void {
    this.sim.pause('old')
    this.sim.sim.schedule(forMs, 'resume', 'old', () => this.sim.resume('old'))
  }

  awaits(name: string): boolean {
    return this.sim.node(name).replication.replica.isAwaitingPeers
  }
}

for (const finding of ['list', 'dns'] as const) {
  test(`${finding}: new members wait for a peer that is busy for 8 s`, async t => {
    const group = await new Group(finding).withSession()
    group.listed = ['old', 'a', 'b']
    group.busy(8_000)
    t.true((await group.startMs('a', 'b')) < 9_500)
    t.deepEqual([group.sizes.get('a'), group.sizes.get('b'), group.awaits('a')], [1, 1, false])
  })
}

test('multicast: a new member waits for a peer that it has heard, and that then hangs', async t => {
  const group = await new Group('multicast').withSession()
  const sent = (): unknown => group.sim.node('old').channel.stats()['heartbeatsSent']
  group.sim.cut(['a'], ['old'])
  group.sim.start('a')
  await group.sim.run(5)
  const before = sent()
  await group.sim.runUntil(() => sent() !== before, { within: 600 })
  group.busy(6_000)
  group.sim.heal()
  await group.sim.run(8_000)
  t.is(group.sizes.get('a'), 1)
})

for (const finding of ['list', 'dns', 'multicast'] as const) {
  test(`${finding}: members that start together are ready in about a second, though nothing listens at one address`, async t => {
    const group = new Group(finding)
    group.listed = ['a', 'b', 'c', 'nobody']
    t.true((await group.startMs('a', 'b', 'c')) <= 1_400)
    t.false(['a', 'b', 'c'].some(name => group.awaits(name)))
  })
}

test('a name server that fails is awaited, a name that does not exist is not', async t => {
  const group = await new Group('dns').withSession()
  const { lookup } = group
  const failing = (code: string) => () => Promise.reject(Object.assign(new Error(code), { code }))
  group.lookup = failing('EAI_AGAIN')
  group.sim.start('a')
  await group.sim.run(4_000)
  group.lookup = lookup
  await group.sim.run(5_000)
  t.is(group.sizes.get('a'), 1)
  group.lookup = failing('ENOTFOUND')
  t.true((await group.startMs('b')) <= 1_100)
})

test('a member that is refused for overload asks again', async t => {
  const group = await new Group().withSession()
  const names = Array.from({ length: 40 }, (_, index) => `new${index}`)
  await group.sim.started(...names)
  t.deepEqual(
    names.filter(name => group.sizes.get(name) !== 1),
    [],
  )
})

test('a silent address does not delay a member that finds a running group', async t => {
  const group = await new Group().withSession()
  group.listed = ['off', 'old']
  group.sim.network.setDark(group.sim.host('off'), true)
  t.true((await group.startMs('a')) < 500)
  t.false(group.awaits('a'))
})

test('after 10 s a member starts with a warning, and it and those that join it await the peer until they have its sessions', async t => {
  const group = await new Group().withSession()
  group.busy(20_000)
  const tookMs = await group.startMs('impatient')
  t.true(tookMs >= 10_000 && tookMs <= 10_200)
  const told = warnings.filter(text => text.includes('member impatient')).join('\n')
  t.regex(told, /TRIBELINE_WAITING: .* 10\.0\.0\.1:4000/)
  t.regex(told, /TRIBELINE_INCOMPLETE: .* 10\.0\.0\.1:4000/)
  group.listed = ['impatient']
  await group.sim.started('b')
  const isOver = (name: string): boolean => {
    if (!group.awaits(name)) t.is(group.sim.node(name).sessions.size, 1, name)
    return !group.awaits(name)
  }
  await group.sim.runUntil(() => ['impatient', 'b'].map(isOver).every(Boolean), { within: 14_000 })
})

test('the wait ends when the peer proves absent', async t => {
  const group = await new Group().withSession()
  group.sim.pause('old')
  await group.sim.started('a')
  t.true(group.awaits('a'))
  group.sim.crash('old')
  await group.sim.run(2_000)
  t.false(group.awaits('a'))
})

test('the wait ends after a minute, also for a member that joined later', async t => {
  const group = await new Group().withSession()
  group.listed = ['old', 'a']
  group.sim.pause('old')
  await group.sim.started('a')
  await group.sim.run(30_000)
  await group.sim.run(29_900 - (await group.startMs('b')))
  t.deepEqual([group.awaits('a'), group.awaits('b')], [true, true])
  await group.sim.run(200)
  t.false(group.awaits('a'))
  await group.sim.run(1_100)
  t.false(group.awaits('b'))
})
