import { type Cluster, type ClusterOptions, createCluster } from '../../lib/index.js'
import { type Launch, SimCluster } from '../../lib/testing/sim-cluster.js'

/** Number of sessions that each cluster begins with. */
export const SESSIONS = 10

/** Members a, b and c with sessions `0` to `9`, each with a counter at 1, everywhere. */
export async function start(seed: number, more: ClusterOptions = {}): Promise<SimCluster<Cluster>> {
  const launch = ({ name, runtime }: Launch): Promise<Cluster> => createCluster({ ...more, name, runtime })
  const sim = new SimCluster<Cluster>({ seed, launch })
  const [a] = await sim.started('a', 'b', 'c')
  for (let i = 0; i < SESSIONS; i++) a?.sessions.create({ id: String(i), attributes: [['count', 1]] })
  const complete = (): boolean =>
    sim.members.every(({ node }) => node?.sessions.size === SESSIONS && node.members.length === 2)
  await sim.runUntil(complete, { within: 20_000 })
  return sim
}

/** The members whose processes run. */
export function running(sim: SimCluster<Cluster>): Cluster[] {
  return sim.members.flatMap(({ node }) => (node === undefined ? [] : [node]))
}

/** Ends all members. */
export async function leave(sim: SimCluster<Cluster>): Promise<void> {
  for (const { name } of sim.members) sim.crash(name)
  await sim.run(100)
}

/** Runs the group until a promise is settled. Returns its value, or throws its error. */
export async function settled<P, Node>(sim: SimCluster<Node>, promise: P, withinMs = 10_000): Promise<Awaited<P>> {
  let isSettled = promise === undefined
  const end = (): void => {
    isSettled = true
  }
  Promise.resolve(promise).then(end, end)
  if (!isSettled) await sim.runUntil(() => isSettled, { within: withinMs, what: 'a promise is settled' })
  return await promise
}

/** Adds 1 to a session's counter. */
export function increment({ sessions }: Cluster, id: string): void {
  const session = sessions.find(id)
  if (session === undefined) throw new Error(`no session ${id}`)
  session.set('count', Number(session.get('count')) + 1)
  sessions.commit(session)
}

/** What an adapter does with a request: waits if it must, then reads and writes. */
export async function serve(cluster: Cluster, id: string): Promise<void> {
  for (let wait = cluster.sessions.whenFresh(); wait !== undefined; wait = cluster.sessions.whenFresh()) await wait
  increment(cluster, id)
}

/** The counters of all sessions. */
export function counts({ sessions }: Cluster): unknown[] {
  return Array.from({ length: SESSIONS }, (_, i) => sessions.find(String(i))?.get('count'))
}
