import { InvalidOptionError } from '../../../base/errors.js'
import { isNoSuchName } from '../../../base/runtime/dns-errors.js'
import type { Endpoint, Network } from '../../../base/runtime/runtime.js'
import { isAddress, parseAddress, type WrittenAddress } from '../address-text.js'
import type { Discovery, DiscoveryHandlers } from './discovery.js'

/** Look-ups at a time. The system has few threads for them, and files are read by the same ones. */
const LOOKUPS_MAX = 2

const NO_SRV_NAME = 'ENOTFOUND; SRV lookups ignore search domains, so write the full name, or add a port'

/** A name to look up. Without a port, its SRV records have the ports. */
type Name = Pick<WrittenAddress, 'host' | 'port'>

/**
 * The addresses of `membership.members` and `membership.dns`. A name may stand for several members, and for others tomorrow,
 * so all names are looked up each time.
 */
export class ListedMembers implements Discovery {
  readonly unanswered: Set<string>
  /** Not those of `dns`: a platform lists what it runs, and a cached answer has servers that are gone for good. */
  readonly hosts: readonly string[]
  readonly #network: Pick<Network, 'lookup' | 'services'>
  readonly #addresses: readonly Endpoint[]
  readonly #names: readonly Name[]
  #isLookingUp = false

  /**
   * @param members `host:port` or `[IPv6]:port` each
   * @param dns the same, or a name with SRV records
   * @throws {InvalidOptionError} for anything else
   */
  constructor(
    network: Pick<Network, 'lookup' | 'services'>,
    members: readonly string[],
    dns: string | readonly string[] = [],
  ) {
    this.#network = network
    const all = members.map(parseEndpoint)
    this.hosts = all.map(({ host }) => host)
    this.#addresses = all.filter(({ host }) => isAddress(host))
    this.#names = [...all.filter(({ host }) => !isAddress(host)), ...[dns].flat().map(parseName)]
    this.unanswered = new Set(this.#names.map(nameText))
  }

  find(handlers: DiscoveryHandlers): void {
    if (this.#addresses.length > 0) handlers.found(this.#addresses)
    if (this.#isLookingUp || this.#names.length === 0) return
    this.#isLookingUp = true
    const waiting = [...this.#names]
    const workers = Array.from({ length: LOOKUPS_MAX }, () => this.#lookUp(waiting, handlers))
    void Promise.all(workers).then(() => {
      this.#isLookingUp = false
    })
  }

  async #lookUp(waiting: Name[], { found, failed }: DiscoveryHandlers): Promise<void> {
    for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
      const name = nameText(next)
      try {
        const endpoints = await this.#endpointsOf(next)
        this.unanswered.delete(name)
        if (endpoints.length > 0) found(endpoints, name)
        else failed(name, 'no address')
      } catch (error) {
        const { code, message } = error as Error & { readonly code?: string }
        if (isNoSuchName({ code })) this.unanswered.delete(name)
        failed(name, code === 'ENOTFOUND' && next.port === undefined ? NO_SRV_NAME : (code ?? message))
      }
    }
  }

  async #endpointsOf({ host, port }: Name): Promise<readonly Endpoint[]> {
    if (port === undefined) return await this.#network.services(host)
    const addresses = await this.#network.lookup(host)
    return addresses.map(address => ({ host: address, port }))
  }
}

/**
 * Whether a member belongs to those who list `port`. One that has another port and does not list this one is of a separate deployment,
 * even if that has the same group and secret.
 */
export function mayHaveMovedFrom(
  port: number,
  ownPort: number,
  { members, dns = [] }: { readonly members: readonly string[]; readonly dns?: string | readonly string[] },
): boolean {
  const listed = [members, dns].flat().flatMap(text => parseAddress(text)?.port ?? [])
  return port === ownPort || listed.includes(port)
}

function nameText({ host, port }: Name): string {
  return port === undefined ? host : `${host}:${port}`
}

function parseEndpoint(text: unknown, place: number): Endpoint {
  const address = parseAddress(text)
  if (address?.port === undefined) {
    throw new InvalidOptionError(`membership.members[${place}]`, "'host:port' (of IPv6 '[address]:port')", text)
  }
  return { host: address.host, port: address.port }
}

function parseName(text: unknown): Name {
  const address = parseAddress(text)
  if (address !== undefined && !(address.port === undefined && isAddress(address.host))) return address
  throw new InvalidOptionError('membership.dns', "'name:port', or a name with SRV records", text)
}
