import type { Endpoint, Network, Runtime } from '../../base/runtime/runtime.js'
import type { ChannelOptions } from '../../channel/channel-options.js'
import { endpointKey } from '../../channel/membership/dial-book.js'
import type { Member } from '../../channel/membership/member.js'
import { OutgoingConnection } from '../../channel/transport/outgoing-connection.js'
import { PROTOCOL_VERSIONS } from '../../channel/wire/codec.js'
import type { ProbeResponse } from './evidence.js'

/** Asks who is at an address. The member there responds, and does not take the doctor for a member. */
export class Asker {
  readonly #runtime: Runtime
  readonly #network: Network
  readonly #options: ChannelOptions
  readonly #local: Member
  readonly #refusals: ReadonlyMap<string, string>
  readonly #responses = new Map<string, Promise<ProbeResponse>>()

  /** `refusals`: why connections could not be encrypted, by address. */
  constructor(
    runtime: Runtime,
    network: Network,
    options: ChannelOptions,
    local: Member,
    refusals: ReadonlyMap<string, string>,
  ) {
    this.#runtime = runtime
    this.#network = network
    this.#options = options
    this.#local = local
    this.#refusals = refusals
  }

  /** Asks each address once. */
  ask(endpoint: Endpoint): Promise<ProbeResponse> {
    const key = endpointKey(endpoint)
    const response = this.#responses.get(key) ?? this.#ask(endpoint)
    this.#responses.set(key, response)
    return response
  }

  #ask(endpoint: Endpoint): Promise<ProbeResponse> {
    const { clock } = this.#runtime
    const { sender, receiver, group } = this.#options
    const sentMs = clock.wall()
    return new Promise(resolve => {
      const context = {
        clock,
        network: this.#network,
        maxFrameBytes: receiver.maxFrameBytes,
        dialTimeoutMs: sender.timeout,
        hello: (purpose: 'control' | 'data' | 'bulk' | 'probe') => ({
          kind: 'hello' as const,
          protocolMin: PROTOCOL_VERSIONS.min,
          protocolMax: PROTOCOL_VERSIONS.max,
          group,
          purpose,
          member: this.#local,
          incarnation: 0,
          clusterTime: clock.wall(),
          // So the member responds also if the clocks differ.
          clockSettled: false,
        }),
      }
      const connection = new OutgoingConnection(context, endpoint, 'probe', sender.timeout, result => {
        const nowMs = clock.wall()
        const clockAheadMs = result.kind === 'welcome' ? result.welcome.clusterTime - (sentMs + nowMs) / 2 : 0
        // The reason for a failed encryption is reported together with the end of the connection.
        clock.soon(() => {
          connection.discard()
          resolve({ endpoint, result, clockAheadMs, refusal: this.#refusals.get(endpointKey(endpoint)) })
        })
      })
    })
  }
}
