import { ADDRESS_REMEDY } from '../admin/report.js'
import { listed } from '../base/warnings.js'
import type { StartupProblem } from '../http/service/readiness.js'
import type { Obstacle } from '../replication/repair/readiness-rules.js'

const TEXTS: Record<Obstacle['reason'], readonly [cause: string, remedy: string]> = {
  rejected: [
    'a listed address accepts connections, but the handshake fails',
    'Check that all members have the same secret, tls and group, that their clocks agree, and that no listed port belongs to ' +
      "another kind of server. To rotate a secret, list the old one too. To add the first one, deploy it with plain: 'accept'",
  ],
  'dns failure': ['a DNS lookup fails', 'Repair the DNS, or correct membership.dns and membership.members'],
  'handshake timeout': [
    'an address accepts connections, but the handshake times out',
    'Check whether the port belongs to another kind of server, the network drops large packets (MTU), or a member is overloaded',
  ],
  unreachable: ['a peer is running, but connections to an announced address fail', ADDRESS_REMEDY],
  'state transfer': [
    'a state transfer has not finished',
    'If this lasts, run "tribeline status". The other members may not reach the address that this one announces, ' +
      'the network may drop large packets (MTU), or a member may be overloaded',
  ],
  'peer not ready': [
    'a peer cannot get the sessions either',
    'See the readiness check and the log of the other members',
  ],
  'no session server': [
    'it stores no sessions (sessions.weight 0, or the mode client) and has found no member that does',
    'Start a member that stores sessions, with the same secret and group and not in the mode client. ' +
      'If one is running, "tribeline doctor" helps to find out why it is not found',
  ],
  discovering: [
    'listed addresses have not responded yet',
    'Wait for them or for replication.discoveryTimeoutMs. Raise that option if a proxy starts later',
  ],
}

/** Describes an obstacle to readiness for the operator, with its remedy. */
export function problemOf({ reason, peers }: Obstacle): StartupProblem {
  const [cause, remedy] = TEXTS[reason]
  return { reason, detail: peers.length === 0 ? cause : `${cause} (${listed(peers.toSorted())})`, remedy }
}
