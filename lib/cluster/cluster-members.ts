import { EventEmitter } from 'node:events'
import { InvalidStateError } from '../base/errors.js'
import { Cluster } from './cluster.js'

/** The public fields of a cluster, which its prototype does not show. */
const FIELDS: readonly (keyof Cluster)[] = ['channel', 'rebalancer']

/**
 * Gives the function of `sharedCluster` each member of a cluster that it lacks, which throws an error that names the remedy. That does
 * not change after the join, so that the mistake shows at the first try. None is enumerable, so inspecting the function calls none.
 */
export function explainClusterMembers(shared: object): void {
  const descriptors = {
    ...Object.getOwnPropertyDescriptors(EventEmitter.prototype),
    ...Object.getOwnPropertyDescriptors(Cluster.prototype),
    ...Object.fromEntries(FIELDS.map(name => [name, { get: () => {} }])),
  }
  for (const [name, { get, value }] of Object.entries<PropertyDescriptor>(descriptors)) {
    if (name in shared || (get === undefined && typeof value !== 'function')) continue
    const explain = (): never => {
      const expected = `a cluster, as in (await cluster()).${name}`
      throw new InvalidStateError(expected, 'the function that sharedCluster returns')
    }
    const define = (descriptor: PropertyDescriptor): object =>
      Object.defineProperty(shared, name, { ...descriptor, configurable: true })
    // Programs may keep values of their own on the function.
    const set = (own: unknown): object => define({ value: own, writable: true, enumerable: true })
    define(get === undefined ? { value: explain, writable: true } : { get: explain, set })
  }
}
