import type { Cluster } from '../../lib/index.js'
import type { SimCluster, SimMember } from '../../lib/testing/sim-cluster.js'
import { StateGroup } from '../helpers/state-group.js'

const ROUNDS = 6
/** Connections must break or come back, and a vote must run out. */
const ELECTED_WITHIN_MS = 20_000
const ROUND_MS = 30_000
/** A lease, and the time between two checks. */
const LEADS_ON_MS = 4_500 + 200

/** Checks that a leader without a quorum reaches half of the hosts. It goes by the links and processes of the simulator. */
export class HalfRule {
  readonly broken: Set<string> = new Set()
  readonly #sim: SimCluster<Cluster>
  readonly #servers: readonly string[]
  readonly #name: string
  /** The servers that each process has met, and when it last reached half of them. */
  readonly #views = new Map<SimMember<Cluster>, { readonly met: Set<SimMember<Cluster>>; halfAtMs: number }>()

  constructor(sim: SimCluster<Cluster>, servers: readonly string[], name: string) {
    this.#sim = sim
    this.#servers = servers
    this.#name = name
  }

  /** Call it at least every 200 ms. */
  check(): void {
    const { now } = this.#sim.sim
    const all = this.#sim.members.filter(({ name }) => this.#servers.includes(name))
    const servers = all.filter(({ node }) => node !== undefined)
    for (const server of servers) {
      const node = server.node!
      const view = this.#views.getOrInsert(server, { met: new Set([server]), halfAtMs: now })
      for (const other of servers) if (node.channel.member(other.node!.channel.local.id)) view.met.add(other)
      const reached = all.filter(other => this.#reaches(server, other))
      const unreached = [...view.met].filter(other => !reached.includes(other) && this.#mustCount(other))
      if (reached.length >= unreached.length) view.halfAtMs = now
      else if (server.state === 'running' && now - view.halfAtMs > LEADS_ON_MS && node.leader(this.#name).isLeader)
        this.broken.add(`${server.name} leads without ${unreached.map(({ name }) => name)} since ${view.halfAtMs}`)
    }
  }

  #reaches(one: SimMember<Cluster>, other: SimMember<Cluster>): boolean {
    const { network } = this.#sim
    const [here, there] = [one.host.address, other.host.address]
    return (
      one === other || (other.state === 'running' && !network.link(here, there).cut && !network.link(there, here).cut)
    )
  }

  /** A dead server may be known to have stopped, and a process that has started after a crash may have replaced an older one. */
  #mustCount(server: SimMember<Cluster>): boolean {
    const { lives } = this.#sim
    return server.state !== 'dead' && !lives.slice(lives.indexOf(server) + 1).some(({ life }) => life > 1)
  }
}

/**
 * Cuts random links, some only one way. Returns the broken guarantees: there are two leaders, or there is none for too long although a
 * member has working links to enough others. A leader can be lost later in a round, if TCP delivers an old request that binds a vote.
 *
 * Without a quorum, two may lead while links change, and for good if each has its own half of the hosts.
 */
export async function electionRun(seed: number, quorum: 0 | 3): Promise<string[]> {
  const names = ['a', 'b', 'c', 'd', 'e'].slice(0, quorum === 0 ? 3 + (seed % 3) : 4 + (seed % 2))
  const needed = quorum || names.length / 2
  const group = new StateGroup({ seed, open: cluster => cluster.leader('jobs', { quorum }) })
  const members = await group.inOrder(...names)
  const random = group.sim.random.fork('cuts')
  const links = names.flatMap((one, at) => names.slice(at + 1).map(other => [one, other]))
  const rule = new HalfRule(group, names, 'jobs')
  const { broken } = rule
  rule.check()
  for (let round = 0; round < ROUNDS; round++) {
    const cut = links.filter(() => random.chance(0.4))
    group.heal()
    for (const link of cut) {
      const [one = '', other = ''] = random.chance(0.5) ? link : link.toReversed()
      if (random.chance(0.3)) group.cut([one], [other])
      else group.partition([one], [other])
    }
    const reachedBy = (name: string): string[] =>
      names.filter(other => other === name || !cut.some(link => link.includes(name) && link.includes(other)))
    const isConnected = names.some(name => reachedBy(name).length >= needed)
    for (let [ms, ledAtMs] = [0, 0]; ms < ROUND_MS; ms += 100) {
      await group.run(100)
      rule.check()
      const leaders = members.filter(member => member.leader('jobs').isLeader).map(({ name }) => name)
      if (leaders.length > 0) ledAtMs = ms
      const reached = leaders.flatMap(reachedBy)
      const mayBeTwo = quorum === 0 && (ms < ELECTED_WITHIN_MS || new Set(reached).size === reached.length)
      if ((leaders.length > 1 && !mayBeTwo) || (isConnected && ms - ledAtMs > ELECTED_WITHIN_MS))
        broken.add(`${leaders.length} leaders without the links ${cut.map(link => link.join(''))}`)
    }
  }
  return [...broken]
}

/**
 * One member after the other stalls, or is isolated from a majority, for a random time. Meanwhile members close and open the name, which
 * has no quorum. Returns the broken guarantees: there are two leaders, or none at the end.
 */
export async function outageRun(seed: number): Promise<string[]> {
  const names = ['a', 'b', 'c', 'd', 'e'].slice(0, 2 + (seed % 4))
  const group = new StateGroup({ seed })
  const members = await group.inOrder(...names)
  const leaders = members.map(member => member.leader('jobs'))
  const random = group.sim.random.fork('outages')
  const broken = new Set<string>()
  const leading = (): string[] => names.filter((_, at) => leaders[at]!.isLeader)
  const run = async (forMs: number): Promise<void> => {
    for (let ms = 0; ms < forMs; ms += 50) {
      await group.run(50)
      if (leading().length > 1) broken.add(`${leading()} lead together`)
      const at = random.uint32() % names.length
      if (!random.chance(0.01) || group.member(names[at]!).state !== 'running') continue
      leaders[at]!.close()
      if (random.chance(0.5)) await group.run(50)
      leaders[at] = members[at]!.leader('jobs')
    }
  }
  for (let round = 0; round < ROUNDS; round++) {
    const name = (random.chance(0.7) && leading()[0]) || names[random.uint32() % names.length]!
    const others = names.filter(other => other !== name)
    const stalls = others.length === 1 || random.chance(0.5)
    if (stalls) group.pause(name)
    else group.partition([name], others)
    await run(random.between(500, 15_000))
    if (stalls) group.resume(name)
    else group.heal()
    await run(random.between(0, 3_000))
    await group.runUntil(() => members.every(member => member.members.length === others.length), { within: 60_000 })
  }
  await group.run(ELECTED_WITHIN_MS)
  if (leading().join() !== 'a') broken.add(`at the end, the leaders are [${leading()}]`)
  return [...broken]
}
