import { type Cluster, createCluster } from '../../../lib/index.js'
import { Disk, type DiskOptions } from '../../../lib/storage/disk/disk.js'
import { PersistedFileError } from '../../../lib/storage/disk/persisted-file.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { SimRandom } from '../../../lib/testing/sim-random.js'
import { watchAbandonedSessions } from '../abandoned-sessions.js'
import type { PlacedResult } from '../placement/placed-campaign.js'
import { membershipOf } from '../ring-seeds.js'
import { runImages } from './image-run.js'
import { SimFile } from './sim-file.js'

const NAMES = ['a', 'b', 'c'] as const
const SESSIONS = 12
const STEPS = 120
const STEP_MS = 400
const LAST_STEPS = 40
const LAST_STEP_MS = 10
/** Longer than members need to find each other, and to compare their copies. */
const SETTLE_MS = 15_000
/** A write that was acknowledged so long ago is on the disks. Longer than `syncMs` and the slowest write. */
const KEPT_MS = 1_000
/** Options of the simulated disks. */
export const DISK_OPTIONS: DiskOptions = {
  syncMs: 100,
  awaitMembersMs: 10_000,
  startupClearAfterMs: 86_400_000,
  // Sessions rest most of the time.
  passivateAfterMs: 500,
  memoryMaxBytes: 0,
  passivationRatio: 0.2,
  removeAfterMs: 0,
  maxBytes: 0,
}

/** What a client knows of one session. */
interface Known {
  readonly id: string
  /** Number of the last write. */
  written: number
  /** Number of the last write that is on the disks. */
  kept: number
  /** Whether a logout is on the disks. */
  isOver: boolean
  /** A logout was begun. It may have happened or not. */
  isEnding: boolean
}

/** Which sessions a member holds, and how a write is acknowledged. */
export type DiskKind = 'delta' | 'stored' | 'backup'

const KINDS: readonly DiskKind[] = ['delta', 'stored', 'backup']

/** Runs one seed, each with another kind than the one before, and then the restarts of a `persist` folder. */
export async function runDiskSeed(seed: number): Promise<PlacedResult> {
  const faults = [...(await runDisk(seed, KINDS[seed % KINDS.length]!)), ...(await runImages(seed)).faults]
  return { seed, faults: faults.map(what => ({ what, atMs: 0 })) }
}

/**
 * Three members with disks write, log out, and are killed one by one and all together. At the end all are back. Returns what
 * is wrong then: lost writes, and sessions that are back after a logout.
 */
export async function runDisk(seed: number, kind: DiskKind): Promise<string[]> {
  const random = new SimRandom(`disk ${seed}`)
  const disks = new Map(NAMES.map(name => [name as string, new Map<string, Buffer>()]))
  const told: string[] = []
  // Only the receipt of a stored write tells that the disks could be written.
  let mayBeFull = kind === 'stored'
  const placing = kind === 'backup' ? ({ manager: 'backup', partitions: 8, backupCopies: 1 } as const) : {}
  const cluster = new SimCluster<Cluster>({
    seed,
    launch: ({ name, runtime }) => {
      const files = random.fork(name)
      // The member then runs without its file at first, and must merge it later.
      let failures = mayBeFull ? random.pick([0, 0, 1, 8]) : 0
      const problem = failures === 1 ? 'unusable' : 'in use'
      const disk = {
        clock: runtime.clock,
        options: DISK_OPTIONS,
        waitingMax: files.pick([2, 1_000]),
        open: async () => {
          if (failures-- > 0) throw new PersistedFileError(problem, 'Not now')
          return new SimFile(disks.get(name)!, runtime.clock, files)
        },
        setAside: async () => 'away',
        warn: (text: string) => void told.push(`${name}: ${text}`),
      }
      return createCluster({
        name,
        runtime,
        membership: membershipOf(seed),
        sessions: { ...placing, storage: { open: () => new Disk(disk) } },
      })
    },
  })
  await cluster.started(...NAMES)
  const clients = new Clients(cluster, random, kind)
  const revivals = new Set<string>()
  watchAbandonedSessions({ group: cluster, sessionsOf: node => node.sessions, fail: what => revivals.add(what) })

  for (let step = 0; step < STEPS; step++) {
    await cluster.run(random.between(1, STEP_MS))
    const dead = NAMES.filter(name => cluster.member(name).state === 'dead')
    const live = NAMES.filter(name => !dead.includes(name))
    if (random.chance(0.05)) clients.kill(live)
    else if (live.length > 0 && random.chance(0.06)) clients.kill([random.pick(live)])
    else if (dead.length > 0 && random.chance(0.2)) cluster.start(random.pick(dead))
    await clients.use()
  }
  // Some of the last writes are on two disks and not yet on the third.
  for (let step = 0; step < LAST_STEPS; step++) {
    await cluster.run(random.between(1, LAST_STEP_MS))
    await clients.use()
  }
  clients.kill(NAMES.filter(name => cluster.member(name).state !== 'dead'))
  mayBeFull = false
  for (const name of random.shuffle(NAMES)) cluster.start(name)
  await cluster.runUntil(() => clients.ready().length === NAMES.length, {
    within: 60_000,
    what: 'all members are back',
  })
  const faults = told.filter(text => text.includes('damaged'))
  // A member is ready when it has everything, and not some time later.
  for (const name of NAMES) faults.push(...(await clients.faultsOf(cluster.node(name))))
  await cluster.run(SETTLE_MS)
  for (const name of NAMES) faults.push(...(await clients.faultsOf(cluster.node(name))))
  return [...faults, ...revivals]
}

