import { type Cluster, createCluster } from '../../lib/index.js'
import { SimCluster } from '../../lib/testing/index.js'
import { median, type Row, ratio } from '../harness/bench.js'
import { tappedNetwork } from '../harness/tapped-network.js'

const SESSIONS = 100
const WRITES = 400
const WRITE_EVERY_MS = 10
const VALUE_BYTES = 256
/** Longer than members need to move sessions after the last one has joined. */
const SETTLE_MS = 8_000
/** How exactly waits are measured. */
const STEP_MS = 0.05

/** What a write sends over the network, without what members send when idle, and how many round trips a load takes. */
export async function placementTraffic(manager: 'delta' | 'backup', nodes: number): Promise<Row['values']> {
  let messages = 0
  let bytes = 0
  const count = (length: number): void => {
    messages++
    bytes += length
  }
  const sim = new SimCluster<Cluster>({
    seed: nodes,
    launch: ({ name, runtime }) => {
      const network = tappedNetwork(runtime.network, { written: count, datagram: count })
      return createCluster({ name, runtime: { ...runtime, network }, sessions: { manager } })
    },
  })
  const clusters = await sim.started(...Array.from({ length: nodes }, (_, index) => `n${index}`))
  await sim.run(SETTLE_MS)
  const { sessions } = clusters[0] as Cluster
  const ids = Array.from({ length: SESSIONS }, () => sessions.create().id)
  await sim.run(SETTLE_MS)
  const before = { messages, bytes }
  await sim.run(WRITES * WRITE_EVERY_MS)
  const idle = { messages: messages - before.messages, bytes: bytes - before.bytes }
  const start = { messages, bytes }
  for (let written = 0; written < WRITES; written++) {
    const session = sessions.find(ids[written % SESSIONS] as string)
    if (session === undefined) throw new Error('A session is gone')
    void sessions.commit(session.set('v', String(written).padEnd(VALUE_BYTES)), { ack: 'applied', copies: 1 })
    await sim.run(WRITE_EVERY_MS)
  }
  return {
    messages: (messages - start.messages - idle.messages) / WRITES,
    bytes: (bytes - start.bytes - idle.bytes) / WRITES,
    roundTrips: await roundTrips(sim, clusters, ids),
  }
}

/**
 * Measures how many round trips it takes to load a session from another member. One round trip is the time in which that member
 * answers a simple question. Returns null if every member holds all sessions, because then no session is loaded.
 */
async function roundTrips(
  sim: SimCluster<Cluster>,
  clusters: readonly Cluster[],
  ids: readonly string[],
): Promise<number | null> {
  const waitOf = async (work: Promise<unknown>): Promise<number> => {
    const startedAt = sim.sim.now
    let isDone = false
    void work.then(() => {
      isDone = true
    })
    while (!isDone) await sim.run(STEP_MS)
    return sim.sim.now - startedAt
  }
  const rpcs = new Map(clusters.map(cluster => [cluster, cluster.channel.rpc('bench', question => question)]))
  const loads: number[] = []
  const questions: number[] = []
  for (const id of ids) {
    const reader = clusters.find(cluster => !cluster.holders(id).includes(cluster.name))
    const holder = reader?.members.find(({ name }) => name === reader.holders(id)[0])
    const load = reader?.sessions.load?.(id)
    const rpc = reader && rpcs.get(reader)
    if (holder === undefined || load === undefined || rpc === undefined) continue
    loads.push(await waitOf(load))
    questions.push(await waitOf(rpc.request('question', { to: [holder.id] })))
  }
  return ratio(median(loads), median(questions))
}
