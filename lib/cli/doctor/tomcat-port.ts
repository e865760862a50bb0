import { Buffer } from 'node:buffer'
import { decodeMember } from '../../backends/tomcat/tribes/member-package.js'
import type { Runtime } from '../../base/runtime/runtime.js'
import { pollUntil } from '../../base/runtime/waiting.js'
import type { MembershipOptions } from '../../channel/channel-options.js'

/** Two heartbeats of a Tomcat. */
const LISTEN_MS = 1_200

/** Whether the heartbeats of a Tomcat on this host name a port. To ask at the port itself would put an error into its log. */
export async function isPortOfTomcat(
  { clock, network }: Runtime,
  membership: MembershipOptions,
  port: number,
): Promise<boolean> {
  if (membership.service !== 'multicast') return false
  const { address, bind, ttl } = membership
  const own = network.addresses().map(one => one.address)
  let isHeard = false
  const message = (bytes: Uint8Array): void => {
    try {
      const tomcat = decodeMember(Buffer.from(bytes))
      isHeard ||= tomcat.port === port && own.includes(tomcat.host)
    } catch {
      // Our own members send to the same group.
    }
  }
  const multicast = { address, ttl, ...(bind !== 'auto' && { bind }) }
  // The check of the multicast reports a failure.
  const socket = await network
    .bindDatagram({ port: membership.port, multicast }, { message, failed() {} })
    .catch(() => undefined)
  await pollUntil(clock, () => isHeard || socket === undefined, LISTEN_MS)
  socket?.close()
  return isHeard
}
