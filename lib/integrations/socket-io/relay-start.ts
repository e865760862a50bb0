import type { Lazy } from '../../base/collections/lazy.js'
import { EagerStart } from '../../base/eager-start.js'
import { InvalidOptionError, InvalidStateError } from '../../base/errors.js'
import { watchExit } from '../../base/exit-watch.js'
import { processWide } from '../../base/library-copies.js'
import { Warnings } from '../../base/warnings.js'
import type { Payload } from './payload.js'
import { type Endpoint, Relay, type SocketIoHost } from './relay.js'

const WAITING_MAX = 100_000

/** One for each pub/sub name, because a member must respond only once. */
const relays = processWide('socket.io relays', () => new WeakMap<object, Relay>())

/** Holds the calls of adapters back, in their order, until the cluster has started. */
export class RelayStart {
  readonly #start: EagerStart<Relay, SocketIoHost>
  readonly #endpoints = new Set<Endpoint>()
  readonly #waiting: { use(relay: Relay): void; fail: ((error: unknown) => void) | undefined }[] = []
  readonly #warnings = new Warnings()
  #unwatchExit: (() => void) | undefined

  constructor(cluster: Lazy<SocketIoHost>, key: string) {
    const open = (host: SocketIoHost): Relay => {
      if (typeof host?.channel?.pubsub !== 'function') throw new InvalidOptionError('cluster', 'a cluster', host)
      const bus = host.channel.pubsub<Payload>(key)
      const relay = relays.get(bus) ?? new Relay(host, bus)
      relays.set(bus, relay)
      for (const endpoint of this.#endpoints) relay.add(endpoint)
      for (const { use } of this.#waiting) use(relay)
      this.#waiting.length = 0
      this.#unwatchExit?.()
      return relay
    }
    this.#start = new EagerStart(cluster, open, 'Socket.IO reaches only the clients of this process')
  }

  add(endpoint: Endpoint): void {
    this.#endpoints.add(endpoint)
    this.#start.now?.add(endpoint)
  }

  remove(endpoint: Endpoint): void {
    this.#endpoints.delete(endpoint)
    this.#start.now?.remove(endpoint)
  }

  /** Calls `use` now or after the start. If that fails, calls `fail`, and the next call tries again. */
  with(use: (relay: Relay) => void, fail?: (error: unknown) => void): void {
    if (this.#start.now !== undefined) return use(this.#start.now)
    if (this.#waiting.length === WAITING_MAX) {
      this.#warnings.emit('TRIBELINE_SOCKET_IO', 'Events are dropped, because too many wait for the cluster to start')
      return fail?.(new InvalidStateError('a running cluster', 'starting'))
    }
    if (this.#waiting.push({ use, fail }) > 1) return
    this.#unwatchExit = watchExit(() => 'before it has joined and sent its Socket.IO events')
    this.#start.get().catch(error => {
      this.#unwatchExit?.()
      for (const one of this.#waiting.splice(0)) one.fail?.(error)
    })
  }
}
