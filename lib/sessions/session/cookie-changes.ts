import type { Clock } from '../../base/runtime/runtime.js'
import { warn } from '../../base/warnings.js'
import type { Channel } from '../../channel/channel.js'
import type { OwnSendOptions, Topic } from '../../channel/topic.js'
import { unlessStopped } from '../../channel/unless-stopped.js'
import { decodeText, encodeText } from '../../channel/wire/text.js'
import { digestOf, RecentTexts } from './former-ids.js'

/** The session that a cookie names. */
interface Named {
  readonly id: string | undefined
  readonly principal: string | undefined
}

/** What a response has done to the cookie: it names a new user, the same user, no user as before, or no user any more. */
type Kind = 'user' | 'kept' | 'visitor' | 'logout'

/** How a client has got an id. */
interface Origin {
  readonly atMs: number
  /** The digests of its last ids. */
  readonly before: readonly string[]
  /** The last of these, under which it had its present user. */
  readonly ofUser: readonly string[]
  /** How many ids it has got shortly after each other, without a login or logout. */
  readonly changes: number
}

const TOPIC = '~cookie-changes'
/** The kind, and the digests of the old and the new id. The new one is missing if the cookie was deleted. */
const NOTICE = /^(user|kept|visitor|logout) ([\w-]{12}) ([\w-]{12})?$/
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
  add(old: Named, next?: Named): void {
    if (old.id === undefined) return
    const kind = kindOf(old.principal, next?.principal)
    const notice = [kind, digestOf(old.id), next?.id && digestOf(next.id)].join(' ')
    this.#apply(notice)
    // The notice of a login must leave before its response, because this process may be killed right after that.
    const options: OwnSendOptions = { urgent: kind === 'user' }
    unlessStopped(() => this.#topic.send(encodeText(notice), options))
  }

  /** Call it if the session with this id shows a new user. The notice of that login may be late, or may have died with its member. */
  noteUser(id: string): void {
    this.#lastMs = this.now()
    this.#times.add(`user${digestOf(id)}`, this.#lastMs)
  }

  /** Whether the session with this id has gone to a new user since then. Not if its former user goes on under another id. */
  hasNewUser(id: string | undefined, sinceMs: number, hadUser: boolean): boolean {
    return this.#has('user', id, sinceMs) && !(hadUser && this.#has('kept', id, sinceMs))
  }

  /**
   * Whether a response without a user would log this client out against its will, if it changed the cookie. `isMeant`: the application
   * has ended the session. That must also hold if the user only has a new id by now.
   */
  wouldLogOut(id: string | undefined, sinceMs: number, isMeant: boolean): boolean {
    return this.#has('user', id, sinceMs) || (!isMeant && this.#has('kept', id, sinceMs))
  }

  /**
   * Whether a response has deleted the cookie of a user since then. A login after that cannot be traced to this id. `hadUser`: the caller
   * knows of that user. The response may have found no session.
   */
  mayHaveLoggedIn(id: string | undefined, sinceMs: number, hadUser: boolean): boolean {
    return this.#has('deleted logout', id, sinceMs) || (hadUser && this.#has('deleted visitor', id, sinceMs))
  }

  #has(kind: Kind | `deleted ${Kind}`, id: string | undefined, sinceMs: number): boolean {
    return this.#lastMs > sinceMs && id !== undefined && (this.#times.get(kind + digestOf(id)) ?? sinceMs) > sinceMs
  }

  #apply(notice: string): 'applied' | 'rejected' {
    const [, kind, old, next] = NOTICE.exec(notice) ?? []
    if (old === undefined) return 'rejected'
    const [origin, atMs] = [this.#origins.get(old), this.now()]
    const before = [...(origin?.before ?? []), old].slice(-IDS_MAX)
    if (this.#times.has(`kept${old}`)) this.#times.add(`forked${old}`, atMs)
    else if (kind === 'user') this.#endKept(origin?.ofUser ?? [])
    const ofUser = kind === 'kept' ? [...(origin?.ofUser ?? []), old].slice(-IDS_MAX) : []
    for (const digest of kind === 'kept' ? ofUser : before)
      this.#times.add((next === undefined ? `deleted ${kind}` : kind) + digest, atMs)
    this.#lastMs = atMs
    if (next === undefined) return 'applied'
    const earlier = origin !== undefined && atMs - origin.atMs < PERIOD_MS ? origin.changes : 0
    const changes = kind === 'kept' || kind === 'visitor' ? earlier + 1 : 0
    this.#origins.add(next, { atMs, before, ofUser, changes })
    if (changes === CHANGES_MAX) warn('TRIBELINE_ID_CHANGES', TOO_OFTEN)
    return 'applied'
  }

  /** The user of these earlier ids does not go on any more, unless one of them has led to a second new id. */
  #endKept(digests: readonly string[]): void {
    const forkedAt = digests.findLastIndex(digest => this.#times.has(`forked${digest}`))
    for (const digest of digests.slice(forkedAt + 1)) this.#times.delete(`kept${digest}`)
  }
}

function kindOf(before: string | undefined, after: string | undefined): Kind {
  if (after === undefined) return before === undefined ? 'visitor' : 'logout'
  return after === before ? 'kept' : 'user'
}
