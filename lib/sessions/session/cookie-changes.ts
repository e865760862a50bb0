import type { Clock } from '../../base/runtime/runtime.js'
import type { Channel } from '../../channel/channel.js'
import type { Topic } from '../../channel/topic.js'
import { unlessStopped } from '../../channel/unless-stopped.js'
import { decodeText, encodeText } from '../../channel/wire/text.js'
import { digestOf, RecentTexts } from './former-ids.js'

/** The new cookie names a session with a principal, or one without. Or the response has deleted the cookie. */
type Kind = 'user' | 'visitor' | 'deleted'

const TOPIC = '~cookie-changes'
/** The kind, and the digests of the old and the new id. Either can be missing. */
const NOTICE = /^(user|visitor|deleted) ([\w-]{12})? ([\w-]{12})?$/
/** For how many of a client's last ids a change counts. */
const IDS_MAX = 4

/** Which clients have got another session cookie in the last minutes, from any member. A slower response must not undo that. */
export class CookieChanges {
  /** How many changes this member has heard of. */
  count = 0
  /** Whether a session had a principal. Otherwise the application may log users in without naming them. */
  hasUsers = false
  readonly #topic: Topic
  /** For a kind and the digest of an old id: {@link count} after the last such change. */
  readonly #counts: RecentTexts<number>
  /** For the digest of an id: those of the ids before it. */
  readonly #before: RecentTexts<readonly string[]>

  constructor(clock: Clock, channel: Channel) {
    this.#counts = new RecentTexts(() => clock.monotonic())
    this.#before = new RecentTexts(() => clock.monotonic())
    this.#topic = channel.topic(TOPIC, { receive: payload => this.#apply(decodeText(payload)) }, false)
  }

  add(kind: Kind, oldId: string | undefined, newId?: string): void {
    const notice = [kind, oldId && digestOf(oldId), newId && digestOf(newId)].join(' ')
    this.#apply(notice)
    unlessStopped(() => this.#topic.send(encodeText(notice)))
  }

  /** Whether the client that had this id has had such a change since {@link count} had this value. */
  since(count: number, kind: Kind, id: string | undefined): boolean {
    return this.count > count && id !== undefined && (this.#counts.get(kind + digestOf(id)) ?? 0) > count
  }

  #apply(notice: string): 'applied' | 'rejected' {
    const [, kind, old, next] = NOTICE.exec(notice) ?? []
    if (kind === undefined) return 'rejected'
    this.count++
    this.hasUsers ||= kind === 'user'
    if (old === undefined) return 'applied'
    const digests = [...(this.#before.get(old) ?? []), old].slice(-IDS_MAX)
    for (const digest of digests) this.#counts.add(kind + digest, this.count)
    if (next !== undefined) this.#before.add(next, digests)
    return 'applied'
  }
}
