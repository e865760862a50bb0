import type { Fault } from '../placement/placed-run.js'
import type { Jar } from './memory-http.js'
import type { Exchange, Site } from './site.js'

/** The promises that are checked. */
export type Promised =
  | 'final logout'
  | 'final expiry'
  | 'no silent drop'
  | 'unknown is not absent'
  | 'ready means complete'
  | 'leaving'
  | 'reaches all'

/** A write needs only one acknowledgement. It reaches the other members within this time. */
const IN_FLIGHT_MS = 50

/** One login, and what the responses have promised about it. */
export interface Visit {
  readonly id: string
  readonly user: string
  readonly sinceMs: number
  jar: Jar
  /** False as soon as the session may have ended, and if its login was not confirmed. */
  mustExist: boolean
  /** Set when its end was confirmed. */
  ended?: { readonly atMs: number; readonly by: Promised }
  /** The writes that got a success, and from when on every read must show them. */
  readonly items: Map<string, number>
}

/** What the clients were promised, and the checks of each response against it. */
export class Ledger {
  readonly faults: Fault[] = []
  readonly visits: Visit[] = []
  /** Logins that were begun. Each may have made a session. */
  logins = 0
  episode = 'start'
  /** The promise that a missing session breaks in this episode. */
  atStake: Promised = 'unknown is not absent'
  /** The member that is cut off, until it has caught up. */
  cutOff: string | undefined
  /** While it is set, new visitors must be able to log in on all other servers. */
  onlyTrouble: { readonly name: string; readonly sinceMs: number } | undefined
  readonly #site: Site
  /** Old responses of the member that is cut off. They are allowed if it has a replica of the session. */
  #excusable: { readonly id: string; readonly fault: Fault }[] = []
  /** The sessions of which that member had a replica when the cut began. Their partitions may have been moving. */
  #replicatedAtCut = new Set<string>()

  constructor(site: Site) {
    this.#site = site
  }

  fail(promised: Promised, what: string, about?: { readonly visit: Visit; readonly exchange: Exchange }): void {
    const site = this.#site
    const fault = { what: `${promised}: ${what} (${this.episode}; ${site})`, atMs: site.now }
    const isExcusable = about !== undefined && about.exchange.server === this.cutOff
    site.log(`${isExcusable ? 'cut off' : 'VIOLATION'}: ${fault.what} ${about?.visit.id ?? ''}`)
    if (isExcusable) this.#excusable.push({ id: about.visit.id, fault })
    else this.faults.push(fault)
  }

  /** Call when a cut begins. */
  disconnected(name: string): void {
    const { cluster } = this.#site.group.node(name)
    this.#replicatedAtCut = new Set(this.visits.map(({ id }) => id).filter(id => cluster.holders(id).includes(name)))
    this.cutOff = name
  }

  /** Call when a cut has healed. The sessions then have their planned owners again. */
  reconnected(name: string): void {
    const { cluster } = this.#site.group.node(name)
    for (const { id, fault } of this.#excusable.splice(0))
      if (!this.#replicatedAtCut.has(id) && !cluster.holders(id).includes(name)) this.faults.push(fault)
    this.cutOff = undefined
  }

  /** Call at the end of an episode. Writes that were short of copies were kept, unless a process has ended. */
  settleShortWrites(areKept: boolean): void {
    for (const { items } of this.visits) {
      for (const [item, fromMs] of items) {
        if (fromMs !== Infinity) continue
        if (areKept) items.set(item, 0)
        else items.delete(item)
      }
    }
  }

  /** Checks the response to a request with the cookies of a visit. */
  checkSession(visit: Visit, exchange: Exchange): void {
    const { page, sentMs, hadLeft, status } = exchange
    const about = { visit, exchange }
    if (hadLeft && status !== 503 && status !== 0)
      return this.fail('leaving', `a member that has left responds ${status}`)
    if (page === undefined) return
    if (page.user !== undefined && visit.ended !== undefined && isDue(visit.ended.atMs, sentMs)) {
      this.fail(visit.ended.by, 'an ended session is shown', about)
    }
    if (!visit.mustExist || !isDue(visit.sinceMs, sentMs)) return
    if (page.user !== visit.user) this.fail(this.atStake, 'a user is logged out', about)
    else if (
      !(page.isStale === true && this.#site.layout === 'delta') &&
      [...visit.items].some(([item, fromMs]) => isDue(fromMs, sentMs) && !page.items?.includes(item))
    ) {
      this.fail('no silent drop', 'a write that got a success is missing', about)
    }
  }

  /** Checks the response to a login without cookies. */
  checkNewcomer({ page, server, sentMs, status }: Exchange): void {
    const trouble = this.onlyTrouble
    if (page !== undefined || trouble === undefined || server === trouble.name || sentMs < trouble.sinceMs) return
    this.fail('unknown is not absent', `trouble with one server gives a new visitor ${status}`)
  }

  /** Checks a response of `all` or `length`. An error is allowed: it says that not all were reached. */
  checkListing(exchange: Exchange): void {
    const { page: { ids, length } = {}, sentMs, server } = exchange
    const live = this.visits.filter(({ mustExist, sinceMs }) => mustExist && isDue(sinceMs, sentMs))
    const ended = this.visits.filter(({ ended }) => ended !== undefined && isDue(ended.atMs, sentMs))
    if (ids !== undefined) {
      for (const visit of live)
        if (!ids.includes(visit.id)) this.fail('reaches all', '`all` lacks a session', { visit, exchange })
      for (const visit of ended)
        if (ids.includes(visit.id)) this.fail('reaches all', '`all` has an ended session', { visit, exchange })
    }
    if (length === undefined || (server === this.cutOff && this.#site.layout === 'delta')) return
    if (length < live.length || length > this.logins - ended.length) this.fail('reaches all', '`length` is wrong')
  }

  /** Notes that `endAll` or `clear` has reported success for these visits. */
  endedAll(visits: readonly Visit[], { sentMs }: Exchange): void {
    for (const visit of visits)
      if (isDue(visit.sinceMs, sentMs)) visit.ended ??= { atMs: this.#site.now, by: 'reaches all' }
  }
}

function isDue(confirmedMs: number, sentMs: number): boolean {
  return sentMs >= confirmedMs + IN_FLIGHT_MS
}
