import { noNetwork, unreachable } from '../../base/runtime/no-network.js'
import type { Network, Runtime } from '../../base/runtime/runtime.js'
import { isLoopback } from './address-text.js'

/** The addresses of this host's network interfaces. None in a sandbox that forbids the list of interfaces. */
export function addressesOfHost(network: Pick<Network, 'addresses'>): string[] {
  try {
    return network.addresses().map(({ address }) => address)
  } catch {
    return []
  }
}

/**
 * A network that connects to this host only, and hears nobody else. A process without a secret would otherwise take anybody whose
 * heartbeat it hears for a member, and send its data there, even if it listens only on loopback.
 */
export function onThisHost({ clock, network }: Pick<Runtime, 'clock' | 'network'>): Network {
  const isHere = (host: string): boolean => isLoopback(host) || addressesOfHost(network).includes(host)
  return {
    ...noNetwork(clock),
    addresses: () => network.addresses(),
    lookup: name => network.lookup(name),
    services: name => network.services(name),
    listen: (...parameters) => network.listen(...parameters),
    connect(endpoint, timeoutMs, handlers, isGuess) {
      if (isHere(endpoint.host)) return network.connect(endpoint, timeoutMs, handlers, isGuess)
      return unreachable(clock, endpoint, handlers)
    },
    bindDatagram: (options, handlers) =>
      network.bindDatagram(options, {
        message: (bytes, from) => {
          // Multicast that is routed over loopback has no source address.
          if (from.host === '0.0.0.0' || isHere(from.host)) handlers.message(bytes, from)
        },
        failed: error => handlers.failed(error),
        sendFailed: error => handlers.sendFailed?.(error),
      }),
  }
}
