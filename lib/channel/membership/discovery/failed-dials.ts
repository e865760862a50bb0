import { LRUCache } from 'lru-cache'
import { upTo } from '../../../base/collections/up-to.js'
import type { Clock, Endpoint } from '../../../base/runtime/runtime.js'
import type { DiscoveryFailure } from '../../group-view.js'
import { addressText } from '../address-text.js'
import type { DialResult } from '../dial-book.js'
import type { Member, MemberId } from '../member.js'

const ENTRIES_MAX = 1_024
const CHECKS_AT_ONCE_MAX = 8
/** Short, because a peer may come up just before the wait for it ends. */
const RETRY_MS = 200
const REJECTED_RETRY_MS = 1_000

/** `closed` and `timeout` do not show whether a process runs there. */
type Outcome = 'rejected' | 'refused' | 'closed' | 'timeout'

interface Entry {
  readonly endpoint: Endpoint
  outcome: Outcome
  /** Whether a process was running there when that was last known. */
  isRunning: boolean
  checkAtMs: number
}

interface FailedDialsDeps {
  readonly clock: Clock
  /** Dials, and passes the result to `finished` before it calls `done`. */
  redial(endpoint: Endpoint, done: () => void): void
  /** See `probeLiveness`. */
  probe(endpoint: Endpoint, done: (isRunning: boolean) => void): void
}

/** Knows why addresses have not led to a member. It checks them again only while somebody polls. */
export class FailedDials {
  readonly #deps: FailedDialsDeps
  readonly #entries = new LRUCache<string, Entry>(upTo(ENTRIES_MAX))
  /** The configured addresses, by the name that resolved to them. */
  readonly #listed = new Map<string | undefined, ReadonlySet<string>>()
  /** Where members have answered, which need not be the address that they announce. */
  readonly #answeredAt = new LRUCache<MemberId, string>(upTo(ENTRIES_MAX))
  #checking = 0

  constructor(deps: FailedDialsDeps) {
    this.#deps = deps
  }

  listed(name: string | undefined, endpoints: readonly Endpoint[]): void {
    this.#listed.set(name, new Set(endpoints.map(addressText)))
  }

  isListed(endpoint: Endpoint): boolean {
    const address = addressText(endpoint)
    return this.#listed.values().some(addresses => addresses.has(address))
  }

  /** Those of these members to which a configured address leads. */
  listedAmong(members: readonly Member[]): MemberId[] {
    const listed = this.#addresses()
    return members
      .filter(member => listed.has(addressText(member)) || listed.has(this.#answeredAt.get(member.id)))
      .map(({ id }) => id)
  }

  finished(endpoint: Endpoint, result: DialResult): void {
    const address = addressText(endpoint)
    const known = this.#entries.get(address)
    if (result.kind === 'welcome') {
      if (address !== addressText(result.welcome.member)) this.#answeredAt.set(result.welcome.member.id, address)
      // A busy peer responds only to some dials in time. So it counts as running until it has become a member.
      else if (known?.outcome === 'timeout') return void (known.isRunning = true)
    }
    const outcome = outcomeOf(result)
    if (outcome === undefined) return void this.#entries.delete(address)
    const entry = known ?? { endpoint, outcome, isRunning: false, checkAtMs: this.#next(outcome) }
    entry.outcome = outcome
    if (!needsProbe(outcome)) entry.isRunning = outcome === 'rejected'
    this.#entries.set(address, entry)
  }

  /** `members`: addresses that work by now. */
  poll(members: readonly Endpoint[]): DiscoveryFailure[] {
    if (this.#entries.size === 0) return []
    for (const member of members) this.#entries.delete(addressText(member))
    const listed = this.#addresses()
    // The one that was dialled longest ago comes first, so that each gets its turn.
    return [...this.#entries].reverse().flatMap(([peer, entry]): DiscoveryFailure[] => {
      const { outcome, isRunning } = entry
      // An address that is not configured may belong to a foreign group by now, so its rejection means nothing.
      if (outcome !== 'timeout' && !listed.has(peer)) return []
      this.#check(entry)
      if (outcome === 'timeout') return isRunning ? [{ reason: 'handshake timeout', peer }] : []
      return [{ reason: isRunning ? 'rejected' : 'refused', peer }]
    })
  }

  #addresses(): Set<string | undefined> {
    return new Set([...this.#listed.values()].flatMap(addresses => [...addresses]))
  }

  #check(entry: Entry): void {
    const { clock, redial, probe } = this.#deps
    if (clock.monotonic() < entry.checkAtMs || this.#checking >= CHECKS_AT_ONCE_MAX) return
    this.#checking++
    entry.checkAtMs = Infinity
    // The dial comes last, because the probe may have met a member that has only just started.
    const dial = (isRunning: boolean): void => {
      // The start must not have to wait until that dial has timed out too.
      if (entry.outcome === 'timeout') entry.isRunning = isRunning
      redial(entry.endpoint, () => {
        if (needsProbe(entry.outcome)) entry.isRunning = isRunning
        entry.checkAtMs = this.#next(entry.outcome)
        this.#checking--
      })
    }
    if (needsProbe(entry.outcome)) probe(entry.endpoint, dial)
    else dial(entry.isRunning)
  }

  #next(outcome: Outcome): number {
    return this.#deps.clock.monotonic() + (outcome === 'rejected' ? REJECTED_RETRY_MS : RETRY_MS)
  }
}

function needsProbe(outcome: Outcome): boolean {
  return outcome === 'closed' || outcome === 'timeout'
}

/** Undefined: a member has answered, or this one itself. */
function outcomeOf(result: DialResult): Outcome | undefined {
  if (result.kind === 'welcome') return undefined
  if (result.kind === 'refused') {
    if (result.reason === 'self') return undefined
    return result.reason === 'stopping' || result.reason === 'limit' ? 'refused' : 'rejected'
  }
  if (result.end === 'untrusted') return 'rejected'
  if (result.end === 'timeout' || result.end === 'local') return 'timeout'
  return result.end === 'refused' || result.end === 'unreachable' ? 'refused' : 'closed'
}
