import { Buffer } from 'node:buffer'
import { globOf } from '../../base/glob.js'
import type { Clock } from '../../base/runtime/runtime.js'
import { endOfTurn } from '../../base/runtime/time-limit.js'
import type { NamedKeys } from '../../state/named-keys.js'
import { countOf } from '../figures.js'
import {
  bySize,
  type ChangeAnswer,
  KEY_LENGTH_MAX,
  KEYS_MAX,
  type KeyQuestions,
  type KeysName,
  type ListedKey,
  sizeOf,
  unitOf,
} from './key-requests.js'
import { sentValueOf, VALUE_BYTES_MAX } from './sent-value.js'

/** How long a search may block the event loop in one turn, and how long one page may take. */
const TURN_MS = 1
const PAGE_MS = 500
/** Rows between two readings of the clock, unless their keys are long. */
const STEP_ROWS = 64
/** A page ends after the key with which it exceeds this. */
const PAGE_BYTES = 500_000
/** How many matching keys are deleted in one turn. */
const BATCH_KEYS = 200
/** About what a listed item takes besides its key or value. */
const ITEM_BYTES = 100
/** How long a change waits for the other members after its last write. */
const CONFIRM_MS = 3_000

type Ask<Name extends keyof KeyQuestions> = KeyQuestions[Name]['ask']
type Answer<Name extends keyof KeyQuestions> = Promise<KeyQuestions[Name]['answer']>

interface KeyResponderDeps {
  readonly clock: Clock
  /** Undefined if the application has not opened this name here. */
  keysOf(name: KeysName): NamedKeys | undefined
  /** Keys and values can be secrets, so it gets neither. */
  readonly log: { noteAction(text: string): void }
}

/** Lists, reads and deletes keys in this member's copy of a map, of counters or of presence. */
export class KeyResponder {
  readonly #deps: KeyResponderDeps

  constructor(deps: KeyResponderDeps) {
    this.#deps = deps
  }

  async find({
    match = '*',
    largest = false,
    limit = KEYS_MAX,
    from = 0,
    ...name
  }: Ask<'findKeys'>): Answer<'findKeys'> {
    const named = await this.#open(name)
    const page = new KeyPage(limit, largest)
    const next = await this.#scan(named, match, from, (key, stored) => {
      page.add(key, () => named.describe(stored))
      return !page.isFull
    })
    return { keys: page.keys(), ...(next !== undefined && { next }) }
  }

  /**
   * Visits the keys that match, from the row `from` on, until `visit` returns false or the time for a page is over. Returns the next
   * row, unless it has reached the end. Rows keep their numbers, so a key that exists during the whole search is in at least one page.
   */
  async #scan(
    { entries: { table }, names, keyAt }: NamedKeys,
    match: string,
    from: number,
    visit: (key: string, stored: string) => boolean,
  ): Promise<number | undefined> {
    const { clock } = this.#deps
    const matches = match === '*' ? () => true : globOf(match)
    // A pattern that begins with a prefix must not find the keys of other prefixes.
    const skipsBareNames = match === '*' || names.prefixIn(match) !== undefined
    const startMs = clock.monotonic()
    let [row, turnMs, hasRoom] = [from, startMs, true]
    for (; row < table.rows.top && hasRoom && turnMs - startMs < PAGE_MS; row++) {
      const stored = table.isLive(row) ? keyAt(row) : undefined
      if (stored !== undefined) {
        const key = names.nameOf(stored)
        const bare = skipsBareNames ? undefined : names.bareNameOf(stored)
        if (matches(key) || (bare !== undefined && matches(bare))) hasRoom = visit(key, stored)
      }
      const isStepOver = row % STEP_ROWS === 0 || (stored?.length ?? 0) > 1_000
      if (!isStepOver || clock.monotonic() - turnMs < TURN_MS) continue
      await endOfTurn(clock)
      turnMs = clock.monotonic()
    }
    return row < table.rows.top ? row : undefined
  }

  async read({ key, ...name }: Ask<'readKey'>): Answer<'readKey'> {
    const { find, read } = await this.#open(name)
    const all = find(key).flatMap(stored => read(stored))
    const items: KeyQuestions['readKey']['answer']['items'][number][] = []
    let room = VALUE_BYTES_MAX + ITEM_BYTES
    for (const item of all.slice(0, KEYS_MAX)) {
      const { value: given, ...facts } = item
      const value = 'value' in item ? sentValueOf(given) : undefined
      room -= ITEM_BYTES + Buffer.byteLength(value?.json ?? '')
      if (room < 0) break
      items.push({ ...facts, ...(value && { value }) })
    }
    return { items, more: items.length < all.length }
  }

  async delete({ keys, ...name }: Ask<'deleteKeys'>): Answer<'deleteKeys'> {
    const named = await this.#open(name)
    const { remove } = changesOf(named)
    const found = Array.from(new Set(keys), key => ({ key, stored: named.find(key) }))
    const absent = found.flatMap(({ key, stored }) => (stored.length === 0 ? key : []))
    const count = found.length - absent.length
    if (count > 0) this.#deps.log.noteAction(`Deleted ${countOf(count, 'key')} of the ${name.kind} ${name.name}`)
    await Promise.all(found.flatMap(({ stored }) => stored.map(remove)))
    return { ...(await confirmed(named, count)), absent }
  }

  async clear({ match, ...name }: Ask<'clearKeys'>): Answer<'clearKeys'> {
    if (match !== undefined) return await this.#deleteMatching(name, match)
    const named = await this.#open(name)
    const { clear } = changesOf(named)
    const count = named.entries.size
    this.#deps.log.noteAction(`Cleared the ${name.kind} ${name.name}: ${countOf(count, unitOf(name.kind))} deleted`)
    await clear()
    return await confirmed(named, count)
  }

  /** Each batch waits for its acknowledgements, so that the other members keep up. */
  async #deleteMatching(name: KeysName, match: string): Answer<'clearKeys'> {
    const { clock, log } = this.#deps
    const named = await this.#open(name)
    const { remove } = changesOf(named)
    let count = 0
    for (let from: number | undefined = 0; from !== undefined; ) {
      const batch = new Set<string>()
      from = await this.#scan(named, match, from, (_, stored) => {
        // A counter that has been reset keeps its rows for a while.
        if (named.describe(stored).length > 0) batch.add(stored)
        return batch.size < BATCH_KEYS
      })
      count += batch.size
      await Promise.all(Array.from(batch, remove))
      await endOfTurn(clock)
    }
    if (count > 0) log.noteAction(`Deleted ${countOf(count, 'key')} of the ${name.kind} ${name.name}`)
    return await confirmed(named, count)
  }

  /** A copy that lacks writes would report existing keys as absent. */
  async #open(name: KeysName): Promise<NamedKeys> {
    const named = this.#deps.keysOf(name)
    if (named === undefined) throw new Error(`It has closed ${name.name}`)
    const isCurrent = named.entries.isReady && (await named.entries.afterWait(isFresh => isFresh))
    if (!isCurrent) throw new Error(`Its copy of ${name.name} is not up to date yet. Try again`)
    return named
  }
}

