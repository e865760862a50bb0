import type { Clock, Endpoint } from '../../../base/runtime/runtime.js'
import type { ListedHostsReport } from '../../group-view.js'
import { isLoopback, parseAddress } from '../address-text.js'
import type { Member } from '../member.js'

/** Hosts start one after the other, and a restart leaves its host without a server for a moment. */
const PATIENCE_MS = 10_000
/**
 * A server at no listed host may be the one that seems to be missing, under a new address. That shows in the next round of the
 * search, which can take a minute, and a DNS cache adds to that.
 */
const UNLISTED_PATIENCE_MS = 120_000

interface ListedHost {
  /** The result of the last lookup that had one. */
  addresses: readonly string[]
  /** For each port, the host that the server there has announced. Behind NAT, that is not the listed one. */
  readonly announced: Map<number, string>
  /** When the search began, or a server last left this host. */
  sinceMs: number
}

/** What {@link ListedHosts} needs to know of its member. */
export interface ListedHostsDeps {
  readonly clock: Clock
  local(): Member
  members(): readonly Member[]
  /** The addresses of this host's network interfaces. */
  ownAddresses(): readonly string[]
}

/** Knows which hosts of `membership.members` have a server, on whichever port. */
export class ListedHosts {
  readonly #deps: ListedHostsDeps
  readonly #hosts = new Map<string, ListedHost>()

  constructor(deps: ListedHostsDeps) {
    this.#deps = deps
  }

  /** Begins to expect a server on each of these addresses and names, unless it does so already. */
  expect(hosts: readonly string[]): void {
    const sinceMs = this.#deps.clock.monotonic()
    for (const host of hosts) this.#hosts.getOrInsert(host, { addresses: [], announced: new Map(), sinceMs })
  }

  /** `asked`: a name with its port. */
  resolved(asked: string, endpoints: readonly Endpoint[]): void {
    const listed = this.#hosts.get(parseAddress(asked)?.host ?? '')
    if (listed !== undefined) listed.addresses = endpoints.map(({ host }) => host)
  }

  /** This member, or another one, has responded at an address. */
  met({ host, port }: Endpoint, member: Member): void {
    if (member.isClient === true) return
    for (const [name, listed] of this.#hosts)
      if (name === host || listed.addresses.includes(host)) listed.announced.set(port, member.host)
  }

  left(member: Member): void {
    if (member.isClient === true) return
    for (const [name, listed] of this.#hosts)
      if (aliasesOf(name, listed).includes(member.host)) listed.sinceMs = this.#deps.clock.monotonic()
  }

  /** See `GroupView.listedHosts`. */
  report(): ListedHostsReport | undefined {
    if (this.#hosts.size === 0) return undefined
    const { clock, local, members, ownAddresses } = this.#deps
    const running = new Set([local(), ...members()].flatMap(({ host, isClient }) => (isClient === true ? [] : host)))
    const served = running.union(new Set(local().isClient === true ? [] : ownAddresses()))
    const all = [...this.#hosts].map(([name, listed]) => ({ name, aliases: aliasesOf(name, listed), ...listed }))
    const areAllListed = running.isSubsetOf(new Set(all.flatMap(({ aliases }) => aliases)))
    const dueMs = clock.monotonic() - (areAllListed ? PATIENCE_MS : UNLISTED_PATIENCE_MS)
    const [reached, empty]: [string[], string[]] = [[], []]
    for (const { name, aliases, sinceMs } of all) {
      if (aliases.some(host => served.has(host) || isLoopback(host))) reached.push(name)
      else if (sinceMs <= dueMs) empty.push(name)
    }
    return { reached, empty }
  }
}

/** All that a server on this host may announce. */
function aliasesOf(name: string, { addresses, announced }: ListedHost): string[] {
  return [name, ...addresses, ...announced.values()]
}