/** What all clients do, and what they may expect afterwards. */
class Clients {
  readonly #cluster: SimCluster<Cluster>
  readonly #random: SimRandom
  readonly #kind: DiskKind
  readonly #sessions: Known[] = []
  #kills = 0

  constructor(cluster: SimCluster<Cluster>, random: SimRandom, kind: DiskKind) {
    this.#cluster = cluster
    this.#random = random
    this.#kind = kind
  }

  ready(): Cluster[] {
    return this.#cluster.members.flatMap(({ node }) => (node?.state === 'ready' && node.sessions.ready ? [node] : []))
  }

  kill(names: readonly string[]): void {
    this.#kills++
    for (const name of names) this.#cluster.crash(name)
  }

  /** One request of a random client. */
  async use(): Promise<void> {
    const nodes = this.ready()
    if (nodes.length === 0) return
    const node = this.#random.pick(nodes)
    if (this.#sessions.length < SESSIONS) {
      const session = node.sessions.create({ attributes: [['n', 0]] })
      this.#sessions.push({ id: session.id, written: 0, kept: -1, isOver: false, isEnding: false })
      return
    }
    const known = this.#random.pick(this.#sessions)
    if (known.isEnding) return
    await this.#loaded(node, known.id)
    const session = node.sessions.find(known.id)
    if (session === undefined || session.get('n') === undefined) return
    const options = this.#kind === 'stored' ? ({ ack: 'stored' } as const) : {}
    if (this.#random.chance(0.1)) {
      known.isEnding = true
      const logOut = node.sessions.invalidate(session, options)
      // A confirmed logout is on a disk at once, whatever the kind.
      void logOut?.then(({ outcome }) => (known.isOver ||= outcome === 'met')).catch(() => {})
      return
    }
    const n = ++known.written
    this.#whenKept(node.sessions.commit(session.set('n', n), options), () => {
      known.kept = Math.max(known.kept, n)
    })
  }

  async faultsOf(node: Cluster): Promise<string[]> {
    const faults: string[] = []
    for (const { id, kept, isOver, isEnding } of this.#sessions) {
      await this.#loaded(node, id)
      const n = node.sessions.find(id)?.get('n') as number | undefined
      if (isOver && n !== undefined) faults.push(`${node.name} has a session that was logged out`)
      if (isEnding || kept < 0) continue
      if (n === undefined) faults.push(`${node.name} has lost a session`)
      else if (n < kept) faults.push(`${node.name} has lost a write: ${n} instead of ${kept}`)
    }
    return faults
  }

  /** Calls `kept` when a write must be on the disks: at once if the receipt says so, else after a while without a kill. */
  #whenKept(receipt: Promise<{ readonly outcome: string }> | undefined, kept: () => void): void {
    const kills = this.#kills
    void receipt
      ?.then(({ outcome }) => {
        if (outcome !== 'met') return
        if (this.#kind === 'stored') return kept()
        this.#cluster.sim.schedule(KEPT_MS, 'kept', 'client', () => {
          if (this.#kills === kills) kept()
        })
      })
      .catch(() => {})
  }

  /** Brings a session to a member that does not hold it. */
  async #loaded(node: Cluster, id: string): Promise<void> {
    const loading = node.sessions.load?.(id)
    if (loading === undefined) return
    let isOver = false
    const over = (): void => {
      isOver = true
    }
    loading.then(over, over)
    await this.#cluster.runUntil(() => isOver || node.state === 'left', { within: 20_000, what: 'a session is loaded' })
  }
}
