import type { Clock, Endpoint, Network, Stream, StreamHandlers } from './runtime.js'

/** A network on which nobody else exists. It opens no socket. */
export function noNetwork(clock: Clock): Network {
  const network: Network = {
    addresses: () => [],
    lookup: async () => [],
    services: async () => [],
    sourceAddress: async () => undefined,
    listen: async endpoint => ({ endpoint, unref() {}, close() {} }),
    connect: (endpoint, _timeoutMs, handlers) => unreachable(clock, endpoint, handlers),
    secured: () => network,
    bindDatagram: async () => ({ send() {}, close() {} }),
  }
  return network
}

/** A stream that fails to connect. */
export function unreachable(clock: Clock, remote: Endpoint, handlers: StreamHandlers): Stream {
  clock.soon(() => handlers.closed('unreachable'))
  const ignored = { end() {}, destroy() {}, reset() {}, pause() {}, resume() {} }
  return { remote, bufferedBytes: 0, write: () => true, writeAll: () => true, ...ignored }
}
