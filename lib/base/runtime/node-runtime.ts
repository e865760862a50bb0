import { randomFillSync } from 'node:crypto'
import { createSocket, type Socket as UdpSocket } from 'node:dgram'
import { lookup, resolveSrv } from 'node:dns/promises'
import { once } from 'node:events'
import { createConnection } from 'node:net'
import { hostname, networkInterfaces, totalmem } from 'node:os'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { getHeapStatistics } from 'node:v8'
import { ListenError } from '../errors.js'
import { isNoSuchName } from './dns-errors.js'
import { keepNextTickFast } from './next-tick.js'
import { NodeClock } from './node-clock.js'
import { EncryptedStreams } from './node-encryption.js'
import { NodeStream, readInto, remoteOf, serve } from './node-stream.js'
import { supervisorOfProcess } from './node-supervisor.js'
import type {
  DatagramHandlers,
  DatagramOptions,
  DatagramSocket,
  Endpoint,
  Listener,
  Network,
  Random,
  Runtime,
  Stream,
  StreamHandlers,
  StreamSecurity,
  WaitMeter,
} from './runtime.js'

const RANDOM_POOL_BYTES = 4_096
const DEFAULT_TTL = 1
/** SRV records of one name that are looked up. */
const SERVICES_MAX = 256
/** Each sample wakes the process up. */
const RESOLUTION_MS = 100
const NS_PER_MS = 1e6

/**
 * The host's clock, randomness and network. A listening socket keeps the process alive, as any server does; timers,
 * datagrams and connections do not.
 */
export function createNodeRuntime(): Runtime {
  keepNextTickFast()
  return {
    clock: new NodeClock(),
    random: new NodeRandom(),
    network: new NodeNetwork(),
    measureWaits: measureLoopWaits,
    supervisor: supervisorOfProcess(),
    memoryLimits: memoryOfProcess(),
  }
}

/** V8 does not report how much of the heap's limit is only for young objects. This is the largest default. */
const YOUNG_BYTES = 192 * 2 ** 20

/** How much memory this process may use. */
export function memoryOfProcess(): NonNullable<Runtime['memoryLimits']> {
  const heapBytes = getHeapStatistics().heap_size_limit
  return {
    // Without a limit, Node reports undefined, 0 or a huge number, depending on its version.
    processBytes: Math.min(process.constrainedMemory() || Infinity, totalmem()),
    heapBytes,
    freeHeapBytes: () => heapBytes - YOUNG_BYTES - getHeapStatistics().used_heap_size,
  }
}

/** Draws from a pool: one system call per few hundred identifiers instead of one each. */
class NodeRandom implements Random {
  readonly #pool = new Uint8Array(RANDOM_POOL_BYTES)
  #at = RANDOM_POOL_BYTES

  bytes(length: number): Uint8Array {
    if (length > RANDOM_POOL_BYTES) return randomFillSync(new Uint8Array(length))
    const start = this.#take(length)
    const bytes = this.#pool.slice(start, start + length)
    // Bytes that were returned must not stay readable in the pool.
    this.#pool.fill(0, start, start + length)
    return bytes
  }

  uint32(): number {
    const start = this.#take(4)
    return new DataView(this.#pool.buffer).getUint32(start)
  }

  #take(length: number): number {
    if (this.#at + length > RANDOM_POOL_BYTES) {
      randomFillSync(this.#pool)
      this.#at = 0
    }
    const start = this.#at
    this.#at += length
    return start
  }
}

class NodeNetwork implements Network {
  readonly hostName: string = hostname()

  addresses(): readonly { readonly address: string; readonly family: 'IPv4' | 'IPv6'; readonly internal: boolean }[] {
    try {
      return Object.values(networkInterfaces()).flatMap(list =>
        (list ?? []).map(({ address, family, internal }) => ({ address, family, internal })),
      )
    } catch (cause) {
      const remedy = `Allow AF_NETLINK (RestrictAddressFamilies in systemd), or set receiver.address and membership.service: 'static'`
      throw new ListenError(`The network interfaces cannot be listed (${(cause as Error).message}). ${remedy}`, cause)
    }
  }

  async lookup(name: string): Promise<readonly string[]> {
    const addresses = await lookup(name, { all: true })
    return [...new Set(addresses.map(({ address }) => address))]
  }

