import type { Clock } from '../../base/runtime/runtime.js'
import type { Channel } from '../../channel/channel.js'
import type { Topic } from '../../channel/topic.js'
import { unlessStopped } from '../../channel/unless-stopped.js'
import { decodeText, encodeText } from '../../channel/wire/text.js'
import { digestOf, digestOfPrincipal, RecentTexts } from './former-ids.js'

const TOPIC = '~logins'
/** The digest of a principal, and that of the id with which its client came, if it had one. */
const NOTICE = /^[\w-]{12}( [\w-]{12})?$/

/** The logins of the last minutes, on all members. A slow response asks here whether its cookie would replace that of a login. */
export class RecentLogins {
  /** How many logins this member has heard of. */
  count = 0
  readonly #topic: Topic
  /** For the digest of a principal or an id: {@link count} after its last login. */
  readonly #counts: RecentTexts<number>
  /** For the id of a session that has ended: its principal. */
  readonly #principals: RecentTexts<string>

  constructor(clock: Clock, channel: Channel) {
    this.#counts = new RecentTexts(() => clock.monotonic())
    this.#principals = new RecentTexts(() => clock.monotonic())
    this.#topic = channel.topic(TOPIC, { receive: payload => this.#apply(decodeText(payload)) }, false)
  }

  /** Call it when a client gets a new cookie for a session with a principal. */
  add(principal: string, formerId: string | undefined): void {
    const notice = digestOfPrincipal(principal) + (formerId === undefined ? '' : ` ${digestOf(formerId)}`)
    this.#apply(notice)
    unlessStopped(() => this.#topic.send(encodeText(notice)))
  }

  /** A running request may not have read this session yet. */
  ended(id: string, principal: string): void {
    this.#principals.add(id, principal)
  }

  /**
   * Whether the client with this id has logged in since {@link count} had this value. A logout deletes the cookie, so each login
   * of the same principal counts too.
   */
  since(count: number, id: string, principal: string | undefined = this.#principals.get(id)): boolean {
    const isLater = (digest: string): boolean => (this.#counts.get(digest) ?? 0) > count
    return isLater(digestOf(id)) || (principal !== undefined && isLater(digestOfPrincipal(principal)))
  }

  #apply(notice: string): 'applied' | 'rejected' {
    if (!NOTICE.test(notice)) return 'rejected'
    this.count++
    for (const digest of notice.split(' ')) this.#counts.add(digest, this.count)
    return 'applied'
  }
}
