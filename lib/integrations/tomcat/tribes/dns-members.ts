import { createHash } from 'node:crypto'
import type { Endpoint } from '../../../base/runtime/runtime.js'
import { sleep } from '../../../base/runtime/time-limit.js'
import { addressText } from '../../../channel/membership/address-text.js'
import type { Membership, MembershipDeps } from './membership.js'
import { endpointsOf, StaticMembers } from './static-members.js'

const LOOKUP_MS = 1_000
/** A Tomcat checks its members every 5 s. Until then it sends nothing to one that it has seen fail at this address. */
const NOTICED_MS = 6_000

/** The id that Tomcat gives to the member at an address. */
export function dnsIdOf(host: string): string {
  // Java does not shorten an IPv6 address.
  const [head = [], tail] = host.split('::').map(half => half.split(':').filter(Boolean))
  const whole =
    tail === undefined ? host : [...head, ...Array(8 - head.length - tail.length).fill(0), ...tail].join(':')
  return createHash('md5').update(whole).digest('hex')
}

/** Membership as with Tomcat's DNSMembershipProvider: each address of a name is a member, and so is whoever sends a message. */
export function dnsMembers(deps: MembershipDeps, service: Endpoint): Membership {
  const { runtime, peers, local } = deps
  const listed = new StaticMembers(deps, 'dns', [])
  let isListed = true
  let nextAtMs = Infinity

  async function lookUp(): Promise<void> {
    nextAtMs = Infinity
    const found = await endpointsOf(service, runtime.network)
    const others = found.filter(one => addressText(one) !== addressText(local()))
    isListed = others.length < found.length
    listed.replace(others)
    nextAtMs = runtime.clock.monotonic() + LOOKUP_MS
  }

  return {
    where: `at the addresses of ${service.host}, on port ${service.port}`,
    get problem() {
      const why =
        'so Tomcats can miss this process. In Kubernetes, its pod must be in that Service, with publishNotReadyAddresses'
      return isListed ? undefined : `${local().host} is no address of ${service.host}, ${why}`
    },
    async start() {
      await lookUp()
      await listed.start()
      if (peers.all.every(({ node }) => node !== undefined)) return
      await sleep(runtime.clock, NOTICED_MS)
      for (const peer of peers.all) peer.introducedAtMs = runtime.clock.monotonic()
    },
    tick() {
      if (runtime.clock.monotonic() >= nextAtMs) void lookUp()
      listed.tick()
    },
    admits: () => true,
    receive: () => false,
    leave: () => listed.leave(),
    close: () => listed.close(),
  }
}
