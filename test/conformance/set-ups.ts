import { setImmediate as nextTurn } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'
import type { Clock } from '../../lib/base/runtime/runtime.js'
import { pollUntil, sleep } from '../../lib/base/runtime/time-limit.js'
import type { Cluster } from '../../lib/cluster/cluster.js'
import type { ClusterOptions } from '../../lib/cluster/cluster-options.js'
import { createCluster } from '../../lib/cluster/create.js'
import type { SessionsOptions } from '../../lib/cluster/sessions-options.js'
import { tomcatHome } from '../../lib/integrations/tomcat/index.js'
import type { SessionStorage } from '../../lib/replication/record-persistence.js'
import { Disk } from '../../lib/storage/disk/disk.js'
import { SimCluster } from '../../lib/testing/sim-cluster.js'
import { SimFile } from '../simulation/disk/sim-file.js'
import { SimFolder } from '../simulation/disk/sim-folder.js'
import type { SimVolume } from '../simulation/disk/sim-volume.js'
import { MemoryDatabase } from '../simulation/external/memory-database.js'

/** A way to store sessions. */
export interface SetUp {
  readonly name: string
  readonly kind: 'delta' | 'backup' | 'servers' | 'redis' | 'postgres' | 'tomcat'
  /** Whether the sessions outlive all members. */
  readonly isDurable: boolean
  /** Starts a group, which ends with the test. All its members get the options. */
  start(t: ExecutionContext, options?: ClusterOptions): Promise<Group>
}

/** A running group, and the faults that the suites need. */
export interface Group {
  /** The members `a`, `b` and `c`, which answer clients. */
  readonly web: readonly [Cluster, Cluster, Cluster]
  /** All running members. */
  readonly all: readonly Cluster[]
  /** Only with `persist`. */
  readonly volumes?: readonly SimVolume[]
  /** Lets time pass until a promise has settled. */
  settled<T>(promise: T | Promise<T>): Promise<T>
  elapse(ms: number): Promise<void>
  /** Cuts a member off from all servers that store sessions. */
  isolate(member: Cluster): void
  heal(): void
  kill(member: Cluster): void
  /** Starts a member. It gets the disk of an earlier one with this name. */
  join(name: string): Promise<Cluster>
  /** The servers that store sessions do not run for this time, from now on. */
  stall(ms: number): void
  /** Delays what a member gets from its database. On simulated time, also what it gets from other members. */
  lag(member: Cluster, ms: number): void
}

/** A set-up in which the members store the sessions. */
export interface EmbeddedSetUp extends SetUp {
  /** The members that store sessions and answer no clients. */
  readonly servers: readonly string[]
  sessionsOf(name: string): SessionsOptions
  start(t: ExecutionContext, options?: ClusterOptions): Promise<SimulatedGroup>
}

/** A group on simulated time. */
export interface SimulatedGroup extends Group {
  /** Waits within `settled`. Real sockets get no turn meanwhile. */
  sleep(ms: number): Promise<void>
  nowMs(): number
  /** Only with a database: from now on, it tells no member of changes. */
  loseNotices?(): void
  readonly database?: MemoryDatabase
  clockOf(member: Cluster): Clock
  /** Lets the clock of a member jump ahead. The group needs a second for each millisecond to agree on the time again. */
  skew(member: Cluster, ms: number): void
  /** Delays what one member sends to another. */
  delay(from: Cluster, to: Cluster, ms: number): void
  /** One member does not run for this time, from now on. */
  pause(member: Cluster, ms: number): void
}

/** Time in which each member hears the heartbeats of all others. */
const CALM_MS = 2_500

const DISK = {
  syncMs: 100,
  awaitMembersMs: 10_000,
  startupClearAfterMs: 86_400_000,
  passivateAfterMs: 5_000,
  memoryMaxBytes: 0,
  passivationRatio: 0.2,
  removeAfterMs: 0,
  maxBytes: 0,
}

/** `delta`, `backup` and session servers, each without and with `diskStorage`. */
const TOPOLOGIES: readonly EmbeddedSetUp[] = (['delta', 'backup', 'servers'] as const).flatMap(kind =>
  [false, true].map(isDurable => {
    const servers = { delta: [], backup: ['s1'], servers: ['s1', 's2', 's3'] }[kind] as string[]
    const setUp: EmbeddedSetUp = {
      name: isDurable ? `${kind} with disks` : kind,
      kind,
      isDurable,
      servers,
      sessionsOf: name =>
        kind === 'delta'
          ? {}
          : {
              manager: 'backup',
              partitions: 8,
              location: name,
              weight: kind === 'backup' || servers.includes(name) ? 1 : 0,
            },
      start: (_t, options = {}) => simulated(setUp, options),
    }
    return setUp
  }),
)

/** `a` and `b` share a folder, and `c` has its own. */
export const PERSIST: EmbeddedSetUp = {
  name: 'persist',
  kind: 'delta',
  isDurable: true,
  servers: [],
  sessionsOf: () => ({}),
  async start(_t, options = {}) {
    const folders = [new SimFolder('ab'), new SimFolder('c')] as const
    const group = await simulated(PERSIST, options, name => folders[name === 'c' ? 1 : 0])
    return Object.assign(group, { volumes: folders.map(({ volume }) => volume) })
  },
}

/** The set-ups in which the members store the sessions. Their groups run on simulated time. */
export const EMBEDDED: readonly EmbeddedSetUp[] = [...TOPOLOGIES, PERSIST]

