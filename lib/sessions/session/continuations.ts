import type { Clock } from '../../base/runtime/runtime.js'
import type { Channel } from '../../channel/channel.js'
import type { Topic } from '../../channel/topic.js'
import { unlessStopped } from '../../channel/unless-stopped.js'
import { decodeText, encodeText } from '../../channel/wire/text.js'
import { digestOf, RecentTexts } from './former-ids.js'

/** How many of its last ids can end a lineage. */
const IDS_MAX = 4

const TOPIC = '~ended-continuations'
/** The digest of an id or principal that has ended, or nothing. Up to two lineages follow, which go on. */
const END = /^([\w-]{12})?( [\w.-]{1,24}){0,2}$/
/** How a session has got a new id, its lineage, the digests of its principal and of its former ids, and the new id. */
const NEW_ID = /^(copied|renamed) ([\w.-]{1,24}) ([\w-]{12})? ((?:[\w-]{12},){0,4}) (.{1,512})$/s

/** What a session had before it got another id. */
interface Before {
  readonly id: string
  readonly principal?: string | undefined
}

interface Continuation {
  /** The digests of its last ids before a change. */
  readonly formerIds: readonly string[]
  /** A digest. */
  readonly principal: string | undefined
  /** Its last ids after a change. A member needs them to load a session that it does not have. */
  readonly newIds: readonly string[]
  /** Whether a session has gone on under a new id. Unlike a copy, that session does not end with its lineage. */
  readonly isRenamed: boolean
}

const NONE: Continuation = { formerIds: [], principal: undefined, newIds: [], isRenamed: false }

interface ContinuationsDeps {
  readonly clock: Clock
  readonly channel: Channel
  /** Ends a lineage on all members. */
  end(lineage: string): void
  /** Brings a session to this member. It ends if its lineage has ended, or if `isToEnd`. */
  fetch(id: string, isToEnd: boolean): void
  /** Called if a session of the lineage has got a new id. */
  continued(lineage: string): void
}

/**
 * The lineages whose session has got another id in the last minutes. A logout with the old id does not find that session, and
 * `endAll` does not while it is not stored. So they tell all members what they looked for, and those that know more end it.
 * All members hear of each new id, because the one that has made it may die.
 */
export class Continuations {
  readonly #deps: ContinuationsDeps
  readonly #topic: Topic
  /** By lineage. */
  readonly #recent: RecentTexts<Continuation>

  constructor(deps: ContinuationsDeps) {
    this.#deps = deps
    this.#recent = new RecentTexts(() => deps.clock.monotonic())
    this.#topic = deps.channel.topic(TOPIC, { receive: payload => this.#apply(decodeText(payload)) }, false)
  }

  /** Call it if a session is about to get another id. */
  add(lineage: string, { id, principal }: Before): void {
    const known = this.#recent.get(lineage) ?? NONE
    const formerIds = latest(known.formerIds, [digestOf(id)])
    this.#recent.add(lineage, { ...known, formerIds, principal: principal && digestOfPrincipal(principal) })
  }

  /** Call it when a session of the lineage is stored under a new id. */
  announce(lineage: string, how: 'copied' | 'renamed', id: string): void {
    const { formerIds, principal } = this.#recent.get(lineage) ?? NONE
    this.#tell([how, lineage, principal, formerIds.map(digest => `${digest},`).join(''), id])
  }

  /** Call it if a lineage has ended. Its sessions may be stored on no member, but only in a database. */
  ended(lineage: string): void {
    const known = this.#recent.get(lineage)
    if (known === undefined || known.newIds.length === 0) return
    this.#recent.add(lineage, { ...known, newIds: [] })
    for (const id of known.newIds) this.#deps.fetch(id, false)
  }

  /** Ends the session that continues the one with this id. */
  endAfterId(id: string): void {
    this.#tell([digestOf(id)])
  }

  /** Ends the sessions that continue those of a principal, except in the `spared` lineages. */
  endAfterPrincipal(principal: string, spared: readonly string[]): void {
    this.#tell([digestOfPrincipal(principal), ...spared])
  }

  /** Call it if a session of the lineage has got a principal. A new login continues nothing. */
  loggedIn(lineage: string, principal: string): void {
    const before = this.#recent.get(lineage)
    if (before !== undefined && before.principal !== digestOfPrincipal(principal)) this.forget(lineage)
  }

  forget(lineage: string): void {
    this.#tell(['', lineage])
  }

  #tell(parts: readonly (string | undefined)[]): void {
    const notice = parts.join(' ')
    this.#apply(notice)
    unlessStopped(() => this.#topic.send(encodeText(notice)))
  }

  #apply(notice: string): 'applied' | 'rejected' {
    const [, how, lineage, principal, digests = '', id = ''] = NEW_ID.exec(notice) ?? []
    if (lineage !== undefined) {
      const known = this.#recent.get(lineage) ?? NONE
      const [formerIds, newIds] = [latest(known.formerIds, digests.split(',').slice(0, -1)), latest(known.newIds, [id])]
      this.#recent.add(lineage, { formerIds, principal, newIds, isRenamed: known.isRenamed || how === 'renamed' })
      this.#deps.continued(lineage)
      return 'applied'
    }
    if (!END.test(notice)) return 'rejected'
    const [digest = '', ...spared] = notice.split(' ')
    for (const one of spared) this.#recent.delete(one)
    if (digest !== '') this.#endAfter([digest], IDS_MAX)
    return 'applied'
  }

  /** `steps`: how many new ids to follow. In a database, each new id of a session begins another lineage. */
  #endAfter(digests: readonly string[], steps: number): void {
    const ended = this.#recent.take(({ formerIds, principal }) =>
      digests.some(digest => digest === principal || formerIds.includes(digest)),
    )
    for (const [lineage, { newIds, isRenamed }] of ended) {
      this.#deps.end(lineage)
      for (const id of newIds) this.#deps.fetch(id, isRenamed)
    }
    const renamed = ended.flatMap(([, { newIds, isRenamed }]) => (isRenamed ? newIds : []))
    if (renamed.length > 0 && steps > 1) this.#endAfter(renamed.map(digestOf), steps - 1)
  }
}

function latest(known: readonly string[], added: readonly string[]): string[] {
  return [...new Set([...known, ...added])].slice(-IDS_MAX)
}

function digestOfPrincipal(principal: string): string {
  return digestOf(`\u0000${principal}`)
}