/** Collects the keys of one response: the first ones, or the largest. */
class KeyPage {
  readonly #limit: number
  readonly #isByRank: boolean
  /** Counters and presence have several rows for a key. */
  #seen = new Set<string>()
  #keys: ListedKey[] = []
  #bytes = 0
  #leastSize = -Infinity

  constructor(limit: number, isByRank: boolean) {
    this.#limit = limit
    this.#isByRank = isByRank
  }

  get isFull(): boolean {
    return this.#bytes >= PAGE_BYTES || (!this.#isByRank && this.#keys.length >= this.#limit)
  }

  add(name: string, describe: () => Omit<ListedKey, 'key'>[]): void {
    const key = name.length > KEY_LENGTH_MAX ? `${name.slice(0, KEY_LENGTH_MAX)}…` : name
    if (this.#seen.has(key)) return
    for (const facts of describe()) if (sizeOf(facts) > this.#leastSize) this.#keep({ key, ...facts })
    if (!this.#isByRank || this.#keys.length < 2 * this.#limit) return
    const best = this.keys()
    this.#leastSize = sizeOf(best.at(-1) ?? {})
    this.#seen = new Set()
    this.#keys = []
    this.#bytes = 0
    for (const item of best) this.#keep(item)
  }

  keys(): ListedKey[] {
    return this.#isByRank ? this.#keys.toSorted(bySize).slice(0, this.#limit) : this.#keys
  }

  #keep(item: ListedKey): void {
    this.#seen.add(item.key)
    this.#keys.push(item)
    this.#bytes += ITEM_BYTES + Buffer.byteLength(item.key)
  }
}

function changesOf({ changes }: NamedKeys): NonNullable<NamedKeys['changes']> {
  if (changes === undefined) throw new Error('Presence is read-only')
  return changes
}

async function confirmed({ entries }: NamedKeys, count: number): Promise<ChangeAnswer> {
  const { confirmedBy, behind } = await entries.shared.handOver.confirm(CONFIRM_MS)
  const { stored } = entries.shared
  return { count, confirmedBy, behind, isStored: stored === undefined || (entries.isPersisted && !stored.hasUnstored) }
}
