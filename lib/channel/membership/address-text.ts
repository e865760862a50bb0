import type { Endpoint } from '../../base/runtime/runtime.js'

/** An address as people write it. Without a port, the reader knows which one is meant. */
export interface WrittenAddress {
  readonly host: string
  readonly port: number | undefined
}

/** The highest TCP port. */
export const PORT_MAX = 65_535

/** Reads `host`, `host:port`, an IPv6 address, or `[IPv6]:port`; undefined for anything else. */
export function parseAddress(text: unknown): WrittenAddress | undefined {
  if (typeof text !== 'string') return undefined
  if (isIPv6(text)) return { host: text, port: undefined }
  const match = /^(?:\[([^\]]+)\]|([^\s:/[\]]{1,255}))(?::(\d{1,5}))?$/.exec(text)
  const host = match?.[1] ?? match?.[2]
  if (host === undefined || (match?.[1] !== undefined && !isIPv6(host))) return undefined
  const port = match?.[3] === undefined ? undefined : Number(match[3])
  return port === undefined || (port >= 1 && port <= PORT_MAX) ? { host, port } : undefined
}

/** `host:port`, or `[IPv6]:port`. */
export function addressText({ host, port }: Endpoint): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

/** Whether a host is an IP address, and so needs no look-up. */
export function isAddress(host: string): boolean {
  return isIPv6(host) || /^\d{1,3}(\.\d{1,3}){3}$/.test(host)
}

/** Whether only this host reaches the address. */
export function isLoopback(host: string): boolean {
  return host.startsWith('127.') || host === '::1' || host === 'localhost'
}

/** Whether a host stands for all addresses of a machine. Others cannot dial it. */
export function isWildcard(host: string): boolean {
  return host === '0.0.0.0' || (isIPv6(host) && /^[0:]+$/.test(host))
}

function isIPv6(host: string): boolean {
  const isWritten = host.length <= 64 && /^[0-9a-f]*:[0-9a-f:.]*(%[\w.-]+)?$/i.test(host)
  // Eight groups, of which `::` leaves some out and an IPv4 address at the end stands for two.
  return isWritten && (host.includes('::') || host.split(':').length === (host.includes('.') ? 7 : 8))
}
