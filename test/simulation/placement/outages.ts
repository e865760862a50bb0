import { type Cluster, createCluster, SessionUnavailableError } from '../../../lib/index.js'
import { Disk } from '../../../lib/storage/disk/disk.js'
import { SimCluster, type SimClusterOptions } from '../../../lib/testing/sim-cluster.js'
import { SimRandom } from '../../../lib/testing/sim-random.js'
import { settled } from '../counters.js'
import { DISK_OPTIONS } from '../disk/disk-run.js'
import { SimFile } from '../disk/sim-file.js'

/** What a browser has of its session. */
export interface Visitor {
  readonly id: string
  readonly tokens: readonly string[]
}

/** What a request gets: its session, a new one, or 503. */
export type Answer = 'shown' | 'absent' | 'unavailable'

/** Starts a group. Members named `web…` own nothing. Names with the same first letter share a disk, as after a renaming. */
export async function startGroup(
  setUp: 'delta' | 'delta with disks' | 'backup' | 'backup with disks',
  names: readonly string[],
  { seed = 1, network }: Partial<SimClusterOptions<Cluster>> = {},
): Promise<SimCluster<Cluster>> {
  const disks = new Map(names.map(name => [name[0], new Map<string, Buffer>()]))
  const sim = new SimCluster<Cluster>({
    seed,
    ...(network && { network }),
    launch: ({ name, runtime }) => {
      const { clock } = runtime
      const weight = name.startsWith('web') ? 0 : 1
      const open = async (): Promise<SimFile> =>
        new SimFile(disks.get(name[0]) ?? new Map(), clock, new SimRandom(name))
      const disk = { clock, options: DISK_OPTIONS, open, setAside: async () => 'aside', warn: () => {} }
      const sessions = {
        ...(setUp.startsWith('backup') && ({ manager: 'backup', partitions: 8, weight } as const)),
        ...(setUp.endsWith('disks') && weight > 0 && { storage: { open: () => new Disk(disk) } }),
      }
      return createCluster({ name, runtime, sessions })
    },
  })
  await sim.started(...names)
  await sim.run(6_000)
  return sim
}

/** Visitors whose ids fall into all partitions. They have no sessions yet. */
export function strangers(prefix = 'stranger'): Visitor[] {
  return Array.from({ length: 40 }, (_, n) => ({ id: `${prefix} ${n}`, tokens: [] }))
}

/** Creates sessions in all partitions, and waits until they are on the disks. */
export async function logIn(sim: SimCluster<Cluster>, name: string, prefix = 'user'): Promise<Visitor[]> {
  const { sessions } = sim.node(name)
  const created = strangers(prefix).map(({ id }) => sessions.create({ id, deferred: true }).set('user', 'ann'))
  await settled(sim, Promise.all(created.map(session => sessions.commit(session))))
  await sim.run(1_000)
  return created.map(({ id, writeToken }) => ({ id, tokens: [writeToken!] }))
}

/** Ends the sessions. The visitors keep their old cookies. */
export async function logOut(sim: SimCluster<Cluster>, name: string, visitors: readonly Visitor[]): Promise<void> {
  await answers(sim, name, visitors)
  const { sessions } = sim.node(name)
  await settled(sim, Promise.all(visitors.map(({ id }) => sessions.find(id)!.invalidate())))
}

/** What a visitor gets from a member. The simulation must run meanwhile. */
export async function answerOf({ sessions }: Cluster, { id, tokens }: Visitor): Promise<Answer> {
  try {
    await sessions.load?.(id, tokens)
    return sessions.find(id) === undefined ? 'absent' : 'shown'
  } catch (error) {
    if (error instanceof SessionUnavailableError) return 'unavailable'
    throw error
  }
}

/** The different answers that these visitors get from a member, sorted. */
export async function answers(sim: SimCluster<Cluster>, name: string, visitors: readonly Visitor[]): Promise<Answer[]> {
  const all = await settled(sim, Promise.all(visitors.map(visitor => answerOf(sim.node(name), visitor))))
  return [...new Set(all)].sort()
}
