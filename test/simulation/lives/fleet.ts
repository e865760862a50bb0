import { type Cluster, createCluster, type SessionsOptions } from '../../../lib/index.js'
import { SimNetwork } from '../../../lib/testing/sim-network.js'
import type { SimProcess } from '../../../lib/testing/sim-process.js'
import type { SimRandom } from '../../../lib/testing/sim-random.js'
import { createSimRuntime } from '../../../lib/testing/sim-runtime.js'
import { Simulator } from '../../../lib/testing/simulator.js'
import { SimCore } from '../../helpers/sim-core.js'

/** The set-ups in which members come and go. */
export const SET_UPS = ['delta', 'backup', 'session-servers'] as const
/** One of them. */
export type SetUp = (typeof SET_UPS)[number]

/** Seconds. */
export const IDLE_LIMIT = 30
/** Enough for the live sessions, but not if the expired ones stay as well. */
const MEMORY_BYTES = 250_000
/** After this, TCP has given up on the connections to a dark host. */
const KEEP_ALIVE_MS = 70_000

/** Counts what processes read and write, and takes no time. */
class Meter extends SimCore {
  bytes = 0

  override run(task: () => void): void {
    task()
  }

  override handled(bytes: number): void {
    this.bytes += bytes
  }
}

/** A web server owns no sessions. */
export type Role = 'owner' | 'web'

interface Server {
  readonly role: Role
  readonly process: SimProcess
  readonly cluster: Cluster
}

/**
 * Simulated servers that get a new name and a new address at each start, as pods do. It is no `SimCluster`, whose list of all
 * lives would hide a slow growth of the members' memory.
 */
export class Fleet {
  readonly sim: Simulator
  readonly random: SimRandom
  readonly #setUp: SetUp
  readonly #network: SimNetwork
  readonly #meter: Meter
  /** The servers that are ready, the oldest first. */
  readonly #running: Server[] = []
  #started = 0

  constructor(setUp: SetUp, seed: number) {
    this.sim = new Simulator({ seed })
    this.random = this.sim.random.fork('fleet')
    this.#setUp = setUp
    // With one delay for all packets, far fewer milliseconds have events.
    this.#network = new SimNetwork(this.sim, { quality: { minDelayMs: 1, maxDelayMs: 1 }, limits: { splitting: 0 } })
    this.#meter = new Meter(this.sim, 0)
  }

  get now(): number {
    return this.sim.now
  }

  /** All bytes that were sent. The meter counts each one at both ends. */
  get bytes(): number {
    return this.#meter.bytes / 2
  }

  /** A server to which a browser may go. */
  get anyServer(): Cluster {
    return this.random.pick(this.#running.filter(({ role }) => role === 'web' || this.#setUp !== 'session-servers'))
      .cluster
  }

  /** The oldest server, of each role in turn. But the very first one never stops, so whatever it keeps of the others adds up. */
  next(life: number): Server {
    const wanted = this.#setUp === 'session-servers' && life % 2 > 0 ? 'web' : 'owner'
    return this.#running.slice(1).find(({ role }) => role === wanted)!
  }

  async begin(): Promise<void> {
    const roles: Role[] =
      this.#setUp === 'session-servers' ? ['owner', 'owner', 'web', 'web'] : ['owner', 'owner', 'owner']
    for (const role of roles) await this.start(role)
  }

  /** Starts a server, and waits until it is ready. */
  async start(role: Role): Promise<void> {
    const name = `${role}${this.#started++}`
    const runtime = createSimRuntime(this.sim, this.#network, this.#network.addHost(name))
    runtime.process.core = this.#meter
    const members = this.#running.map(({ process }) => `${process.host.address}:4000`)
    const partitions = this.#setUp === 'backup' ? 2 : 1
    const placed: SessionsOptions = { manager: 'backup', partitions, weight: role === 'web' ? 0 : 1 }
    const sessions = {
      maxInactiveInterval: IDLE_LIMIT,
      maxMemoryBytes: MEMORY_BYTES,
      ...(this.#setUp !== 'delta' && placed),
    }
    const starting = createCluster({ name, runtime, sessions, membership: { service: 'static', members } })
    this.#running.push({ role, process: runtime.process, cluster: await this.settled(starting, `${name} starts`) })
  }

  /** Stops a server, and waits until the others have noticed it and have made the copies that it had. */
  async stop(server: Server, how: 'drain' | 'kill' | 'dark'): Promise<void> {
    const { cluster, process } = server
    this.#running.splice(this.#running.indexOf(server), 1)
    if (how === 'drain') await this.settled(cluster.drain({ graceMs: 0 }), `${cluster.name} drains`)
    this.#network.setDark(process.host, how === 'dark')
    process.kill()
    this.#retireLater(process)
    const others = this.#running.map(other => other.cluster)
    await this.#until(() => others.every(({ members }) => members.length < others.length), `${cluster.name} is missed`)
    await this.#until(() => others.every(other => !other.stats().placement?.incomplete), 'all copies are made')
  }

  /** Runs the simulation until some work has ended. */
  async settled<T>(work: Promise<T>, what: string): Promise<T> {
    let isOver = false
    void Promise.allSettled([work]).then(() => {
      isOver = true
    })
    await this.sim.runUntil(() => isOver, { within: 60_000, what })
    return await work
  }

  #retireLater({ host }: SimProcess): void {
    this.sim.schedule(KEEP_ALIVE_MS, 'retire', '', () => this.#network.retireHost(host))
  }

  async #until(test: () => boolean, what: string): Promise<void> {
    for (const untilMs = this.now + 60_000; !test(); await this.sim.run(100))
      if (this.now > untilMs) throw new Error(`Not within a minute: ${what}`)
  }
}
