import { StateGroup } from '../helpers/state-group.js'

const ROUNDS = 6
/** Connections must break or come back, and a vote must run out. */
const ELECTED_WITHIN_MS = 20_000
const ROUND_MS = 30_000

/**
 * Cuts random links, some only one way. Returns the broken promises: there are two leaders, or there is none for too long although a
 * member has working links to a quorum. A leader can be lost later in a round, if TCP delivers an old request that binds a vote.
 */
export async function electionRun(seed: number): Promise<string[]> {
  const names = ['a', 'b', 'c', 'd', 'e'].slice(0, 4 + (seed % 2))
  const quorum = 3
  const group = new StateGroup({ seed, open: cluster => cluster.leader('jobs', { quorum }) })
  const members = await group.inOrder(...names)
  const random = group.sim.random.fork('cuts')
  const links = names.flatMap((one, at) => names.slice(at + 1).map(other => [one, other]))
  const broken = new Set<string>()
  for (let round = 0; round < ROUNDS; round++) {
    const cut = links.filter(() => random.chance(0.4))
    group.heal()
    for (const link of cut) {
      const [one = '', other = ''] = random.chance(0.5) ? link : link.toReversed()
      if (random.chance(0.3)) group.cut([one], [other])
      else group.partition([one], [other])
    }
    const isConnected = names.some(name => names.length - cut.filter(link => link.includes(name)).length >= quorum)
    for (let [ms, ledAtMs] = [0, 0]; ms < ROUND_MS; ms += 100) {
      await group.run(100)
      const leaders = members.filter(member => member.leader('jobs').isLeader).length
      if (leaders > 0) ledAtMs = ms
      if (leaders > 1 || (isConnected && ms - ledAtMs > ELECTED_WITHIN_MS))
        broken.add(`${leaders} leaders without the links ${cut.map(link => link.join(''))}`)
    }
  }
  return [...broken]
}
