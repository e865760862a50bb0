import type { Cluster, ReplicatedMap } from '../../../lib/index.js'
import { PersistHosts } from './persist-hosts.js'

/** The subfolder of the map. */
export const CODES = 'tribeline-tables/map=codes'

const codesOf = (cluster: Cluster): ReplicatedMap<unknown> => cluster.map('codes', { persist: true })

/** Hosts whose processes all open one persisted map. */
export class StoredCodes extends PersistHosts {
  constructor(seed = 1) {
    super(seed, cluster => codesOf(cluster).ready)
  }

  codes(name: string): ReplicatedMap<unknown> {
    return codesOf(this.sim.node(name))
  }

  /** These two return the outcome of the receipt. */
  async set(name: string, key: string, value: unknown = 1): Promise<string> {
    return (await this.done(this.codes(name).setAcked(key, value))).outcome
  }

  async delete(name: string, key: string): Promise<string> {
    return (await this.done(this.codes(name).deleteAcked(key))).outcome
  }

  problemOf(name: string): string | undefined {
    return this.sim.node(name).stats().disk?.problem
  }

  /** Kills all processes, starts these, and returns the keys of the first. */
  async keysAfterCrash(...names: string[]): Promise<string[]> {
    this.killAll()
    await this.started(...names)
    return [...this.codes(names[0]!).keys()].sort()
  }
}
