import debugging from 'debug'
import { ListenError } from '../../base/errors.js'
import type { Clock, DatagramSocket, Endpoint, Network, Timer } from '../../base/runtime/runtime.js'
import { isSealed } from '../security/sealed-datagram.js'
import { decodeDatagram, encodeDatagram } from '../wire/datagram.js'
import type { Heartbeat } from '../wire/messages.js'
import { addressText } from './address-text.js'
import type { MembershipCounts, MembershipService, MembershipServiceHandlers } from './membership-service.js'
import { multicastWarning } from './multicast-warning.js'
import { LOOPBACK, multicastGroup, outsideAddresses } from './own-address.js'

interface MulticastServiceOptions {
  readonly group: string
  readonly address: string
  readonly port: number
  /** Address of the interface, or `auto`. */
  readonly bind: string
  readonly ttl: number
  /** If set, a host without any network uses the loopback interface, and this is called. Unset: the start fails there. */
  readonly offline?: (() => void) | undefined
  /** Called for each heartbeat that the system refuses to send. Default: a warning and a `problem`. */
  readonly sendFailed?: (error: Error) => void
}

/** A socket that broke is opened again after this time. */
const REOPEN_MS = 1_000
const WITHOUT_MULTICAST =
  "Without multicast, set membership.service to 'static', with membership.members or membership.dns. " +
  'A tribeline command takes --member or --dns'

const debug = debugging('tribeline:membership')

/** Heartbeats by UDP multicast, as Tribes' McastService sends them. What is not ours is counted and dropped. */
export class MulticastService implements MembershipService {
  readonly broadcasts = true

  readonly #clock: Clock
  readonly #network: Network
  readonly #options: MulticastServiceOptions
  readonly #counts = { sent: 0, heard: 0, foreign: 0, garbage: 0 }
  readonly #warn = multicastWarning(WITHOUT_MULTICAST)
  #handlers: MembershipServiceHandlers | undefined
  #socket: DatagramSocket | undefined
  #reopen: Timer | undefined
  /** The last send that has failed, and its number. */
  #refusal: { readonly text: string; readonly sent: number } | undefined
  #group: string
  #bind: string

  constructor(world: { readonly clock: Clock; readonly network: Network }, options: MulticastServiceOptions) {
    this.#clock = world.clock
    this.#network = world.network
    this.#options = options
    this.#group = options.address
    this.#bind = options.bind
  }

  get counts(): MembershipCounts {
    return { ...this.#counts }
  }

  get problem(): string | undefined {
    // The result of the latest send may not be known yet.
    return this.#refusal && this.#counts.sent - this.#refusal.sent <= 1 ? this.#refusal.text : undefined
  }

  async start(handlers: MembershipServiceHandlers): Promise<void> {
    this.#handlers = handlers
    try {
      await this.#openFirst()
    } catch (error) {
      this.#handlers = undefined
      const { port, bind } = this.#options
      const group = addressText({ host: this.#group, port })
      const remedy =
        "On one host, set membership.bind to '127.0.0.1', or TRIBELINE_MODE=standalone for a single process"
      const failure = `Cannot join the multicast group ${group} on interface ${bind}`
      const cause = this.#hasNoNetwork() ? 'This host has no network. Connect it, or wait until it is up. ' : ''
      throw new ListenError(`${cause}${failure}. ${remedy}. ${WITHOUT_MULTICAST}`, error)
    }
  }

  broadcast(heartbeat: Heartbeat): void {
    if (!this.#socket) return
    this.#counts.sent++
    this.#socket.send(encodeDatagram(heartbeat), { host: this.#group, port: this.#options.port })
  }

  stop(): void {
    this.#handlers = undefined
    this.#reopen?.cancel()
    this.#socket?.close()
    this.#socket = undefined
  }

  #hasNoNetwork(): boolean {
    try {
      return this.#options.bind !== LOOPBACK && outsideAddresses(this.#network).length === 0
    } catch {
      // A sandbox may forbid the list of interfaces.
      return false
    }
  }

  /** Without a route, the system joins a group only on an interface that is named. */
  async #openFirst(): Promise<void> {
    try {
      await this.#open()
    } catch (error) {
      const { bind, offline } = this.#options
      if (offline === undefined || bind !== 'auto' || !this.#hasNoNetwork()) throw error
      this.#bind = LOOPBACK
      await this.#open()
      offline()
    }
  }

  async #open(): Promise<void> {
    const { port, ttl, sendFailed } = this.#options
    const bind = this.#bind
    // An interface that is named has an IPv4 address.
    if (bind === 'auto') this.#group = multicastGroup(this.#options.address, ttl, this.#network)
    const address = this.#group
    const multicast = bind === 'auto' ? { address, ttl } : { address, bind, ttl }
    const socket = await this.#network.bindDatagram(
      { port, multicast },
      {
        message: (bytes, from) => this.#received(bytes, from),
        failed: error => this.#failed(error),
        sendFailed: sendFailed ?? (error => this.#sendFailed(error)),
      },
    )
    if (this.#handlers) this.#socket = socket
    else socket.close()
  }

  #received(bytes: Uint8Array, from: Endpoint): void {
    if (!this.#handlers) return
    let heartbeat: Heartbeat | undefined
    try {
      heartbeat = decodeDatagram(bytes)
    } catch {
      heartbeat = undefined
    }
    if (!heartbeat) {
      this.#counts.garbage++
      if (isSealed(bytes)) this.#handlers.encrypted(from)
      return
    }
    if (heartbeat.group !== this.#options.group) {
      this.#counts.foreign++
      this.#handlers.foreign(heartbeat)
      return
    }
    this.#counts.heard++
    this.#handlers.heartbeat(heartbeat)
  }

  #sendFailed(error: Error): void {
    const text = this.#warn(error, { host: this.#group, port: this.#options.port })
    this.#refusal = { text, sent: this.#counts.sent }
  }

  #failed(error: Error): void {
    this.#socket = undefined
    if (!this.#handlers) return
    debug('multicast socket broke, opening another: %s', error.message)
    this.#reopen = this.#clock.setTimer(REOPEN_MS, () => {
      this.#open().catch((again: unknown) => this.#failed(again instanceof Error ? again : new Error(String(again))))
    })
  }
}
