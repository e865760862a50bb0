import assert from 'node:assert/strict'
import { type Cluster, createCluster, type RpcChannel } from '../../lib/index.js'
import { SimCluster } from '../../lib/testing/sim-cluster.js'
import { HalfRule } from './elections.js'
import { PresenceModel } from './presence-model.js'
import { PubSubLedger } from './pubsub-ledger.js'
import { membershipOf } from './ring-seeds.js'

const STEPS = 800
const CLIENT = 'worker'
const WINDOW = { windowMs: 366 * 86_400_000 }

/** For the campaign. */
export async function runSharedSeed(seed: number): Promise<{ seed: number; faults: { what: string; atMs: number }[] }> {
  return {
    seed,
    faults: await sharedStateRun(seed).then(
      () => [],
      error => [{ what: String(error), atMs: 0 }],
    ),
  }
}

/**
 * One seed of counters, leaders, presence, calls by key and a map, on servers and a client, with cuts, pauses and restarts. Throws
 * if a guarantee is broken. `quorumLess`: makes the quorum too small, to show that the check notices.
 */
export async function sharedStateRun(seed: number, quorumLess = 0): Promise<void> {
  const servers = ['a', 'b', 'c', 'd', 'e'].slice(0, seed % 4 === 0 ? 5 : 3)
  const names = [...servers, CLIENT]
  const quorum = (servers.length + 1) / 2 - quorumLess
  const returned: string[] = []
  /** Each value is written once, so a copy that shows it a second time has brought it back. */
  const openCache = (cluster: Cluster): void => {
    const shown = new Set<number>()
    cluster.map<number>('cache').on('set', (key, value) => {
      if (shown.has(value)) returned.push(`${key} is ${value} again on ${cluster.name} at ${sim.sim.now}`)
      shown.add(value)
    })
  }
  const messages = new PubSubLedger()
  const presence = new PresenceModel()
  /** How often each call by key has run. */
  const runs = new Map<number, number>()
  const rooms = new WeakMap<Cluster, RpcChannel<number, void>>()
  let twoLeaders: string | undefined
  const sim: SimCluster<Cluster> = new SimCluster({
    seed,
    async launch({ name, runtime }) {
      const mode = name === CLIENT ? 'client' : 'member'
      const cluster = await createCluster({ name, runtime, mode, membership: membershipOf(seed) })
      cluster.counters('hits', { flushMs: (seed % 2) * 20 })
      presence.open(cluster)
      openCache(cluster)
      rooms.set(
        cluster,
        cluster.channel.rpc<number, void>('rooms', call => void runs.set(call, (runs.get(call) ?? 0) + 1)),
      )
      if (name === CLIENT) return cluster
      cluster.leader('one', { quorum }).on('elected', noteLeaders)
      cluster.leader('any')
      messages.subscribe(cluster.channel)
      return cluster
    },
  })
  const random = sim.sim.random.fork('faults')
  const below = (limit: number): number => random.uint32() % limit
  const pick = <T>(items: readonly T[]): T => items[below(items.length)] as T
  const running = (): Cluster[] => sim.members.flatMap(({ node, state }) => (node && state === 'running' ? [node] : []))
  const runningServers = (): Cluster[] => running().filter(({ channel }) => channel.local.isClient !== true)
  const leaders = (name: string): string[] =>
    runningServers()
      .filter(node => node.leader(name).isLeader)
      .map(node => node.name)
  const halfRule = new HalfRule(sim, servers, 'any')
  function noteLeaders(): void {
    if (leaders('one').length > 1) twoLeaders ??= `two leaders at ${sim.sim.now}: ${leaders('one')}`
  }
  const suspended = new Set<string>()
  const recover = (name: string): void => {
    const { state } = sim.member(name)
    if (suspended.delete(name)) sim.wake(name)
    else if (state !== 'running') sim[state === 'dead' ? 'start' : 'resume'](name)
  }
  const faults: ((name: string, others: string[]) => unknown)[] = [
    (name, others) => sim.partition([name], others),
    (name, others) => sim.partition([name], [pick(others)]),
    (name, others) => sim.cut([name], [pick(others)]),
    () => sim.heal(),
    () => sim.heal(),
    name => sim.pause(name),
    name => suspended.add(name) && sim.suspend(name),
    name => sim.crash(name, { powerLoss: below(2) === 0 }),
    name => {
      sim.crash(name)
      sim.start(name)
    },
    name => {
      sim.node(name).map('cache').close()
      openCache(sim.node(name))
    },
    // Only the client keeps its copy.
    () => {
      for (const name of servers) if (sim.member(name).state === 'running' && seed % 2 === 1) sim.crash(name)
    },
  ]

  await sim.started(...names)
  /** Each process also has a key of its own, whose count must be exact if it survives. */
  const hits = new Map<string, number>()
  const hit = (node: Cluster, key: string, exact: boolean): void => {
    hits.set(key, (hits.get(key) ?? 0) + 1)
    void Promise.allSettled([node.counters('hits').add(key, 1, { ...WINDOW, exact })])
  }
  const countsOf = (node: Cluster): number[] =>
    [...hits.keys()].map(key => node.counters('hits').get(key, WINDOW).count)
  const checkCounts = (node: Cluster): void => {
    const made = [...hits.values()]
    assert.ok(
      countsOf(node).every((count, at) => count <= made[at]!),
      `a hit counts twice on ${node.name}`,
    )
  }
  for (let step = 0; step < STEPS; step++) {
    const name = pick(names)
    const { node, state } = sim.member(name)
    if (state !== 'running') {
      if (below(25) === 0) recover(name)
    } else if (node !== undefined && below(40) === 0)
      pick(faults)(
        name,
        names.filter(other => other !== name),
      )
    else if (node !== undefined && step % 3 === 0) {
      hit(node, node.channel.local.id, false)
      if (name !== CLIENT) messages.publish(node.channel)
      void Promise.allSettled([rooms.get(node)!.callOwner(`room ${step}`, step)])
      hit(node, 'shared', below(2) === 0)
      const ttlMs = pick([undefined, 300, 5_000, 1_000_000])
      const key = `key${below(pick([4, 40]))}`
      // Negative values have ended when the run is checked.
      if (below(4) === 0) node.map('cache').delete(key)
      else node.map('cache').set(key, (ttlMs ?? Infinity) > 5_000 ? step : -step - 1, { ttlMs })
      checkCounts(node)
      presence.step(node, below)
    }
    noteLeaders()
    halfRule.check()
    await sim.run(below(150))
  }

  sim.heal()
  names.forEach(recover)
  await sim.runUntil(
    () => running().filter(({ members }) => members.length === names.length - 1).length === names.length,
    { within: 120_000 },
  )
  await sim.run(15_000)
  assert.equal(twoLeaders, undefined)
  assert.deepEqual([...halfRule.broken], [])
  assert.deepEqual(returned, [])
  assert.deepEqual(new Set(runs.values()), new Set([1]), 'a call by key has run twice')
  const ownersOf = (node: Cluster): unknown[] => [...runs.keys()].map(key => rooms.get(node)!.owner(`${key}`)?.name)
  for (const node of running()) assert.deepEqual(ownersOf(node), ownersOf(running()[0]!), `the owners on ${node.name}`)
  assert.ok(ownersOf(running()[0]!).every(name => servers.includes(name as string)))
  assert.deepEqual(messages.faults(runningServers().map(({ channel }) => channel)), [])
  const oldest = runningServers().reduce((a, b) => (a.channel.local.id < b.channel.local.id ? a : b))
  assert.deepEqual([leaders('one'), leaders('any')], [[oldest.name], [oldest.name]])
  checkCounts(oldest)
  presence.checkSettled(running())
  for (const [, value] of oldest.map<number>('cache')) assert.ok(value >= 0, 'an entry has outlived its time')
  for (const node of running()) {
    const { id } = node.channel.local
    assert.equal(oldest.counters('hits').get(id, WINDOW).count, hits.get(id) ?? 0)
    assert.deepEqual(countsOf(node), countsOf(oldest))
    assert.deepEqual(new Map(node.map('cache')), new Map(oldest.map('cache')))
    assert.equal(node.map('cache').size, [...node.map('cache').keys()].length)
    assert.equal(node.map('cache').stats().internalErrors + node.map('cache').stats().listenerErrors, 0)
  }
}
