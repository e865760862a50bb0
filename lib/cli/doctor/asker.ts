import type { Endpoint, Network, Runtime } from '../../base/runtime/runtime.js'
import type { ChannelOptions } from '../../channel/channel-options.js'
import { type DialResult, endpointKey } from '../../channel/membership/dial-book.js'
import { portsAfter } from '../../channel/membership/discovery/next-ports.js'
import type { Member } from '../../channel/membership/member.js'
import { Guesses } from '../../channel/transport/guesses.js'
import { type DialContext, OutgoingConnection } from '../../channel/transport/outgoing-connection.js'
import { PROTOCOL_VERSIONS } from '../../channel/wire/codec.js'
import type { Welcome } from '../../channel/wire/messages.js'
import type { ProbeResponse } from './evidence.js'

/** A program on one of the next ports may never respond. */
const GUESS_MS = 1_000

/** Asks who is at an address. The member there responds, and does not take the doctor for a member. */
export type Ask = (endpoint: Endpoint) => Promise<ProbeResponse>

/** How the doctor connects and introduces itself. */
export function dialContextOf(
  { clock }: Runtime,
  network: Network,
  { sender, receiver, group }: ChannelOptions,
  local: Member,
): DialContext {
  return {
    clock,
    network,
    maxFrameBytes: receiver.maxFrameBytes,
    dialTimeoutMs: sender.timeout,
    hello: purpose => ({
      kind: 'hello',
      protocolMin: PROTOCOL_VERSIONS.min,
      protocolMax: PROTOCOL_VERSIONS.max,
      group,
      purpose,
      // Otherwise the member would expect to reach a peer at this address.
      member: { ...local, isGuest: true },
      incarnation: 0,
      clusterTime: clock.wall(),
      // So the member responds also if the clocks differ.
      clockSettled: false,
    }),
  }
}

/** Returns a function that asks each address once. `refusals`: why connections could not be encrypted, by address. */
export function askOnce(context: DialContext, refusals: ReadonlyMap<string, string>): Ask {
  const { clock, dialTimeoutMs } = context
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
      const connection = new OutgoingConnection(context, endpoint, 'probe', dialTimeoutMs, result => {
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

/** The first server that responds in place of a listed address: at `own` (see `onOwnHost`), or on a later port of either. */
export async function findMoved(
  context: DialContext,
  isEncrypted: boolean,
  listed: Endpoint,
  own: Endpoint | undefined,
  isListed: (endpoint: Endpoint) => boolean,
): Promise<Welcome | undefined> {
  const guesses = new Guesses({ ...context, dialTimeoutMs: GUESS_MS }, isEncrypted)
  const later = (own ? [listed, own] : [listed]).flatMap(portsAfter).filter(endpoint => !isListed(endpoint))
  const results = [...(own ? [own] : []), ...later].map(
    endpoint => new Promise<DialResult>(resolve => guesses.ask(endpoint, listed.port, resolve)),
  )
  try {
    for (const pending of results) {
      const result = await pending
      if (result.kind === 'welcome' && result.welcome.member.isClient !== true) return result.welcome
    }
    return undefined
  } finally {
    guesses.stop()
  }
}
