import { LRUCache } from 'lru-cache'
import { upTo } from '../../base/collections/up-to.js'
import { copied } from '../../channel/wire/text.js'

const CLIENTS_MAX = 10_000
/** Parallel requests of one page carry the same outdated route, and count once. */
const PAGE_MS = 2_000
/** Failovers and rolling restarts can bring a client here this often. */
const MOVES_MAX = 2
/** Failovers do not move a client from here to another member, and back, within this time. */
const VISIT_MS = 10_000
/** So many further moves show that the balancer ignores the route. */
const EVIDENCE = 50
/** A client that comes back within a visit is rarer, so it counts as this many moves. */
const BOUNCE_EVIDENCE = 5
/** Afterwards routes are rewritten again, because the balancer may have changed. */
const PAUSE_MS = 60_000

interface RouteHost {
  readonly name: string
  readonly members: readonly { readonly name: string }[]
  readonly sessions: { wallMs(): number }
}

/** Notices a load balancer without sticky sessions. Behind it, most responses would rewrite the route for nothing. */
export class IgnoredRoutes {
  readonly #host: RouteHost
  /** By session id: how often the client has come with the route of another running member, and when and with which one last. */
  readonly #moves = new LRUCache<string, { count: number; atMs: number; route: string }>(upTo(CLIENTS_MAX))
  #evidence = 0
  #evidenceSinceMs = 0
  #pausedAtMs = Number.NEGATIVE_INFINITY

  constructor(host: RouteHost) {
    this.#host = host
  }

  /** Whether the balancer is known to ignore this route of another running member. */
  isIgnored(route: string): boolean {
    return isRecent(this.#pausedAtMs, this.#host.sessions.wallMs(), PAUSE_MS) && this.#isOtherMember(route)
  }

  /** Notes a response, and returns whether the client can keep its route. Never if that member is gone. */
  keeps(id: string, route: string): boolean {
    if (!this.#isOtherMember(route)) return false
    const nowMs = this.#host.sessions.wallMs()
    if (isRecent(this.#pausedAtMs, nowMs, PAUSE_MS)) return true
    const last = this.#moves.get(id)
    if (last?.route === route && isRecent(last.atMs, nowMs, PAGE_MS)) return false
    const count = last !== undefined && isRecent(last.atMs, nowMs, 2 * PAUSE_MS) ? last.count + 1 : 1
    // This shows round robin even in a short visit, if there are three members or more.
    const hasBounced = last !== undefined && last.route !== route && isRecent(last.atMs, nowMs, VISIT_MS)
    this.#moves.set(copied(id), { count, atMs: nowMs, route: copied(route) })
    if (count > MOVES_MAX || hasBounced) this.#noteEvidence(nowMs, hasBounced ? BOUNCE_EVIDENCE : 1)
    return false
  }

  #isOtherMember(route: string): boolean {
    const { name, members } = this.#host
    return route !== name && members.some(member => member.name === route)
  }

  #noteEvidence(nowMs: number, moves: number): void {
    if (!isRecent(this.#evidenceSinceMs, nowMs, PAUSE_MS)) [this.#evidence, this.#evidenceSinceMs] = [0, nowMs]
    this.#evidence += moves
    if (this.#evidence >= EVIDENCE) this.#pausedAtMs = nowMs
  }
}

/** The wall clock can be set back. */
function isRecent(atMs: number, nowMs: number, withinMs: number): boolean {
  return Math.abs(nowMs - atMs) < withinMs
}
