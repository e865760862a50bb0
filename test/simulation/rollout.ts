import type { Endpoint, Network, Runtime, Stream } from '../../lib/base/runtime/runtime.js'
import { readyAnswer } from '../../lib/http/index.js'
import { type Cluster, type ClusterOptions, createCluster } from '../../lib/index.js'
import { SimCluster } from '../../lib/testing/sim-cluster.js'
import { settled } from './counters.js'
import { logIn, type Visitor } from './placement/outages.js'

/** With session servers, the group also has the web server `web`. */
export const TOPOLOGIES = ['delta', 'backup', 'session servers'] as const

/** What is wrong with the members whose names begin with `new`. */
export interface Faults {
  /** Their connections to these members are refused, as by a proxy that has not started. */
  readonly refusedBy?: readonly string[]
  /** They refuse the connections of these members, as a firewall on their hosts does. */
  readonly refuses?: readonly string[]
  /** All connections between them and the others are refused, also encrypted ones. Datagrams pass. */
  readonly hasFirewall?: boolean
  /** The error code of their DNS lookups. */
  readonly dns?: string
  /** A connection between them and the others stalls at its first write above this size. */
  readonly packetBytes?: number
  /** Only what they receive stalls. */
  readonly isInbound?: boolean
  readonly options?: ClusterOptions
}

/** A group that finds its members by DNS, and whose members are replaced. */
export class Rollout {
  readonly sim: SimCluster<Cluster>
  /** `member level code: message` for each log record. */
  readonly log: string[] = []
  faults: Faults = {}
  /** The members that the DNS name resolves to. Like a lagging DNS, the old members do not get the new ones. */
  listed: string[] = ['old', 'new1', 'new2']
  /** The names of members whose lookups fail. The name of any other member resolves to its address. */
  unresolved: string[] = []
  options: ClusterOptions = {}
  /** Further options of single members. */
  optionsOf: Record<string, ClusterOptions> = {}
  runtime: Partial<Runtime> = {}
  quorum: number | undefined
  readonly #topology: (typeof TOPOLOGIES)[number]

  constructor(topology: (typeof TOPOLOGIES)[number], seed = 1) {
    this.#topology = topology
    this.sim = new SimCluster({ seed, launch: ({ name, runtime }) => this.#launch(name, runtime) })
  }

  /** Starts these members, and logs users in. */
  async withUsers(...names: string[]): Promise<Visitor[]> {
    const all = this.#topology === 'session servers' ? [...names, 'web'] : names
    await this.sim.started(...all)
    await this.untilReady(all, 12_000)
    await this.sim.run(5_000)
    return await logIn(this.sim, all.at(-1)!)
  }

  /** `ready`, or the reason that `/ready` gives. */
  state(name: string): string {
    const { node } = this.sim.member(name)
    return node === undefined ? 'joining' : (JSON.parse(readyAnswer(node).body).reason ?? 'ready')
  }

  untilReady(names: readonly string[], within: number): Promise<number> {
    return this.sim.runUntil(() => names.every(name => this.state(name) === 'ready'), { within, what: 'ready' })
  }

  /** The states that these members have during this time. */
  async states(names: readonly string[], forMs: number): Promise<string[]> {
    const seen = new Set<string>()
    for (let ms = 0; ms < forMs; ms += 100) {
      await this.sim.run(100)
      for (const name of names) seen.add(this.state(name))
    }
    return [...seen].sort()
  }

  /** Shuts a member down gracefully. */
  async stop(name: string): ReturnType<Cluster['drain']> {
    const report = await settled(this.sim, this.sim.node(name).drain({ graceMs: 0 }), 60_000)
    this.sim.crash(name)
    return report
  }

  /** The codes that a member has logged, without their prefix. */
  codes(name: string, levels = 'info|warn|error'): string[] {
    return this.log.flatMap(line => new RegExp(`^${name} (?:${levels}) TRIBELINE_(\\w+)`).exec(line)?.[1] ?? [])
  }

  /** The runtime of a member's host, with the faults of its network. */
  runtimeOf(name: string, runtime: Runtime = this.sim.member(name).runtime): Runtime {
    return { ...runtime, ...this.runtime, network: this.#network(name, runtime.network) }
  }

  #launch(name: string, runtime: Runtime): Promise<Cluster> {
    const at = (level: string) => (fields: { code?: string }, message: string) =>
      void this.log.push(`${name} ${level} ${fields.code}: ${message}`)
    return createCluster({
      name,
      runtime: this.runtimeOf(name, runtime),
      membership: { service: 'static', dns: 'shop:4000' },
      sessions: {
        ...(this.#topology !== 'delta' && { manager: 'backup', partitions: 8, weight: name.includes('web') ? 0 : 1 }),
        ...(this.quorum !== undefined && { quorum: this.quorum }),
      },
      logger: { info: at('info'), warn: at('warn'), error: at('error') },
      ...this.options,
      ...(isNew(name) && this.faults.options),
      ...this.optionsOf[name],
    })
  }

  #network(name: string, network: Network): Network {
    const nameAt = (host: string): string => this.sim.lives.find(life => life.host.address === host)?.name ?? ''
    const limited = (stream: Stream): Stream =>
      isNew(name) === isNew(nameAt(stream.remote.host)) || (isNew(name) && this.faults.isInbound)
        ? stream
        : stalling(stream, () => this.faults.packetBytes)
    const behindFirewall = (endpoint: Endpoint): Endpoint =>
      this.faults.hasFirewall && isNew(name) !== isNew(nameAt(endpoint.host)) ? { ...endpoint, port: 1 } : endpoint
    return {
      ...network,
      secured: security => {
        const { listen, connect } = network.secured(security)
        return { listen, connect: (endpoint, ...rest) => connect(behindFirewall(endpoint), ...rest) }
      },
      lookup: async asked => {
        const code = this.unresolved.includes(asked) ? 'EAI_AGAIN' : isNew(name) ? this.faults.dns : undefined
        if (code !== undefined) throw Object.assign(new Error(code), { code })
        if (asked !== 'shop') return [this.sim.host(asked).address]
        return this.listed.filter(other => isNew(name) || !isNew(other)).map(other => this.sim.host(other).address)
      },
      listen: (endpoint, accept) => network.listen(endpoint, stream => accept(limited(stream))),
      connect: (endpoint, ...rest) => {
        const { refusedBy, refuses } = this.faults
        const other = nameAt(endpoint.host)
        const isRefused = isNew(name) ? refusedBy?.includes(other) : isNew(other) && refuses?.includes(name)
        return limited(network.connect(isRefused ? { ...endpoint, port: 1 } : behindFirewall(endpoint), ...rest))
      },
    }
  }
}

function isNew(name: string): boolean {
  return name.startsWith('new')
}

/** TCP delivers nothing behind a packet that is always dropped. */
function stalling(stream: Stream, bytesMax: () => number | undefined): Stream {
  const write = stream.write.bind(stream)
  let isStalled = false
  return Object.assign(stream, {
    write: (bytes: Uint8Array) => (isStalled ||= bytes.length > (bytesMax() ?? Infinity)) || write(bytes),
  })
}
