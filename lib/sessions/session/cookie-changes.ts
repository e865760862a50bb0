import type { Clock } from '../../base/runtime/runtime.js'
import { warn } from '../../base/warnings.js'
import type { Channel } from '../../channel/channel.js'
import type { Topic } from '../../channel/topic.js'
import { unlessStopped } from '../../channel/unless-stopped.js'
import { decodeText, encodeText } from '../../channel/wire/text.js'
import { digestOf, RecentTexts } from './former-ids.js'

/**
 * What a response has done to the session cookie. `user`: it names a user now, and did not before. `kept`: it names one before and
 * after. `visitor`: it names none.
 */
type Kind = 'user' | 'kept' | 'visitor' | 'deleted'

/** How a client has got an id. */
interface Origin {
  readonly atMs: number
  readonly hasUser: boolean
  /** The digests of its last ids. */
  readonly before: readonly string[]
  /** How many ids it has got shortly after each other, without a login or logout. */
  readonly changes: number
}

const TOPIC = '~cookie-changes'
/** The kind, and the digests of the old and the new id. Either can be missing. */
const NOTICE = /^(user|kept|visitor|deleted) ([\w-]{12})? ([\w-]{12})?$/
/** For how many of a client's last ids a change counts. */
const IDS_MAX = 4

/** A client that gets so many new ids, each within the period, seems to get one in every request. */
const CHANGES_MAX = 10
const PERIOD_MS = 60_000
const TOO_OFTEN =
  'A client gets a new session id again and again. If two responses overtake each other in the network, the browser keeps ' +
  'the older id, and the user is logged out. Change the id only at a login or when rights change'

/** Which clients have got another session cookie in the last minutes, from any member. A slower response must not undo that. */
export class CookieChanges {
  readonly #clock: Clock
  readonly #topic: Topic
  /** For a kind and the digest of an old id: the time of the last such change. */
  readonly #times: RecentTexts<number>
  /** By the digest of an id. */
  readonly #origins: RecentTexts<Origin>
  #lastMs = Number.NEGATIVE_INFINITY
  /** Whether a session had a principal. Otherwise the application may log users in without naming them. */
  #hasUsers = false

  constructor(clock: Clock, channel: Channel) {
    this.#clock = clock
    this.#times = new RecentTexts(() => clock.monotonic())
    this.#origins = new RecentTexts(() => clock.monotonic())
    this.#topic = channel.topic(TOPIC, { receive: payload => this.#apply(decodeText(payload)) }, false)
  }

  /** The time by which the other methods count. */
  now(): number {
    return this.#clock.monotonic()
  }

  /** Tells all members of a response that changes the cookie. Without `next` it deletes it. */
  add(old: { id: string | undefined; hasUser: boolean }, next?: { id: string; hasUser: boolean }): void {
    if (old.id === undefined && next?.hasUser !== true) return
    const kind: Kind = next === undefined ? 'deleted' : !next.hasUser ? 'visitor' : old.hasUser ? 'kept' : 'user'
    const notice = [kind, old.id && digestOf(old.id), next && digestOf(next.id)].join(' ')
    this.#apply(notice)
    unlessStopped(() => this.#topic.send(encodeText(notice)))
  }

  /** Whether the client that had this id has logged in since then. */
  hasLoggedIn(id: string | undefined, sinceMs: number): boolean {
    return this.#has('user', id, sinceMs)
  }

  /**
   * Whether a response without a user would log this client out against its will, if it changed the cookie. `isMeant`: the application
   * has ended the session. That must also hold if the user only has a new id by now.
   */
  wouldLogOut(id: string | undefined, sinceMs: number, isMeant: boolean): boolean {
    return this.hasLoggedIn(id, sinceMs) || (!isMeant && this.#has('kept', id, sinceMs))
  }

  /** Whether a response has deleted the cookie since then. A login after that cannot be traced to this id. */
  mayHaveLoggedIn(id: string | undefined, sinceMs: number): boolean {
    return this.#hasUsers && this.#has('deleted', id, sinceMs)
  }

  #has(kind: Kind, id: string | undefined, sinceMs: number): boolean {
    return this.#lastMs > sinceMs && id !== undefined && (this.#times.get(kind + digestOf(id)) ?? sinceMs) > sinceMs
  }

  #apply(notice: string): 'applied' | 'rejected' {
    const [, kind, old, next] = NOTICE.exec(notice) ?? []
    if (kind === undefined) return 'rejected'
    const hasUser = kind === 'user' || kind === 'kept'
    this.#hasUsers ||= hasUser
    if (old === undefined) return 'applied'
    const [origin, atMs] = [this.#origins.get(old), this.now()]
    const before = [...(origin?.before ?? []), old].slice(-IDS_MAX)
    for (const digest of before) this.#times.add(kind + digest, atMs)
    this.#lastMs = atMs
    const changes = origin?.hasUser === hasUser && atMs - origin.atMs < PERIOD_MS ? origin.changes + 1 : 1
    if (next === undefined) return 'applied'
    this.#origins.add(next, { atMs, hasUser, before, changes })
    if (changes === CHANGES_MAX) warn('TRIBELINE_ID_CHANGES', TOO_OFTEN)
    return 'applied'
  }
}
