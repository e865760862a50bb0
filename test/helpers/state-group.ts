import { createSessionServer } from '../../lib/cluster/create.js'
import { type Cluster, type ClusterOptions, createCluster } from '../../lib/index.js'
import { SimCluster } from '../../lib/testing/sim-cluster.js'
import type { SimNetworkOptions } from '../../lib/testing/sim-network.js'

interface Options extends Pick<ClusterOptions, 'receiver' | 'replication' | 'sender'> {
  readonly network?: SimNetworkOptions
  readonly seed?: number
  /** The limit of each heap. */
  readonly heapMiB?: number
  /** What the application does at its start. */
  readonly open?: (cluster: Cluster) => unknown
}

/** Simulated members for maps, counters and leaders. Names that begin with `store` are session servers, and with `client` clients. */
export class StateGroup extends SimCluster<Cluster> {
  constructor({ seed = 1, heapMiB = Infinity, open, network = {}, ...options }: Options = {}) {
    super({
      seed,
      network,
      async launch({ name, runtime }) {
        Object.assign(runtime, { memoryLimits: { heapBytes: heapMiB * 2 ** 20, processBytes: Infinity } })
        if (name.startsWith('store')) return await createSessionServer({ name, runtime })
        const cluster = await createCluster({
          ...options,
          name,
          runtime,
          mode: name.startsWith('client') ? 'client' : 'member',
        })
        open?.(cluster)
        return cluster
      },
    })
  }

  /** Starts them one after the other, so the first is the oldest. */
  async inOrder<Names extends string[]>(...names: Names): Promise<{ [At in keyof Names]: Cluster }> {
    for (const name of names) await this.started(name)
    return names.map(name => this.node(name)) as never
  }

  async within<T>(ms: number, promise: PromiseLike<T>): Promise<T> {
    let isSettled = false
    void Promise.allSettled([promise]).then(() => (isSettled = true))
    await this.runUntil(() => isSettled, { within: ms })
    return await promise
  }
}
