import type { Clock } from '../../base/runtime/runtime.js'
import { endOfTurn } from '../../base/runtime/time-limit.js'
import type { NamedKeys } from '../../state/named-keys.js'
import type { EventLog } from '../event-log.js'
import { countOf } from '../figures.js'
import type { RunningTasks } from '../running-tasks.js'
import { ITEM_BYTES, KeyPage } from './key-page.js'
import {
  type AmbiguousName,
  type ChangeAnswer,
  KEYS_MAX,
  type KeyQuestions,
  type KeysName,
  unitOf,
} from './key-requests.js'
import { bytesOf, sentValueOf, VALUE_BYTES_MAX } from './sent-value.js'

/** How long a search may block the event loop in one turn, and how long one page may take. */
const TURN_MS = 1
const PAGE_MS = 500
/** Rows between two readings of the clock, unless their keys are long. */
const STEP_ROWS = 64
/** How many matching keys are deleted in one turn. */
const BATCH_KEYS = 200
/** How long a change waits for the other members after its last write. */
const CONFIRM_MS = 3_000

type Remove = NonNullable<NamedKeys['remove']>
type Ask<Name extends keyof KeyQuestions> = KeyQuestions[Name]['ask']
type Answer<Name extends keyof KeyQuestions> = Promise<KeyQuestions[Name]['answer']>

