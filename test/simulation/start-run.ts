import { type Cluster, createCluster, type SessionsOptions } from '../../lib/index.js'
import { SimCluster } from '../../lib/testing/sim-cluster.js'

/** What hinders the start of the server `new`. It begins before the start or during it, and does not end. */
export const HINDRANCES = ['one link', 'deaf to one', 'mute to one', 'mute', 'two others', 'paused', 'twin'] as const

/** Each start must end within this time. */
const WITHIN_MS = 120_000

/**
 * Starts a server beside three that have sessions. Returns how long that took, and how many sessions the new server takes for
 * ended. Rejects if the start does not end.
 */
export async function runStart(
  seed: number,
  sessionsOf: (name: string) => SessionsOptions,
  hindrance: (typeof HINDRANCES)[number],
): Promise<{ tookMs: number; denied: number }> {
  const group = new SimCluster<Cluster>({
    seed,
    launch: ({ name, runtime }) =>
      createCluster({ name: name.replace('twin', 'new'), runtime, sessions: sessionsOf(name) }),
  })
  const random = group.sim.random.fork('start')
  const others = ['a', 'b', 'c']
  const [a] = await group.started(...others)
  const ids = Array.from({ length: 20 }, () => a!.sessions.create().id)
  await group.run(1_000)

  const starting = [group.start('new')]
  const one = random.pick(others)
  // Most steps of a start come soon after one another.
  if (seed % 4 !== 0) await group.runUntil(() => a!.members.length === 3, { within: 5_000 })
  await group.run(random.pick([0, 0, 0, 1, 2, 5, 20, 100, 600]))
  if (hindrance === 'one link') group.partition(['new'], [one])
  if (hindrance === 'deaf to one') group.cut([one], ['new'])
  if (hindrance === 'mute to one') group.cut(['new'], [one])
  if (hindrance === 'mute') group.cut(['new'], others)
  if (hindrance === 'two others') group.partition(['a'], ['b'])
  if (hindrance === 'paused') group.pause(one)
  if (hindrance === 'twin') starting.push(group.start('twin'))
  const tookMs = await group.runUntil(() => starting.every(({ node }) => node !== undefined), { within: WITHIN_MS })

  const { sessions } = group.node('new')
  const loads = ids.map(async id => {
    await sessions.load?.(id)
    return sessions.find(id) === undefined
  })
  // A rejection is a 503, which is right.
  const areDenied = Promise.all(loads.map(load => load.catch(() => false)))
  await group.run(5_000)
  return { tookMs, denied: (await areDenied).filter(Boolean).length }
}
