import type { Buffer } from 'node:buffer'
import { mapLimited } from '../../base/collections/map-limited.js'
import { decodeText } from '../../channel/wire/text.js'
import type { RecordChange, WriteOptions } from '../../replication/model/record-store.js'
import type {
  Page,
  PageQuery,
  PrincipalCount,
  ScanQuery,
  SessionIndex,
  SessionSummary,
  SparedSession,
} from '../../sessions/contract/session-index.js'
import { NO_RESPONSE, principalsPage } from '../../sessions/contract/session-index.js'
import { whyOf } from '../../sessions/session/session-invalidation.js'
import { SUBJECT } from '../../sessions/users/user-records.js'
import type { GridStore } from './grid-store.js'
import type { GridLayout } from './layout.js'

/** How many keys a server checks in one step. It responds to nobody else meanwhile, for less than a millisecond. */
const STEP_KEYS = '1000'

/** How far a scan is: all primaries at its start, how many pairs of a prefix and a primary are done, and the cursor of the next. */
type ScanPosition = [primaries: readonly string[], at: number, cursor: string]

/** Finds sessions in the grid: by the lists of the principals, or by scanning the keys of every primary. */
export class GridIndex implements SessionIndex {
  readonly #store: GridStore
  readonly #layout: GridLayout
  readonly #copies: number

  /** `copies`: how many servers must have a write by default. */
  constructor(store: GridStore, layout: GridLayout, copies: number) {
    this.#copies = copies
    this.#store = store
    this.#layout = layout
  }

  scan(query: ScanQuery): Promise<Page<string>> {
    return this.#scan(query).catch(() => NO_RESPONSE)
  }

  byPrincipal(names: readonly string[]): Promise<Page<readonly SessionSummary[]>> {
    const isComplete = !this.#store.hasBacklog
    return Promise.all(names.map(name => this.#store.users.sessions(name))).then(
      items => ({ items, isComplete }),
      () => NO_RESPONSE,
    )
  }

  principals({ cursor = '', limit }: PageQuery): Promise<Page<PrincipalCount>> {
    return this.#store.users.principals(cursor, limit).then(
      items => principalsPage(items, limit, true),
      () => NO_RESPONSE,
    )
  }

  revoke(principal: string, except: SparedSession | undefined, send: WriteOptions): void {
    const wanted = typeof send.copies === 'number' ? send.copies : this.#copies
    const settle = (copies: number, isLost = false): void => {
      const outcome = copies >= wanted ? 'met' : copies > 0 || isLost ? 'short' : 'unknown'
      send.settled?.({ outcome, wanted, received: copies, applied: copies, faulty: [] }, isLost)
    }
    this.#end(
      principal,
      'forced',
      ({ id, signOn }) => id !== except?.id && (signOn === undefined || signOn !== except?.signOn),
      { ...send, copies: wanted },
    ).then(
      all => settle(all.reduce((least, copies) => Math.min(least, copies), wanted)),
      () => settle(0, true),
    )
  }

  /** Call it when a record without a session id is removed. If this member has ended a sign-on, its sessions end. */
  signOnEnded(change: RecordChange): void {
    const subject = change.cause === 'local' ? change.before?.get(SUBJECT) : undefined
    if (subject === undefined) return
    const why = whyOf(change) === 'forced' ? 'forced' : 'signOff'
    // If the grid does not respond, the sessions end when a member accesses them.
    this.#end(decodeText(subject), why, ({ signOn }) => signOn === change.key).catch(() => {})
  }

  /** Resolves to how many servers have confirmed the end of each selected session. */
  async #end(
    principal: string,
    why: string,
    selects: (session: Pick<SessionSummary, 'id' | 'signOn'>) => boolean,
    send?: WriteOptions,
  ): Promise<number[]> {
    // The lists do not have the logins that are still on their way from this member.
    const all = [...this.#store.unsentOf(principal), ...(await this.#store.users.sessions(principal))]
    return await mapLimited(new Set(all.filter(selects).map(({ id }) => id)), id => this.#store.end(id, why, send))
  }

  async #scan({ idPrefix, cursor }: ScanQuery): Promise<Page<string>> {
    const { link, hasBacklog } = this.#store
    const [primaries, at, from]: ScanPosition =
      cursor === undefined ? [await link.primaries(), 0, '0'] : JSON.parse(cursor)
    const { all } = this.#layout
    const layout = all[Math.floor(at / primaries.length)] ?? this.#layout
    const pattern = `${escaped(layout.sessions)}*}${escaped(idPrefix)}*`
    const command = ['SCAN', from, 'MATCH', pattern, 'COUNT', STEP_KEYS]
    const [next, found] = (await link.sendTo(primaries[at % primaries.length] ?? '', command)) as [
      Buffer,
      readonly Buffer[],
    ]
    const keys = found.map(String)
    // The key of a session stays for some time after its end.
    const exists = await mapLimited(keys, key => link.send(['HEXISTS', key, '~v']))
    const ids = keys.filter((_, place) => Number(exists[place]) === 1).map(key => this.#layout.idOf(key))
    const position: ScanPosition = [primaries, String(next) === '0' ? at + 1 : at, String(next)]
    const isLast = position[1] >= all.length * primaries.length
    return {
      items: ids.filter(id => id.startsWith(idPrefix)),
      cursor: isLast ? undefined : JSON.stringify(position),
      isComplete: !hasBacklog && (!isLast || (await link.primaries()).join() === primaries.join()),
    }
  }
}

/** A string in which no character stands for others. */
function escaped(string: string): string {
  return string.replace(/[\\*?[\]]/g, '\\$&')
}