  async services(name: string): Promise<readonly Endpoint[]> {
    const records = (await resolveSrv(name)).slice(0, SERVICES_MAX)
    const results = await Promise.allSettled(
      records.map(async ({ name: host, port }) => (await this.lookup(host)).map(address => ({ host: address, port }))),
    )
    const found = results.flatMap(result => (result.status === 'fulfilled' ? result.value : []))
    for (const result of found.length === 0 ? results : [])
      if (result.status === 'rejected' && !isNoSuchName(result.reason)) throw result.reason
    return found
  }

  async sourceAddress({ host, port }: Endpoint): Promise<string | undefined> {
    const socket = createSocket(host.includes(':') ? 'udp6' : 'udp4')
    try {
      // A worker of node:cluster would otherwise share the socket of its primary.
      socket.bind({ port: 0, exclusive: true })
      await once(socket, 'listening')
      // Connecting a datagram socket only selects the route.
      socket.connect(port, host)
      await once(socket, 'connect')
      return socket.address().address
    } catch {
      return undefined
    } finally {
      socket.close()
    }
  }

  async listen(
    endpoint: Endpoint,
    accept: (stream: Stream) => StreamHandlers,
    isShared: boolean = false,
  ): Promise<Listener> {
    return await serve(endpoint, isShared, socket => {
      const stream = new NodeStream(onread => readInto(onread, socket), remoteOf(socket), true)
      stream.attach(accept(stream))
    })
  }

  connect(endpoint: Endpoint, timeoutMs: number, handlers: StreamHandlers): Stream {
    const { host, port } = endpoint
    const stream = new NodeStream(onread => createConnection({ host, port, noDelay: true, onread }), endpoint, false)
    stream.attach(handlers, timeoutMs)
    return stream
  }

  secured(security: StreamSecurity): Pick<Network, 'listen' | 'connect'> {
    return new EncryptedStreams(this, security)
  }

  async bindDatagram(options: DatagramOptions, handlers: DatagramHandlers): Promise<DatagramSocket> {
    const bind = options.multicast?.bind
    if (bind !== undefined && !this.addresses().some(({ address }) => address === bind)) {
      throw new ListenError(`No interface has the address ${bind}`)
    }
    const isIPv6 = options.multicast?.address.includes(':') === true
    const socket = createSocket({ type: isIPv6 ? 'udp6' : 'udp4', reuseAddr: true, ipv6Only: isIPv6 })
    try {
      socket.bind({ port: options.port, exclusive: true })
      await once(socket, 'listening')
      if (options.multicast !== undefined) joinGroup(socket, options.multicast)
    } catch (cause) {
      socket.close()
      throw options.multicast === undefined ? cause : new ListenError(`Cannot join ${options.multicast.address}`, cause)
    }
    socket.unref()
    return datagramSocket(socket, handlers)
  }
}

function joinGroup(socket: UdpSocket, multicast: NonNullable<DatagramOptions['multicast']>): void {
  socket.addMembership(multicast.address, multicast.bind)
  if (multicast.bind !== undefined) socket.setMulticastInterface(multicast.bind)
  socket.setMulticastTTL(multicast.ttl ?? DEFAULT_TTL)
  // Members on one host hear each other.
  socket.setMulticastLoopback(true)
}

function datagramSocket(socket: UdpSocket, handlers: DatagramHandlers): DatagramSocket {
  let open = true
  socket.on('message', (bytes, from) => {
    if (open) handlers.message(bytes, { host: from.address, port: from.port })
  })
  socket.on('error', error => {
    if (!open) return
    open = false
    socket.close()
    handlers.failed(error)
  })
  const sent = (error: Error | null): void => {
    if (open && error) handlers.sendFailed?.(error)
  }
  return {
    send(bytes, to) {
      // With a callback, a failed send is not an 'error' event, which would close the socket.
      if (open) socket.send(bytes, to.port, to.host, sent)
    },
    close() {
      if (!open) return
      open = false
      socket.close()
    },
  }
}

/** Measures how long input waits until the event loop takes it. */
function measureLoopWaits(): WaitMeter {
  const turns = monitorEventLoopDelay({ resolution: RESOLUTION_MS })
  turns.enable()
  return {
    read() {
      const { mean, stddev } = turns
      turns.reset()
      // Input is more likely to arrive in a long turn than in a short one, and then waits for half of it.
      const waitMs = mean > 0 ? (mean + stddev ** 2 / mean) / 2 / NS_PER_MS : 0
      return Math.max(0, waitMs - RESOLUTION_MS / 2)
    },
    stop: () => void turns.disable(),
  }
}
