import type { Runtime, Stream } from '../base/runtime/runtime.js'
import { isLoopback } from '../channel/membership/address-text.js'

/**
 * A runtime that connects to this host only, and hears nobody else. Without a secret, a command could take anybody on the
 * network for a member.
 */
export function onThisHost({ clock, random, network }: Runtime): Runtime {
  const isHere = (host: string): boolean =>
    isLoopback(host) || network.addresses().some(({ address }) => address === host)
  return {
    clock,
    random,
    network: {
      addresses: () => network.addresses(),
      lookup: async name => (await network.lookup?.(name)) ?? [name],
      services: async name => (await network.services?.(name)) ?? [],
      listen: (...parameters) => network.listen(...parameters),
      connect(endpoint, timeoutMs, handlers) {
        if (isHere(endpoint.host)) return network.connect(endpoint, timeoutMs, handlers)
        clock.soon(() => handlers.closed('unreachable'))
        return { ...NOWHERE, remote: endpoint }
      },
      bindDatagram: (options, handlers) =>
        network.bindDatagram(options, {
          message: (bytes, from) => {
            if (isHere(from.host)) handlers.message(bytes, from)
          },
          failed: error => handlers.failed(error),
        }),
    },
  }
}

const NOWHERE: Omit<Stream, 'remote'> = {
  bufferedBytes: 0,
  write: () => true,
  end() {},
  destroy() {},
  pause() {},
  resume() {},
}