interface KeyResponderDeps {
  readonly clock: Clock
  /** Undefined if the application has not opened this name here. */
  keysOf(name: KeysName): NamedKeys | undefined
  /** Keys and values can be secrets, so it gets neither. */
  readonly log: Pick<EventLog, 'noteAction' | 'noteDeletes'>
  readonly tasks: RunningTasks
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
    const { next, skipped } = await this.#scan(named, match, from, stored => {
      page.add(named, stored)
      return !page.isFull
    })
    return { keys: page.keys(), ...(next !== undefined && { next }), ...(skipped > 0 && { skipped }) }
  }

  /**
   * Visits the keys that match, from the row `from` on, until `visit` returns false or the time for a page is over. Returns the next
   * row, unless it has reached the end. Rows keep their numbers, so a key that exists during the whole search is in at least one page.
   */
  async #scan(
    { entries: { table }, names, keyAt }: NamedKeys,
    match: string,
    from: number,
    visit: (stored: string) => boolean,
  ): Promise<{ readonly next: number | undefined; readonly skipped: number }> {
    const { clock } = this.#deps
    const [matches, isAmbiguous] = [names.matcherOf(match), names.ambiguityOf(match)]
    let skipped = 0
    const startMs = clock.monotonic()
    let [row, turnMs, hasRoom] = [from, startMs, true]
    for (; row < table.rows.top && hasRoom && turnMs - startMs < PAGE_MS; row++) {
      const stored = table.isLive(row) ? keyAt(row) : undefined
      if (stored !== undefined && matches(stored)) hasRoom = visit(stored)
      else if (stored !== undefined && isAmbiguous(stored)) skipped++
      const isStepOver = row % STEP_ROWS === 0 || (stored?.length ?? 0) > 1_000
      if (!isStepOver || clock.monotonic() - turnMs < TURN_MS) continue
      await endOfTurn(clock)
      turnMs = clock.monotonic()
    }
    return { next: row < table.rows.top ? row : undefined, skipped }
  }

  async read({ key, ...name }: Ask<'readKey'>): Answer<'readKey'> {
    const named = await this.#open(name)
    const stored = named.find(key)
    const all = stored.flatMap(one => named.read(one))
    const items: KeyQuestions['readKey']['answer']['items'][number][] = []
    let room = VALUE_BYTES_MAX + ITEM_BYTES
    for (const item of all.slice(0, KEYS_MAX)) {
      const { value: given, ...facts } = item
      const value = 'value' in item ? sentValueOf(given) : undefined
      room -= ITEM_BYTES + (value ? bytesOf(value) : 0)
      if (room < 0) break
      items.push({ ...facts, ...(value && { value }) })
    }
    return { items, more: items.length < all.length, ...ambiguousOf(named, [{ key, stored }]) }
  }

  async delete({ keys, ...name }: Ask<'deleteKeys'>): Answer<'deleteKeys'> {
    const named = await this.#open(name)
    const remove = removerOf(named)
    const found = Array.from(new Set(keys), key => ({ key, stored: named.find(key) }))
    const absent = found.flatMap(({ key, stored }) => (stored.length === 0 ? key : []))
    const certain = new Set(found.flatMap(({ stored }) => (stored.length === 1 ? stored : [])))
    this.#deps.log.noteDeletes(certain.size, titleOf(name))
    await Promise.all(Array.from(certain, remove))
    return { ...(await confirmed(named, certain.size)), absent, ...ambiguousOf(named, found) }
  }

  async clear({ match, task, ...name }: Ask<'clearKeys'>): Answer<'clearKeys'> {
    const { log, tasks } = this.#deps
    const named = await this.#open(name)
    const { entries } = named
    const remove = removerOf(named)
    if (match !== undefined) {
      const progress = { done: 0, share: 0 }
      const skipped = await tasks.run(
        task,
        () => progress,
        () => this.#deleteMatching(named, match, remove, progress),
      )
      log.noteDeletes(progress.done, titleOf(name))
      return { ...(await confirmed(named, progress.done)), ...(skipped > 0 && { skipped }) }
    }
    // Another command may have hidden them.
    const count = entries.size + entries.table.hidden
    const progress = (done = Math.max(0, count - entries.table.hidden)) => ({ done, share: done / Math.max(1, count) })
    log.noteAction(`Cleared ${titleOf(name)}: ${countOf(count, unitOf(name.kind))} deleted`)
    entries.clear()
    return await tasks.run(task, progress, () => confirmed(named, count))
  }

  /** After a stall, the request may be old, and would remove what was written since. The other member's removals do the job then. */
  hide(name: Ask<'hideKeys'>): boolean {
    const named = this.#deps.keysOf(name)
    if (named?.remove === undefined || !named.entries.fresh) return false
    named.entries.followClear()
    return true
  }

  /** Each batch waits for its acknowledgements, so that the other members keep up. Returns the number of skipped keys. */
  async #deleteMatching(
    named: NamedKeys,
    match: string,
    remove: Remove,
    progress: { done: number; share: number },
  ): Promise<number> {
    let skipped = 0
    for (let from: number | undefined = 0; from !== undefined;) {
      const batch = new Set<string>()
      const page = await this.#scan(named, match, from, stored => {
        // A counter that has been reset keeps its rows for a while.
        if (named.describe(stored).length > 0) batch.add(stored)
        return batch.size < BATCH_KEYS
      })
      from = page.next
      skipped += page.skipped
      progress.done += batch.size
      progress.share = from === undefined ? 1 : from / named.entries.table.rows.top
      await Promise.all(Array.from(batch, remove))
      await endOfTurn(this.#deps.clock)
    }
    return skipped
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

function removerOf({ remove }: NamedKeys): Remove {
  if (remove === undefined) throw new Error('Presence is read-only')
  return remove
}

function titleOf({ kind, name }: KeysName): string {
  return `the ${kind} ${name}`
}

function ambiguousOf(
  { names }: NamedKeys,
  found: readonly { key: string; stored: string[] }[],
): { ambiguous?: AmbiguousName[] } {
  const ambiguous = found
    .filter(({ stored }) => stored.length > 1)
    .map(({ key, stored }) => ({ key, exact: stored.map(one => names.exactNameOf(one)) }))
  return ambiguous.length === 0 ? {} : { ambiguous }
}

async function confirmed({ entries }: NamedKeys, count: number): Promise<ChangeAnswer> {
  const { confirmedBy, behind } = await entries.shared.handOver.confirm(CONFIRM_MS)
  const { stored } = entries.shared
  return { count, confirmedBy, behind, isStored: stored === undefined || (entries.isPersisted && !stored.hasUnstored) }
}
