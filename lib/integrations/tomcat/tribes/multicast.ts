import { Buffer } from 'node:buffer'
import { ListenError } from '../../../base/errors.js'
import type { DatagramSocket } from '../../../base/runtime/runtime.js'
import { sleep } from '../../../base/runtime/time-limit.js'
import { multicastWarning } from '../../../channel/membership/multicast-warning.js'
import { encodeMember, isMemberPackage, type TribesMember } from './member-package.js'
import type { Membership, MembershipDeps } from './membership.js'

/** The settings of Tomcat's McastService. */
export interface MulticastSettings {
  readonly address: string
  readonly port: number
  readonly bind: string | undefined
  readonly ttl: number
  readonly frequency: number
}

/** Membership by heartbeats to a multicast group. */
export function multicast({ runtime, local, heartbeat }: MembershipDeps, settings: MulticastSettings): Membership {
  const { address, port, bind = local().host, ttl, frequency } = settings
  const warn = multicastWarning('Without multicast, give the Tomcats and tomcatHome static members or a DNS name')
  let socket: DatagramSocket | undefined
  let state: 'binding' | 'bound' | 'broken' | 'closed' = 'binding'
  let isAnnounced = false

  async function open(): Promise<void> {
    state = 'binding'
    socket = await runtime.network.bindDatagram(
      { port, multicast: { address, bind, ttl } },
      {
        message: bytes => isMemberPackage(bytes) && heartbeat(Buffer.from(bytes)),
        failed: broke,
        sendFailed: error => warn(error, { host: address, port }),
      },
    )
    if (state === 'binding') state = 'bound'
    else socket.close()
  }

  function broke(): void {
    if (state !== 'closed') state = 'broken'
  }

  function tick(): void {
    if (state === 'broken') open().catch(broke)
    else if (state === 'bound' && isAnnounced) send(local())
  }

  function send(member: TribesMember): void {
    socket?.send(encodeMember(member), { host: address, port })
  }

  return {
    where: `by multicast to ${address}:${port} on the interface ${bind}`,
    async start() {
      await open().catch(error => {
        throw new ListenError(
          `tomcatHome cannot join the multicast group ${address}:${port} on ${bind}: ${error.message}`,
          error,
        )
      })
      // The goodbye of a killed process with this address. Within dropTime, Tomcat would not take us for a new member,
      // and its TcpFailureDetector would send us nothing for some seconds.
      send({ ...local(), isLeaving: true })
      await sleep(runtime.clock, frequency)
      isAnnounced = true
      tick()
      // In steps, so that a pause of this process does not use the time up.
      for (let beats = 0; beats < 2; beats++) await sleep(runtime.clock, frequency)
    },
    tick,
    admits: () => true,
    receive: () => false,
    leave: tick,
    close() {
      state = 'closed'
      socket?.close()
    },
  }
}
