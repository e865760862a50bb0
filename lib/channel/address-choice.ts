import type { Endpoint, Network, Runtime } from '../base/runtime/runtime.js'
import { inTime } from '../base/runtime/time-limit.js'
import { Warnings } from '../base/warnings.js'
import type { ChannelOptions, MembershipOptions } from './channel-options.js'
import { isAddress, isWildcard } from './membership/address-text.js'
import { ListedMembers } from './membership/discovery/listed-members.js'
import { outsideAddresses } from './membership/own-address.js'

/** The start waits no longer for lookups and routes. */
export const CHOICE_MS = 1_000
/** Each route takes a socket. */
const ROUTES_MAX = 16
/** The pause between two checks of a guess. */
const CHECK_MS = 10_000

/**
 * The addresses among which discovery decides, the default first. Empty if there is nothing to decide, so that most members
 * start without a lookup.
 */
export function addressCandidates(
  network: Pick<Network, 'addresses'>,
  { receiver, membership }: Pick<ChannelOptions, 'receiver' | 'membership'>,
): readonly string[] {
  const { address, announce = 'auto' } = receiver
  // Whatever forwards an announced address was set up for the default one.
  if (announce !== 'auto' || (address !== 'auto' && !isWildcard(address))) return []
  if (membership.members.length + (membership.dns?.length ?? 0) === 0) return []
  const candidates = outsideAddresses(network, address === '0.0.0.0' ? 'IPv4' : undefined)
  return candidates.length > 1 ? candidates : []
}

/** The first candidate that discovery lists, or else the first with a route to a listed peer. Undefined if none is known in time. */
export async function chooseAddress(
  { clock, network }: Pick<Runtime, 'clock' | 'network'>,
  candidates: readonly string[],
  membership: MembershipOptions,
): Promise<string | undefined> {
  const { known, choice } = discover(network, candidates, membership)
  await inTime(clock, known, CHOICE_MS)
  return choice()
}

/**
 * The first candidate, which a member has taken because discovery did not decide. Asks again until discovery confirms it.
 * It only reports: the others know the member by its address, so that cannot change.
 */
export class AddressGuess {
  /** The end of a sentence that begins with the member's name. Undefined unless discovery leads to another address. */
  problem: string | undefined
  readonly #runtime: Pick<Runtime, 'clock' | 'network'>
  readonly #name: string
  readonly #candidates: readonly string[]
  readonly #membership: MembershipOptions
  readonly #warnings: Warnings
  #checkAtMs: number

  constructor(
    runtime: Pick<Runtime, 'clock' | 'network'>,
    name: string,
    candidates: readonly string[],
    membership: MembershipOptions,
  ) {
    this.#runtime = runtime
    this.#name = name
    this.#candidates = candidates
    this.#membership = membership
    this.#warnings = new Warnings(runtime.clock)
    this.#checkAtMs = runtime.clock.monotonic() + CHECK_MS
  }

  tick(): void {
    const { clock, network } = this.#runtime
    if (this.problem !== undefined)
      this.#warnings.emit('TRIBELINE_WRONG_ADDRESS', () => `The member ${this.#name} ${this.problem}`)
    if (clock.monotonic() < this.#checkAtMs) return
    this.#checkAtMs = Infinity
    // Without a timeout, because slow lookups may be why it had to guess.
    const { known, choice } = discover(network, this.#candidates, this.#membership)
    void known.then(() => this.#checked(choice()))
  }

  #checked(found: string | undefined): void {
    const [guessed] = this.#candidates
    if (found === guessed) {
      this.problem = undefined
      return
    }
    this.#checkAtMs = this.#runtime.clock.monotonic() + CHECK_MS
    if (found === undefined) return
    this.problem =
      `guessed its address ${guessed} at its start, but discovery now leads to ${found}, so other members may not reach it. ` +
      `Restart it, or set receiver.address to ${found}`
  }
}

/** What discovery says about the peers. All but `known` have the results so far. */
interface Discovered {
  /** Resolves when all results are there, with whether each name has led to an address. */
  readonly known: Promise<boolean>
  readonly listed: ReadonlySet<string>
  /** The addresses of this host from which routes lead to the peers. */
  readonly sources: ReadonlySet<string | undefined>
  choice(): string | undefined
}

/** Looks up the listed peers, and the routes to them. */
export function discover(network: Network, candidates: readonly string[], membership: MembershipOptions): Discovered {
  const listed = new Set<string>()
  const sources = new Set<string | undefined>()
  const routes: Promise<unknown>[] = []
  const note = (peer: Endpoint): void => {
    if (listed.has(peer.host) || !isAddress(peer.host)) return
    listed.add(peer.host)
    if (routes.length >= ROUTES_MAX) return
    routes.push(network.sourceAddress(peer).then(source => sources.add(source)))
  }
  return {
    known: lookUpAll(network, membership, note).then(hasAll => Promise.allSettled(routes).then(() => hasAll)),
    listed,
    sources,
    choice: () => candidates.find(one => listed.has(one)) ?? candidates.find(one => sources.has(one)),
  }
}

/** Resolves when each name has a result or has failed, with whether none has failed. */
function lookUpAll(
  network: Network,
  { members, dns }: MembershipOptions,
  note: (peer: Endpoint) => void,
): Promise<boolean> {
  const discovery = new ListedMembers(network, members, dns)
  const open = new Set(discovery.unanswered)
  let hasAll = true
  return new Promise(resolve => {
    const finished = (name = ''): void => {
      open.delete(name)
      if (open.size === 0) resolve(hasAll)
    }
    discovery.find({
      found(peers, name) {
        for (const peer of peers) note(peer)
        finished(name)
      },
      failed(name) {
        hasAll = false
        finished(name)
      },
    })
  })
}
