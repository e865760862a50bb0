import type { Clock } from '../../base/runtime/runtime.js'
import { warn } from '../../base/warnings.js'
import type { Channel } from '../../channel/channel.js'
import type { Topic } from '../../channel/topic.js'
import { unlessStopped } from '../../channel/unless-stopped.js'
import { decodeText, encodeText } from '../../channel/wire/text.js'
import type { CommitOptions } from './delta-manager-options.js'
import { digestOf, RecentTexts } from './former-ids.js'

/** The session that a cookie names. */
interface Named {
  readonly id: string | undefined
  readonly principal: string | undefined
}

/** What a response has done to the cookie: it names a new user, the same user, no user as before, or no user any more. */
type Kind = 'user' | 'kept' | 'visitor' | 'logout'

interface Change {
  readonly kind: Kind | `deleted ${Kind}`
  readonly atMs: number
  /** The digest of the new id. */
  readonly next?: string | undefined
}

/** When a client has got an id, and how many it has got shortly before each other, without a login or logout. */
interface Series {
  readonly atMs: number
  readonly length: number
}

const TOPIC = '~cookie-changes'
/** The kind, and the digests of the old and the new id. The new one is missing if the cookie was deleted. */
const NOTICE = /^(user|kept|visitor|logout) ([\w-]{12}) ([\w-]{12})?$/
/** How long the response to the login of a new user waits for a member that hangs. */
const LOGIN_WAIT_MS = 200
/** The same for other changes. It is short, because their user's parallel requests carry the old id meanwhile, and find no session. */
const OTHER_WAIT_MS = 20
/** These two bound the memory and the work: the changes of one kind that an id keeps, and the ids that a question follows. */
const ALIKE_MAX = 8
const IDS_MAX = 256

/** A client that gets so many new ids, each within the period, seems to get one in every request. */
const CHANGES_MAX = 10
const PERIOD_MS = 60_000
const TOO_OFTEN =
  'A client gets a new session id again and again. If two responses overtake each other in the network, the browser keeps ' +
  'the older id, and the user is logged out. Change the id only at a login or when rights change'

/**
 * Which clients have got another session cookie in the last minutes, from any member. A slower response must not undo that.
 *
 * The changes form trees: each leads from an old id to a new one, and parallel requests can give one id several. A question walks
 * the tree below an id. So the order in which the notices arrive does not matter.
 */
export class CookieChanges {
  readonly #clock: Clock
  readonly #topic: Topic
  readonly #ack: CommitOptions['ack']
  /** By the digest of the old id. */
  readonly #changes: RecentTexts<readonly Change[]>
  /** By the digest of the new id. */
  readonly #series: RecentTexts<Series>
  #lastMs = Number.NEGATIVE_INFINITY

  /** `ack`: the option of the sessions. */
  constructor(clock: Clock, channel: Channel, ack?: CommitOptions['ack']) {
    this.#clock = clock
    this.#ack = ack
    this.#changes = new RecentTexts(() => clock.monotonic())
    this.#series = new RecentTexts(() => clock.monotonic())
    this.#topic = channel.topic(TOPIC, { receive: payload => this.#apply(decodeText(payload)) }, false)
  }

  /** The time by which the other methods count. */
  now(): number {
    return this.#clock.monotonic()
  }

