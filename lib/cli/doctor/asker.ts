import type { Endpoint, Network, Runtime } from '../../base/runtime/runtime.js'
import type { ChannelOptions } from '../../channel/channel-options.js'
import { endpointKey } from '../../channel/membership/dial-book.js'
import type { Member } from '../../channel/membership/member.js'
import { OutgoingConnection } from '../../channel/transport/outgoing-connection.js'
import { PROTOCOL_VERSIONS } from '../../channel/wire/codec.js'
import type { ProbeResponse } from './evidence.js'

/** Asks who is at an address. The member there responds, and does not take the doctor for a member. */
export type Ask = (endpoint: Endpoint) => Promise<ProbeResponse>

/** Returns a function that asks each address once. `refusals`: why connections could not be encrypted, by address. */
export function askOnce(
  { clock }: Runtime,
  network: Network,
  { sender, receiver, group }: ChannelOptions,
  local: Member,
  refusals: ReadonlyMap<string, string>,
): Ask {
  const responses = new Map<string, Promise<ProbeResponse>>()
  return endpoint => {
    const key = endpointKey(endpoint)
    const response = responses.get(key) ?? probe(endpoint)
    responses.set(key, response)
    return response
  }

  function probe(endpoint: Endpoint): Promise<ProbeResponse> {
    const sentMs = clock.wall()
    return new Promise(resolve => {
      const context = {
        clock,
        network,
        maxFrameBytes: receiver.maxFrameBytes,
        dialTimeoutMs: sender.timeout,
        hello: (purpose: 'control' | 'data' | 'bulk' | 'probe') => ({
          kind: 'hello' as const,
          protocolMin: PROTOCOL_VERSIONS.min,
          protocolMax: PROTOCOL_VERSIONS.max,
          group,
          purpose,
          // Otherwise the member would expect to reach a peer at this address.
          member: { ...local, isGuest: true as const },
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
          const refusal = refusals.get(endpointKey(endpoint))
          resolve({ endpoint, result, clockAheadMs, refusal, isAccepted: connection.opened })
        })
      })
    })
  }
}
