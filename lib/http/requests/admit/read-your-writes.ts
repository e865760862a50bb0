import type { WaitingClient } from '../../../sessions/contract/session-backend.js'
import type { Session } from '../../../sessions/session/session.js'
import { DECISIVE } from '../../../sessions/session/write-token.js'
import { ASIDE, DECISIVE_MS, SEATS, type SeenCookie, type SeenCookies } from '../../cookies/seen-cookie.js'
import type { HttpSessions } from '../http-sessions.js'
import type { SessionHost } from '../session-host.js'
import type { SessionHttpStats } from '../session-http-stats.js'
import { MissingWrites } from './missing-writes.js'
import type { SeenRetirements } from './seen-retirement.js'

interface ReadYourWritesDeps {
  readonly cluster: SessionHost
  readonly sessions: HttpSessions
  readonly cookie: SeenCookie
  readonly catchUpMs: number | undefined
  readonly stats: SessionHttpStats
}

/** A write that one of the client's cookies names. */
interface SeenWrite {
  readonly token: string
  /** The number of the cookie that names it; see {@link SeenCookie}. */
  readonly seat: number
}

/** A new value for one of the cookies. `''`: the client should delete the cookie. */
export interface SeenChange {
  readonly name: string
  readonly value: string
}

/** What the cookies of a request name and this member does not have. */
export interface Unseen {
  readonly lacking: readonly SeenWrite[]
  /** The numbers of cookies whose values are malformed. */
  readonly refused: readonly number[]
}

/** Nothing is missing, and no cookie is refused. */
export const ALL_SEEN: Unseen = { lacking: [], refused: [] }

/**
 * Lets clients go from member to member and still read their own writes ("read your writes" in Terry et al., Session
 * Guarantees for Weakly Consistent Replicated Data, 1994). Cookies name the client's last writes. One is enough,
 * because a member applies it only after the earlier writes that its writer had seen. There are more only if a request
 * wrote at a member that lacked an earlier one.
 */
export class ReadYourWrites {
  readonly cookie: SeenCookie
  readonly #cluster: SessionHost
  readonly #sessions: HttpSessions
  readonly #missing: MissingWrites
  readonly #stats: SessionHttpStats
  readonly #retirements: SeenRetirements

  constructor({ cluster, sessions, cookie, catchUpMs, stats }: ReadYourWritesDeps) {
    this.cookie = cookie
    this.#cluster = cluster
    this.#sessions = sessions
    this.#missing = new MissingWrites(sessions.manager, catchUpMs)
    this.#stats = stats
    this.#retirements = cluster.seenRetirements
  }

