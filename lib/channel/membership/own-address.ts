import type { Endpoint, Network } from '../../base/runtime/runtime.js'
import { isWildcard, parseAddress } from './address-text.js'

const LOOPBACK = '127.0.0.1'

/**
 * The first address of this host that others may reach, IPv4 before IPv6, or loopback. Link-local IPv6 addresses do not
 * count, because they need the name of an interface. Link-local IPv4 addresses come last: in clouds they lead only to the host.
 */
export function ownAddress(network: Pick<Network, 'addresses'>): string {
  return (
    preferred([outsideAddress(network, 'IPv4'), outsideAddress(network, 'IPv6')].flatMap(one => one ?? [])) ?? LOOPBACK
  )
}

/**
 * What others are told to dial: the option `receiver.announce`. With `auto` it is the address listened on, or, if that
 * stands for all addresses, the first that others reach.
 */
export function announcedEndpoint(
  listening: Endpoint,
  announce: string,
  network: Pick<Network, 'addresses'>,
): Endpoint {
  const { host, port } = listening
  const given = announce === 'auto' ? undefined : parseAddress(announce)
  if (given !== undefined) return { host: given.host, port: given.port ?? port }
  if (!isWildcard(host)) return listening
  // A socket on 0.0.0.0 accepts IPv4 only, one on :: both.
  const address = host === '0.0.0.0' ? (outsideAddress(network, 'IPv4') ?? LOOPBACK) : ownAddress(network)
  return { host: address, port }
}

/**
 * The multicast group as this host can use it. A host with IPv6 only joins the IPv6 group that ends with the bytes of the
 * IPv4 one, in the local network or, if `ttl` lets routers pass heartbeats on, in the site (RFC 4291, 2.7).
 */
export function multicastGroup(address: string, ttl: number, network: Pick<Network, 'addresses'>): string {
  const isIPv6Only = outsideAddress(network, 'IPv4') === undefined && outsideAddress(network, 'IPv6') !== undefined
  if (!isIPv6Only) return address
  const [a = 0, b = 0, c = 0, d = 0] = address.split('.').map(Number)
  return `${ttl > 1 ? 'ff15' : 'ff12'}::${(a * 256 + b).toString(16)}:${(c * 256 + d).toString(16)}`
}

function outsideAddress(network: Pick<Network, 'addresses'>, wanted: 'IPv4' | 'IPv6'): string | undefined {
  const outside = network
    .addresses()
    .filter(({ address, family, internal }) => family === wanted && !internal && !/^fe[89ab]/i.test(address))
  return preferred(outside.map(({ address }) => address))
}

function preferred(addresses: readonly string[]): string | undefined {
  return addresses.find(address => !address.startsWith('169.254.')) ?? addresses[0]
}