  /**
   * Tells all members of a response that changes the cookie. Without `next` it deletes it. The response must wait for the result,
   * because this process may be killed right after it. Never rejects.
   */
  add(old: Named, next?: Named, ack: CommitOptions['ack'] = this.#ack): Promise<unknown> | undefined {
    if (old.id === undefined) return undefined
    const kind = kindOf(old.principal, next?.principal)
    const notice = [kind, digestOf(old.id), next?.id && digestOf(next.id)].join(' ')
    this.#apply(notice)
    if (this.#topic.members.length === 0) return undefined
    if (ack === 'none') return void unlessStopped(() => this.#topic.send(encodeText(notice)))
    const options = { ack: 'received', timeoutMs: kind === 'user' ? LOGIN_WAIT_MS : OTHER_WAIT_MS } as const
    // The channel throws if it has stopped.
    return new Promise(resolve => this.#topic.send(encodeText(notice), options, resolve)).catch(() => {})
  }

  /** Call it if the session with this id shows a new user. The notice of that login may be late or lost. */
  noteUser(id: string): void {
    this.#note(digestOf(id), { kind: 'user', atMs: this.now() })
  }

  /** Whether the session with this id has gone to a new user since then. Not if its former user goes on under another id. */
  hasNewUser(id: string | undefined, sinceMs: number, hadUser: boolean): boolean {
    const isLast = ({ next = '' }: Change): boolean =>
      !this.#changes.get(next)?.some(({ kind }) => kind === 'user' || kind === 'kept')
    return this.#after(id, sinceMs, 'user').length > 0 && !(hadUser && this.#after(id, sinceMs, 'kept').some(isLast))
  }

  /**
   * Whether a response without a user would log this client out against its will, if it changed the cookie. `isMeant`: the application
   * has ended the session. That must also hold if the user only has a new id by now.
   */
  wouldLogOut(id: string | undefined, sinceMs: number, isMeant: boolean): boolean {
    return this.#after(id, sinceMs, 'user').length > 0 || (!isMeant && this.#after(id, sinceMs, 'kept').length > 0)
  }

  /**
   * Whether a response has deleted the cookie of a user since then. A login after that cannot be traced to this id. `hadUser`: the caller
   * knows of that user. The response may have found no session.
   */
  mayHaveLoggedIn(id: string | undefined, sinceMs: number, hadUser: boolean): boolean {
    if (this.#after(id, sinceMs, 'deleted logout').length > 0) return true
    return hadUser && this.#after(id, sinceMs, 'deleted visitor').length > 0
  }

  /** The changes of one kind since then, of this id and of those that have followed it. For `kept`: while its user stayed the same. */
  #after(id: string | undefined, sinceMs: number, kind: Change['kind']): Change[] {
    const found: Change[] = []
    if (id === undefined || this.#lastMs <= sinceMs) return found
    const digests = new Set([digestOf(id)])
    for (const digest of digests) {
      for (const change of this.#changes.get(digest) ?? []) {
        if (change.kind === kind && change.atMs > sinceMs) found.push(change)
        const isFollowed = (kind !== 'kept' || change.kind === kind) && digests.size < IDS_MAX
        if (isFollowed && change.next !== undefined) digests.add(change.next)
      }
    }
    return found
  }

  #apply(notice: string): 'applied' | 'rejected' {
    const [, text, old, next] = NOTICE.exec(notice) ?? []
    if (old === undefined) return 'rejected'
    const [kind, atMs] = [text as Kind, this.now()]
    this.#note(old, { kind: next === undefined ? `deleted ${kind}` : kind, atMs, next })
    if (next !== undefined && (kind === 'kept' || kind === 'visitor')) this.#warnIfTooOften(old, next, atMs)
    return 'applied'
  }

  #note(old: string, change: Change): void {
    const known = this.#changes.get(old) ?? []
    const dropped = known.filter(({ kind }) => kind === change.kind).at(-ALIKE_MAX)
    this.#changes.add(old, [...known.filter(one => one !== dropped), change])
    this.#lastMs = change.atMs
  }

  #warnIfTooOften(old: string, next: string, atMs: number): void {
    const before = this.#series.get(old)
    const length = before !== undefined && atMs - before.atMs < PERIOD_MS ? before.length + 1 : 1
    this.#series.add(next, { atMs, length })
    if (length === CHANGES_MAX) warn('TRIBELINE_ID_CHANGES', TOO_OFTEN)
  }
}

function kindOf(before: string | undefined, after: string | undefined): Kind {
  if (after === undefined) return before === undefined ? 'visitor' : 'logout'
  return after === before ? 'kept' : 'user'
}
