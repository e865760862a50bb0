import type { Endpoint, Network } from '../../base/runtime/runtime.js'
import { isLoopback, isWildcard, parseAddress } from './address-text.js'

/** The address of the loopback interface. */
export const LOOPBACK = '127.0.0.1'

/** The first address of this host that others may reach, or loopback. */
export function ownAddress(network: Pick<Network, 'addresses'>): string {
  return outsideAddresses(network)[0] ?? LOOPBACK
}

/**
 * What others are told to dial: the option `receiver.announce`. With `auto` it is the address listened on, or, if that
 * stands for all addresses, `chosen` or the first that others reach.
 */
export function announcedEndpoint(
  listening: Endpoint,
  announce: string,
  network: Pick<Network, 'addresses'>,
  chosen?: string,
): Endpoint {
  const { host, port } = listening
  const given = announce === 'auto' ? undefined : parseAddress(announce)
  if (given !== undefined) return { host: given.host, port: given.port ?? port }
  if (!isWildcard(host)) return listening
  // A socket on 0.0.0.0 accepts IPv4 only, one on :: both.
  const address = chosen ?? outsideAddresses(network, host === '0.0.0.0' ? 'IPv4' : undefined)[0] ?? LOOPBACK
  return { host: address, port }
}

/**
 * What else a listed address stands for if it is on loopback, where a member does not listen by default: the same port on `ownHost`.
 * If that is on loopback too, only a name counts, because an address then tells the members apart.
 */
export function onOwnHost(listed: Endpoint, isFromName: boolean, ownHost: string): Endpoint | undefined {
  const isMeant = isLoopback(listed.host) && listed.host !== ownHost && (isFromName || !isLoopback(ownHost))
  return isMeant ? { host: ownHost, port: listed.port } : undefined
}

/**
 * The multicast group as this host can use it. A host with IPv6 only joins the IPv6 group that ends with the bytes of the
 * IPv4 one, in the local network or, if `ttl` lets routers pass heartbeats on, in the site (RFC 4291, 2.7).
 */
export function multicastGroup(address: string, ttl: number, network: Pick<Network, 'addresses'>): string {
  const isIPv6Only = outsideAddresses(network, 'IPv4').length === 0 && outsideAddresses(network, 'IPv6').length > 0
  if (!isIPv6Only) return address
  const [a = 0, b = 0, c = 0, d = 0] = address.split('.').map(Number)
  return `${ttl > 1 ? 'ff15' : 'ff12'}::${(a * 256 + b).toString(16)}:${(c * 256 + d).toString(16)}`
}

/**
 * The addresses of this host that others may reach, IPv4 before IPv6. Link-local IPv6 addresses do not count, because they
 * need the name of an interface. Link-local IPv4 addresses come last: in clouds they lead only to the host.
 */
export function outsideAddresses(network: Pick<Network, 'addresses'>, wanted?: 'IPv4' | 'IPv6'): string[] {
  const rank = (address: string): number => (address.startsWith('169.254.') ? 2 : address.includes(':') ? 1 : 0)
  return network
    .addresses()
    .filter(
      ({ address, family, internal }) => family === (wanted ?? family) && !internal && !/^fe[89ab]/i.test(address),
    )
    .map(({ address }) => address)
    .sort((a, b) => rank(a) - rank(b))
}
