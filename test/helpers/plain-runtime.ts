import type { Clock, Network } from '../../lib/base/runtime/runtime.js'

type Essentials = 'wall' | 'monotonic' | 'setTimer' | 'soon'

/** A clock that remembers no reading, measures no load, and has only one kind of deferred call. */
export abstract class PlainClock implements Clock {
  abstract wall(): number
  abstract monotonic(): number
  abstract setTimer(delayMs: number, run: () => void): ReturnType<Clock['setTimer']>
  abstract soon(run: () => void): void

  recent(): number {
    return this.monotonic()
  }

  recentWall(): number {
    return this.wall()
  }

  cpuMs(): number {
    return 0
  }

  idleMs(): number {
    return 0
  }

  next(run: () => void): void {
    this.soon(run)
  }
}

/** A {@link PlainClock} with these methods. */
export function plainClock(methods: Pick<Clock, Essentials> & Partial<Clock>): Clock {
  return Object.assign(Object.create(PlainClock.prototype) as Clock, methods)
}

/** The same network with some other methods. */
export function networkWith(network: Network, methods: Partial<Network>): Network {
  return {
    ...(network.hostName !== undefined && { hostName: network.hostName }),
    addresses: () => network.addresses(),
    lookup: name => network.lookup(name),
    services: name => network.services(name),
    sourceAddress: to => network.sourceAddress(to),
    listen: (...parameters) => network.listen(...parameters),
    connect: (...parameters) => network.connect(...parameters),
    secured: security => network.secured(security),
    bindDatagram: (options, handlers) => network.bindDatagram(options, handlers),
    ...methods,
  }
}