/** Node members that speak Tomcat's protocol with each other. `test/tomcat` adds real Tomcats. */
export const TOMCAT: EmbeddedSetUp = {
  name: 'tomcat',
  kind: 'tomcat',
  isDurable: false,
  servers: [],
  sessionsOf: () => ({ home: tomcatHome({ context: '' }) }),
  start: (_t, options = {}) => simulated(TOMCAT, options),
}

/** The cache for external databases, on a database in memory that behaves as Redis or as PostgreSQL. */
export const EXTERNAL: readonly Omit<EmbeddedSetUp, 'servers' | 'sessionsOf'>[] = (['redis', 'postgres'] as const).map(
  kind => ({
    name: `database in memory, as ${kind}`,
    kind,
    isDurable: true,
    async start(_t, options = {}) {
      let losesNotices = false
      let now = (): number => 0
      const world = {
        nowMs: () => now(),
        delayMs: () => 1,
        losesNotice: () => losesNotices,
        hasLease: kind === 'postgres',
      }
      const database = new MemoryDatabase(world)
      const sessionsOf = (name: string): SessionsOptions => ({ home: database.home(name) })
      const group = await simulated({ servers: [], isDurable: false, sessionsOf }, options)
      now = group.nowMs
      const { lag } = group
      return Object.assign(group, {
        database,
        lag(member: Cluster, ms: number) {
          lag(member, ms)
          database.lagsMs.set(member.name, ms)
        },
        isolate: ({ name }: Cluster) => void database.cutOff.add(name),
        heal: () => database.cutOff.clear(),
        loseNotices: () => void (losesNotices = true),
        stall: (ms: number) => void (database.stalledUntilMs = now() + ms),
      })
    },
  }),
)

async function simulated(
  { servers, isDurable, sessionsOf }: Pick<EmbeddedSetUp, 'servers' | 'isDurable' | 'sessionsOf'>,
  options: ClusterOptions,
  folderOf?: (name: string) => SimFolder,
): Promise<SimulatedGroup> {
  const disks = new Map<string, Map<string, Buffer>>()
  const sim: SimCluster<Cluster> = new SimCluster({
    seed: 1,
    launch(launch) {
      const { name, runtime } = launch
      const sessions = { ...sessionsOf(name), ...options.sessions }
      const content = disks.get(name) ?? new Map<string, Buffer>()
      disks.set(name, content)
      const open = async (): Promise<SimFile> =>
        new SimFile(content, runtime.clock, sim.sim.random.fork(`disk of ${name}`))
      const storage: SessionStorage = folderOf?.(name).storageOf(launch) ?? {
        open: clock => new Disk({ clock, options: DISK, open, setAside: async () => 'away', warn: () => {} }),
      }
      const membership = { service: 'static', members: names.map(one => `${sim.host(one).address}:4000`) } as const
      return createCluster({
        membership,
        ...options,
        name,
        runtime,
        sessions: isDurable && sessions.weight !== 0 ? { ...sessions, storage } : sessions,
      })
    },
  })
  const names = ['a', 'b', 'c', ...servers]
  const members = await sim.started(...names)
  const isWhole = (member: Cluster): boolean =>
    member.members.length === names.length - 1 && !member.stats().placement?.incomplete
  do await sim.run(CALM_MS)
  while (!members.every(isWhole) && sim.sim.now < 10_000)
  let sleepsUntilMs = 0
  const delay = (from: string, to: string, ms: number): void => {
    sim.network.link(sim.host(from).address, sim.host(to).address).clogMs = ms
  }
  const pause = (name: string, ms: number): void => {
    sim.pause(name)
    sim.sim.schedule(ms, 'resume', name, () => sim.resume(name))
  }
  return {
    get web() {
      return [sim.node('a'), sim.node('b'), sim.node('c')] as const
    },
    get all() {
      return sim.members.flatMap(({ node }) => node ?? [])
    },
    async settled(promise) {
      let isSettled = false
      void Promise.allSettled([promise]).then(() => (isSettled = true))
      // Requests come over real sockets, so the real event loop must turn, too.
      for (const startMs = sim.sim.now; !isSettled;) {
        if (sim.sim.now - startMs > 120_000) throw new Error('Not settled after two simulated minutes')
        await sim.run(Math.max(5, sleepsUntilMs - sim.sim.now))
        await nextTurn()
      }
      return await promise
    },
    elapse: ms => sim.run(ms),
    nowMs: () => sim.sim.now,
    clockOf: ({ name }) => sim.member(name).runtime.clock,
    skew({ name }, ms) {
      const { clock } = sim.member(name).runtime
      const { monotonic, recent = monotonic } = clock
      Object.assign(clock, { monotonic: () => monotonic() + ms, recent: () => recent() + ms })
    },
    delay: (from, to, ms) => delay(from.name, to.name, ms),
    lag({ name }, ms) {
      for (const other of names) if (other !== name) delay(other, name, ms)
    },
    pause: ({ name }, ms) => pause(name, ms),
    isolate: ({ name }) =>
      sim.partition(
        [name],
        names.filter(other => other !== name),
      ),
    sleep(ms) {
      sleepsUntilMs = sim.sim.now + ms
      return sleep(sim.member('a').runtime.clock, ms)
    },
    heal: () => sim.heal(),
    kill: ({ name }) => sim.crash(name),
    async join(name) {
      const member = sim.start(name)
      await pollUntil(member.runtime.clock, () => member.node !== undefined, 100_000)
      return sim.node(name)
    },
    stall(ms) {
      for (const name of names) pause(name, ms)
    },
  }
}
