import { Buffer } from 'node:buffer'
import { InvalidOptionError } from '../../base/errors.js'
import type {
  CertificateFiles,
  DatagramHandlers,
  DatagramOptions,
  DatagramSocket,
  Endpoint,
  Network,
  Random,
  StreamSecurity,
} from '../../base/runtime/runtime.js'
import { decodeText } from '../wire/text.js'
import type { GroupKeys } from './group-keys.js'
import { DatagramOpener, type DatagramRefusal, DatagramSealer } from './sealed-datagram.js'

/** What the members of a group protect their traffic with. */
export interface GroupSecurity {
  /** From the secrets: the first keys encrypt, all of them decrypt. Without keys, datagrams are sent in clear text. */
  readonly keys: readonly GroupKeys[]
  /** Used for connections instead of the keys. */
  readonly certificates?: CertificateFiles | undefined
  /** Whether members without encryption are accepted. */
  readonly acceptsPlain: boolean
}

interface RefusalListener {
  /** A connection was refused by one of its ends; `why` is a clause about the other end. */
  refused(remote: Endpoint, why: string): void
  dropped(from: Endpoint, why: DatagramRefusal): void
}

/** A network whose connections and datagrams are encrypted. What runs on it need not know. */
export class SecureNetwork implements Network {
  readonly #network: Network
  readonly #random: Random
  readonly #security: GroupSecurity
  readonly #listener: RefusalListener
  readonly #streams: Pick<Network, 'listen' | 'connect'>

  /** @throws {InvalidOptionError} if the certificates cannot be read */
  constructor(
    world: { readonly network: Network; readonly random: Random },
    security: GroupSecurity,
    listener: RefusalListener,
  ) {
    const { keys, certificates, acceptsPlain } = security
    this.#network = world.network
    this.#random = world.random
    this.#security = security
    this.#listener = listener
    this.#streams = this.secured({
      keys: keys.map(one => ({ id: one.id, key: one.stream() })),
      certificates,
      acceptsPlain,
      refused: (remote, why) => listener.refused(remote, why),
    })
  }

  addresses(): ReturnType<Network['addresses']> {
    return this.#network.addresses()
  }

  lookup(name: string): Promise<readonly string[]> {
    return this.#network.lookup(name)
  }

  services(name: string): Promise<readonly Endpoint[]> {
    return this.#network.services(name)
  }

  sourceAddress(to: Endpoint): Promise<string | undefined> {
    return this.#network.sourceAddress(to)
  }

  listen(...parameters: Parameters<Network['listen']>): ReturnType<Network['listen']> {
    return this.#streams.listen(...parameters)
  }

  connect(...parameters: Parameters<Network['connect']>): ReturnType<Network['connect']> {
    return this.#streams.connect(...parameters)
  }

  async bindDatagram(options: DatagramOptions, handlers: DatagramHandlers): Promise<DatagramSocket> {
    const { keys, acceptsPlain } = this.#security
    const [first] = keys
    if (first === undefined) return await this.#network.bindDatagram(options, handlers)
    const sealer = new DatagramSealer(first, this.#random)
    const opener = new DatagramOpener(keys)
    let last: { readonly plain: Uint8Array; readonly sealed: Uint8Array } | undefined
    const socket = await this.#network.bindDatagram(options, {
      message: (bytes, from) => {
        // Each multicast comes back to its sender, which need not decrypt it. `doctor` relies on getting that echo.
        if (last !== undefined && Buffer.compare(last.sealed, bytes) === 0) return handlers.message(last.plain, from)
        // A Tomcat in the same multicast group is no member without a secret.
        if (decodeText(bytes.subarray(0, 8)) === 'TRIBES-B') return
        const datagram = opener.open(bytes)
        if (typeof datagram !== 'string') handlers.message(datagram, from)
        else if (datagram === 'clear text' && acceptsPlain) handlers.message(bytes, from)
        else this.#listener.dropped(from, datagram)
      },
      failed: error => handlers.failed(error),
      sendFailed: error => handlers.sendFailed?.(error),
    })
    return {
      send(bytes, to) {
        last = { plain: bytes, sealed: sealer.seal(bytes) }
        socket.send(last.sealed, to)
        // For members that cannot open sealed datagrams yet.
        if (acceptsPlain) socket.send(bytes, to)
      },
      close: () => socket.close(),
    }
  }

  secured(security: StreamSecurity): Pick<Network, 'listen' | 'connect'> {
    try {
      return this.#network.secured(security)
    } catch (error) {
      if (security.certificates === undefined || error instanceof InvalidOptionError) throw error
      throw new InvalidOptionError(
        'tls',
        'files with a certificate, its key and its authority',
        (error as Error).message,
      )
    }
  }
}
