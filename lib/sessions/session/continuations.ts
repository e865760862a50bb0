import type { Clock } from '../../base/runtime/runtime.js'
import type { Channel } from '../../channel/channel.js'
import type { Topic } from '../../channel/topic.js'
import { unlessStopped } from '../../channel/unless-stopped.js'
import { decodeText, encodeText } from '../../channel/wire/text.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import { digestOf, RecentTexts } from './former-ids.js'

/** How many of its last ids can end a lineage. */
const IDS_MAX = 4

const TOPIC = '~ended-continuations'
/** A notice has the digest of an id or principal, or nothing. Up to two lineages follow, which go on. */
const NOTICE = /^([\w-]{12})?( [\w.-]{1,24}){0,2}$/

/** What a session had before it got another id. */
export interface Before {
  readonly id: string
  readonly principal?: string | undefined
  /** Its record, if that goes on. */
  readonly key?: RecordKey | undefined
}

interface ContinuationsDeps {
  readonly clock: Clock
  readonly channel: Channel
  /** Ends a lineage on all members, and the record if there is one. */
  end(lineage: string, key: RecordKey | undefined): void
}

/**
 * The lineages whose session has got another id in the last minutes. A logout with the old id does not find that session, and
 * `endAll` does not while it is not stored. So they tell all members what they looked for, and those that know more end it.
 */
export class Continuations {
  readonly #deps: ContinuationsDeps
  readonly #topic: Topic
  /** By lineage. The ids and the principal are digests. */
  readonly #recent: RecentTexts<Omit<Before, 'id'> & { readonly ids: readonly string[] }>

  constructor(deps: ContinuationsDeps) {
    this.#deps = deps
    this.#recent = new RecentTexts(() => deps.clock.monotonic())
    this.#topic = deps.channel.topic(TOPIC, { receive: payload => this.#apply(decodeText(payload)) }, false)
  }

  add(lineage: string, { id, principal, key }: Before): void {
    const ids = [...(this.#recent.get(lineage)?.ids ?? []), digestOf(id)].slice(-IDS_MAX)
    this.#recent.add(lineage, { ids, principal: principal && digestOfPrincipal(principal), key })
  }

  /** Ends the session that continues the one with this id. */
  endAfterId(id: string): void {
    this.#tell(digestOf(id), [])
  }

  /** Ends the sessions that continue those of a principal, except in the `spared` lineages. */
  endAfterPrincipal(principal: string, spared: readonly string[]): void {
    this.#tell(digestOfPrincipal(principal), spared)
  }

  /** Call it if a session of the lineage has got a principal. A new login continues nothing. */
  loggedIn(lineage: string, principal: string): void {
    const before = this.#recent.get(lineage)
    if (before !== undefined && before.principal !== digestOfPrincipal(principal)) this.forget(lineage)
  }

  forget(lineage: string): void {
    this.#tell('', [lineage])
  }

  #tell(digest: string, spared: readonly string[]): void {
    const notice = [digest, ...spared].join(' ')
    this.#apply(notice)
    unlessStopped(() => this.#topic.send(encodeText(notice)))
  }

  #apply(notice: string): 'applied' | 'rejected' {
    if (!NOTICE.test(notice)) return 'rejected'
    const [digest = '', ...spared] = notice.split(' ')
    for (const lineage of spared) this.#recent.delete(lineage)
    if (digest === '') return 'applied'
    const ended = this.#recent.take(({ ids, principal }) => ids.includes(digest) || principal === digest)
    for (const [lineage, { key }] of ended) this.#deps.end(lineage, key)
    return 'applied'
  }
}

function digestOfPrincipal(principal: string): string {
  return digestOf(`\u0000${principal}`)
}