  /** The writes that the cookies name, if this application signed them. `isTrusted`: without that check. */
  tokens({ seats, decisive }: SeenCookies, isTrusted = false): readonly string[] {
    const all: string[] = []
    for (const { value, tokens = [] } of seats) if (isTrusted || this.cookie.isOurs(value)) all.push(...tokens)
    if (decisive !== undefined && (isTrusted || this.#counts(decisive.value))) all.push(decisive.token + DECISIVE)
    return all
  }

  /**
   * The token of a missing write that began, renamed or ended the client's session. Without it this member would show a visitor
   * as logged out, or as still logged in. A write that died with all members does not count.
   */
  awaited({ decisive }: SeenCookies): string | undefined {
    if (decisive === undefined || !this.#sessions.manager.isAwaited(decisive.token)) return undefined
    return this.#counts(decisive.value) ? decisive.token : undefined
  }

  /** Call if the client's session was not found. Reports it if a member that this one has never met has just begun it. */
  notFound({ decisive }: SeenCookies): void {
    const { unknownMembers } = this.#cluster
    if (decisive === undefined || unknownMembers === undefined) return
    const ageMs = this.#sessions.manager.clusterMs() + DECISIVE_MS - this.cookie.decisiveEndMs(decisive.value)
    if (!unknownMembers.haveWritten(decisive.token, ageMs) || !this.#counts(decisive.value)) return
    unknownMembers.lost(decisive.token)
  }

  #counts(decisive: string): boolean {
    return this.#sessions.manager.clusterMs() < this.cookie.decisiveEndMs(decisive) && this.cookie.isOurs(decisive)
  }

  /** The cookie that names such a write. */
  decided({ decisive }: SeenCookies, token: string): SeenChange {
    const { cookie } = this
    const isTaken = decisive !== undefined && (decisive.isAside || !cookie.isSigned(decisive.value))
    return {
      name: cookie.decisiveNames[isTaken ? 1 : 0],
      value: cookie.decisiveValue(token, this.#sessions.manager.clusterMs()),
    }
  }

  /** What the cookies name and this member does not have. Undefined: nothing is missing and nothing to refuse. */
  unseen({ seats }: SeenCookies): Unseen | undefined {
    let unseen: Unseen | undefined
    for (const one of seats) {
      const { seat, value, tokens } = one
      if (tokens !== undefined && this.#areHere(tokens)) continue
      // After a change of its path or domain, browsers also send the old cookie, which no response changes.
      const isAlone = seats.length === 1 || !seats.some(other => other !== one && other.seat === seat)
      // Check the signature only now: if all writes are here, nobody waits, and it does not matter who made the cookie.
      const { lacking, refused } = unseen ?? ALL_SEEN
      if (tokens !== undefined && this.cookie.isOurs(value)) {
        // If the write of an old cookie is lost, every request would wait for it. So wait only if it is expected.
        const awaited = isAlone ? tokens : tokens.filter(token => this.#missing.isExpected(token))
        unseen = { lacking: [...lacking, ...awaited.map(token => ({ token, seat }))], refused }
        continue
      }
      this.#stats.refusedTokens++
      // With another signature, the cookie may belong to another application on this host name.
      if (isAlone && tokens === undefined) unseen = { lacking, refused: [...refused, seat] }
    }
    return unseen
  }

  /** Waits for missing writes; see {@link MissingWrites}. */
  async catchUp(seen: SeenCookies, lacking: readonly SeenWrite[], client: WaitingClient): Promise<void> {
    const awaited = this.awaited(seen)
    const tokens = new Set([...lacking.map(({ token }) => token), ...(awaited === undefined ? [] : [awaited])])
    const waits = [...tokens].flatMap(token => this.#missing.waitFor(token, client) ?? [])
    if (waits.length > 0) this.#stats.waits++
    await Promise.all(waits)
  }

  /** What becomes of a request after {@link catchUp}. */
  outcome(seen: SeenCookies, lacking: readonly SeenWrite[]): 'current' | 'stale' | 'refused' {
    const tokens = lacking.map(({ token }) => token)
    if (this.awaited(seen) !== undefined || tokens.some(token => this.#missing.refuses(token))) return 'refused'
    return this.#areHere(tokens) ? 'current' : 'stale'
  }

  /**
   * The changes of the client's cookies after a request. `written`: tokens of its own writes. Refused cookies are
   * deleted. `id`: the session id that the client has sent.
   *
   * A missing write stays in its cookie as long as it is expected to arrive. Otherwise it may
   * be lost; this request sees that in `stale`, and the next one does not wait again.
   */
  after(
    sent: SeenCookies,
    { lacking, refused }: Unseen,
    written: readonly string[],
    id?: string,
  ): readonly SeenChange[] {
    const own = written.length > 0 ? this.#seatsFor(id).map(seat => this.#free(seat, sent)) : []
    if (lacking.length > 0 || refused.length > 0) return this.#changes({ lacking, refused }, own, written)
    if (written.length === 0) return []
    const value = this.cookie.value(written)
    return own.map(seat => ({ name: this.cookie.names[seat] as string, value }))
  }

  /**
   * For a response without writes: deletes this member's cookie once all members have its writes. A sticky client keeps its only one.
   *
   * The deletion must not hit a newer value. So a member deletes only its own cookies, and one at a time. While that response may be
   * in flight, the member names new writes in both its seat and its spare.
   */
  retire(session: Session, { seats }: SeenCookies, hasMoved: boolean): SeenChange | undefined {
    // In a larger group, members share seats.
    if (seats.length < (hasMoved ? 1 : 2) || this.#cluster.members.length >= SEATS) return undefined
    const seat = this.#seat()
    // The spare, which has the higher number, goes first.
    let own: (typeof seats)[number] | undefined
    for (const one of seats) if (one.seat % SEATS === seat && one.seat > (own?.seat ?? -1)) own = one
    if (own?.tokens === undefined || this.#retirements.isInFlight(session.id)) return undefined
    if (!this.#sessions.manager.isEverywhere(session, own.tokens) || !this.cookie.isSigned(own.value)) return undefined
    return this.#retirements.add(session.id) ? { name: this.cookie.names[own.seat] as string, value: '' } : undefined
  }

  #seatsFor(id: string | undefined): readonly number[] {
    const seat = this.#seat()
    return id !== undefined && this.#retirements.isInFlight(id) ? [seat, seat + SEATS] : [seat]
  }

  /** The seat, or the one beside it if another application has taken its name. */
  #free(seat: number, { seats }: SeenCookies): number {
    const same = seats.filter(one => one.seat === seat && one.tokens !== undefined)
    return same.length > 0 && !same.some(({ value }) => this.cookie.isSigned(value)) ? seat + ASIDE : seat
  }

  #changes({ lacking, refused }: Unseen, own: readonly number[], written: readonly string[]): readonly SeenChange[] {
    const changes: SeenChange[] = []
    this.cookie.names.forEach((name, seat) => {
      const named = lacking.filter(write => write.seat === seat).map(({ token }) => token)
      const left = named.filter(token => this.#isHere(token) || this.#missing.isExpected(token))
      if (own.includes(seat)) {
        const missed = left.filter(token => !this.#isHere(token))
        changes.push({ name, value: this.cookie.value([...missed, ...written]) })
      } else if (left.length < named.length || refused.includes(seat)) {
        changes.push({ name, value: left.length === 0 ? '' : this.cookie.value(left) })
      }
    })
    return changes
  }

  #areHere(tokens: readonly string[]): boolean {
    for (const token of tokens) if (!this.#isHere(token)) return false
    return true
  }

  #isHere(token: string): boolean {
    return this.#sessions.manager.whereabouts(token) === 'here'
  }

  /** The number of the cookie that this member writes. The first four members, by name, have one each. */
  #seat(): number {
    const { name, members } = this.#cluster
    return members.filter(other => other.name < name).length % SEATS
  }
}
