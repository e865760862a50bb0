import { tappedNetwork } from '../../bench/harness/tapped-network.js'
import { type Cluster, createCluster, type Session } from '../../lib/index.js'
import { SimCluster } from '../../lib/testing/index.js'

interface Traffic {
  writes: number
  bytes: number
}

export interface Tapped {
  readonly cluster: Cluster
  /** Over connections this member dialled: its messages. */
  readonly dialled: Traffic
  /** Over connections it accepted: its acknowledgements. */
  readonly accepted: Traffic
  /** At the clock. */
  readonly looks: { count: number }
}

interface Group {
  readonly writer: Tapped
  readonly members: readonly Tapped[]
  /** Lets virtual time pass. */
  pause(ms: number): Promise<void>
  /** Long enough for everything to arrive and be answered, too short for a heartbeat to make a difference. */
  settle(): Promise<void>
}

/** Members on virtual time, known to each other, idle, with nothing under way. */
export async function group(seed: string, nodes: number): Promise<Group> {
  const taps = new Map<string, Omit<Tapped, 'cluster'>>()
  const sim = new SimCluster<Cluster>({
    seed,
    network: {
      quality: { minDelayMs: 5, maxDelayMs: 5 },
      // The sockets have room for every batch, so only the library decides how often it writes.
      limits: { highWaterBytes: 16_777_216, windowBytes: 16_777_216, splitting: 0 },
    },
    launch: ({ name, runtime }) => {
      const tap = { dialled: { writes: 0, bytes: 0 }, accepted: { writes: 0, bytes: 0 }, looks: { count: 0 } }
      taps.set(name, tap)
      const written = (bytes: number, dialled: boolean): void => {
        const traffic = dialled ? tap.dialled : tap.accepted
        traffic.writes++
        traffic.bytes += bytes
      }
      const { clock, network } = runtime
      const monotonic = (): number => {
        tap.looks.count++
        return clock.monotonic()
      }
      const tapped = { ...runtime, clock: { ...clock, monotonic }, network: tappedNetwork(network, { written }) }
      // Heartbeats stay out of the way.
      const membership = { frequency: 2_000, dropTime: 10_000 }
      return createCluster({ name, runtime: tapped, membership, receiver: { port: 4_000 } })
    },
  })
  const names = Array.from({ length: nodes }, (_, index) => `member${index}`)
  await sim.started(...names)
  await sim.runUntil(() => names.every(name => sim.node(name).members.length === nodes - 1), { within: 20_000 })
  await sim.run(10_000)
  const members = names.map(name => ({ cluster: sim.node(name), ...(taps.get(name) as Omit<Tapped, 'cluster'>) }))
  return { writer: members[0] as Tapped, members, pause: ms => sim.run(ms), settle: () => sim.run(200) }
}

/** A session past its first writes: connections open, running numbers of two bytes. */
export async function warmedUp(cluster: Cluster, settle: () => Promise<void>): Promise<Session> {
  const session = cluster.sessions.create()
  for (let n = 0; n < 200; n++) write(cluster, session, 64, n + 10_000)
  await settle()
  await settle()
  return session
}

export function write(
  cluster: Cluster,
  session: Session,
  size: number,
  n: number,
  ack: 'none' | 'applied' = 'none',
): ReturnType<Cluster['sessions']['commit']> {
  const value = Buffer.alloc(size, 7)
  value.writeUInt32LE(n, 0)
  return cluster.sessions.commit(session.set('v', value), { ack })
}
