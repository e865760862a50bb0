import { type Cluster, type ClusterOptions, createCluster } from '../../lib/index.js'
import { SimCluster } from '../../lib/testing/index.js'
import { tappedNetwork } from '../harness/tapped-network.js'

const WITHIN_MS = 120_000
/** After a start, members hear all others for some seconds more. */
const SETTLE_MS = 10_000

/** What all members together have received. A message is one frame or one datagram. */
export interface Received {
  messages: number
  bytes: number
  /** How many of the bytes are heartbeats and echoes. */
  heartbeatBytes: number
}

/** Many members in the simulator, and what they receive. With the service `static`, each knows the first three addresses. */
export class SimulatedGroup {
  readonly sim: SimCluster<Cluster>
  readonly names: readonly string[]
  /** The members that run another build of the library from their next start on. */
  readonly builds: Map<string, typeof createCluster> = new Map()
  #received: Received = { messages: 0, bytes: 0, heartbeatBytes: 0 }

  constructor(size: number, options: Omit<ClusterOptions, 'name'> = {}, seed: number = size) {
    this.names = Array.from({ length: size }, (_, index) => `n${String(index).padStart(3, '0')}`)
    const received = (bytes: number, kind = ''): void => {
      this.#received.messages++
      this.#received.bytes += bytes
      if (/^(heartbeat|echo)/.test(kind)) this.#received.heartbeatBytes += bytes
    }
    const listed = options.membership?.service === 'static' ? this.names.slice(0, 3) : []
    this.sim = new SimCluster<Cluster>({
      seed,
      launch: ({ name, runtime }) =>
        (this.builds.get(name) ?? createCluster)({
          ...options,
          name,
          membership: { ...options.membership, members: listed.map(other => `${this.sim.host(other).address}:4000`) },
          runtime: { ...runtime, network: tappedNetwork(runtime.network, { received }) },
        }),
    })
  }

  /** The members that run. */
  get nodes(): Cluster[] {
    return this.sim.members.flatMap(({ node }) => node ?? [])
  }

  /** Starts all members at once, and runs until the group is calm. */
  start(): Promise<Received> {
    return this.during(async () => {
      await this.sim.started(...this.names)
      await this.see(this.names)
      await this.settle()
    })
  }

  settle(): Promise<void> {
    return this.sim.run(SETTLE_MS)
  }

  /** Runs until the members of each side see as many others as it has. Returns how many milliseconds that took. */
  see(...sides: readonly (readonly string[])[]): Promise<number> {
    const isRight = (side: readonly string[]): boolean =>
      side.every(name => this.sim.node(name).members.length === side.length - 1)
    return this.sim.runUntil(() => sides.every(isRight), { within: WITHIN_MS, what: 'the views are right' })
  }

  /** What one member receives in a second while nothing happens. */
  async idle(windowMs = 12_000): Promise<Omit<Received, 'heartbeatBytes'>> {
    const { messages, bytes } = await this.during(() => this.sim.run(windowMs))
    const share = 1_000 / windowMs / this.nodes.length
    return { messages: messages * share, bytes: bytes * share }
  }

  /** A list that grows from now on: who has removed whom. */
  removals(): [by: string, whom: string][] {
    const removals: [string, string][] = []
    for (const node of this.nodes) node.on('memberDisappeared', ({ name }) => removals.push([node.name, name]))
    return removals
  }

  /** All links lose 5 % of their packets, also those of TCP. One member stalls for up to 4 s, again and again. */
  async removalsUnderLoss(durationMs: number): Promise<[by: string, whom: string][]> {
    const { sim } = this
    const removals = this.removals()
    const slow = this.names[0] as string
    sim.network.setQuality({ loss: 0.05, retransmitMs: 200 })
    for (const endMs = sim.sim.now + durationMs; sim.sim.now < endMs;) {
      sim.pause(slow)
      await sim.run(sim.sim.random.between(200, 4_000))
      sim.resume(slow)
      await sim.run(sim.sim.random.between(200, 4_000))
    }
    return removals
  }

  async during(run: () => Promise<void>): Promise<Received> {
    this.#received = { messages: 0, bytes: 0, heartbeatBytes: 0 }
    await run()
    return { ...this.#received }
  }
}
