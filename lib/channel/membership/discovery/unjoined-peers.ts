import { LRUCache } from 'lru-cache'
import { upTo } from '../../../base/collections/up-to.js'
import type { Clock, Endpoint } from '../../../base/runtime/runtime.js'
import { addressText } from '../address-text.js'
import { type DialResult, endpointKey } from '../dial-book.js'
import type { Member, MemberId } from '../member.js'

const ENTRIES_MAX = 256
/** A sign of life counts for this long. */
const RECENT_MS = 4_000
const ASK_AGAIN_MS = 1_000
/** A peer that has been dialled needs no longer than this to dial back. */
const DIAL_BACK_MS = 5_000

/** What the member table knows of a process. `mute`: it is a member and answers dials, but has never sent a heartbeat. */
export type Link = 'none' | 'mute' | 'settled'

interface Sign {
  readonly member: Member
  atMs: number
  /** Where it has answered, which need not be the address that it announces. */
  via?: Endpoint | undefined
  askAtMs: number
  /** Whether the address that it announces has not led to it. */
  hasFailed: boolean
}

/** What {@link UnjoinedPeers} needs to know of its member. */
export interface UnjoinedDeps {
  readonly clock: Clock
  local(): Member
  linkTo(id: MemberId): Link
}

/** Knows the session owners that run and belong to this group, but with which connections work in one direction at most. */
export class UnjoinedPeers {
  readonly #deps: UnjoinedDeps
  readonly #signs = new LRUCache<MemberId, Sign>(upTo(ENTRIES_MAX))

  constructor(deps: UnjoinedDeps) {
    this.#deps = deps
  }

  /** Call for each handshake and authenticated heartbeat. */
  signed(member: Member, via?: Endpoint): void {
    const { clock, local, linkTo } = this.#deps
    const mayOwnSessions = member.isGuest !== true && member.hasNoWeight !== true
    if (!mayOwnSessions || member.id === local().id || linkTo(member.id) !== 'none') return
    const atMs = clock.monotonic()
    // Nobody dials its own address.
    const hasFailed = endpointKey(member) === endpointKey(local())
    const sign = this.#signs.get(member.id) ?? { member, atMs, askAtMs: 0, hasFailed }
    this.#signs.set(member.id, Object.assign(sign, { atMs }, via && { via }))
  }

  /** Call when a dial to an announced address is over. */
  dialled(endpoint: Endpoint, result: DialResult): void {
    const met = result.kind === 'welcome' ? result.welcome.member : undefined
    for (const sign of this.#signs.values()) sign.hasFailed ||= endpointKey(sign.member) === endpointKey(endpoint)
    if (met === undefined) return
    this.#signs.delete(met.id)
    this.signed(met)
  }

  /** `name at address` for each peer to which this member cannot connect. */
  get unreachable(): string[] {
    const nowMs = this.#deps.clock.monotonic()
    return this.#with('none')
      .filter(({ hasFailed, atMs }) => hasFailed && nowMs - atMs < RECENT_MS)
      .map(({ member }) => placeOf(member))
  }

  /** As {@link unreachable}, and this member itself if a peer cannot connect to it. Renews the signs by `ask`. */
  poll(ask: (endpoint: Endpoint, done: () => void) => void): string[] {
    const { clock, local } = this.#deps
    for (const sign of this.#with('none')) {
      const { via, hasFailed, askAtMs } = sign
      if (via === undefined || !hasFailed || clock.monotonic() < askAtMs) continue
      // Its answer sets this again.
      sign.via = undefined
      sign.askAtMs = clock.monotonic() + ASK_AGAIN_MS
      ask(via, () => {})
    }
    const isUnreached = this.#with('mute').some(({ atMs }) => clock.monotonic() - atMs >= DIAL_BACK_MS)
    return [...this.unreachable, ...(isUnreached ? [placeOf(local())] : [])]
  }

  #with(link: Link): Sign[] {
    return [...this.#signs.values()].filter(({ member }) => this.#deps.linkTo(member.id) === link)
  }
}

function placeOf(member: Member): string {
  return `${member.name} at ${addressText(member)}`
}
