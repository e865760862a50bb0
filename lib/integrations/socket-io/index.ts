/** Everything that applications import from `tribeline/socket.io`. */

import type { Adapter } from 'socket.io-adapter'
import type { Lazy } from '../../base/collections/lazy.js'
import { positive, type RulesOf, resolve } from '../../base/options.js'
import { NAME_RULE } from '../../channel/application-topics.js'
import { TribelineAdapter } from './adapter.js'
import type { SocketIoHost } from './relay.js'
import { RelayStart } from './relay-start.js'

/** Options of {@link createAdapter}. They have the names of the Redis adapter's. */
export interface AdapterOptions {
  /** The pub/sub name. Give each application of a group its own. Default: `socket.io`. */
  readonly key?: string
  /** How many milliseconds `fetchSockets` and `serverSideEmit` wait for the other servers. Default: 5,000. */
  readonly requestsTimeout?: number
}

const RULES: RulesOf<Required<AdapterOptions>> = {
  key: { ...NAME_RULE, fallback: 'socket.io' },
  requestsTimeout: positive(5_000),
}

/**
 * An adapter with which Socket.IO reaches the clients of all members, in place of the Redis adapter. It has no connection state recovery.
 *
 * @param cluster - the cluster, the promise that `createCluster` returns, or the result of `sharedCluster`
 * @throws {InvalidOptionError} for an unknown name or a value that is not allowed
 *
 * @example
 * ```ts
 * import { Server } from 'socket.io'
 * import { createAdapter } from 'tribeline/socket.io'
 *
 * const io = new Server(8080)
 * io.adapter(createAdapter(cluster))
 * ```
 */
export function createAdapter(
  cluster: Lazy<SocketIoHost>,
  options: AdapterOptions = {},
): (namespace: { readonly name: string }) => Adapter {
  const { key, requestsTimeout } = resolve(RULES, options)
  const start = new RelayStart(cluster, key)
  // Socket.IO calls it with `new`.
  return function adapterOf(namespace) {
    return new TribelineAdapter(namespace, start, requestsTimeout)
  }
}
