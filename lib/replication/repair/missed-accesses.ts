import type { MemberId } from '../../channel/membership/member.js'
import type { LocalCopy } from '../copy/local-copy.js'
import type { Peer, Peers } from '../copy/peers.js'
import type { Touches } from '../invalidation/touches.js'
import type { TouchEntry } from '../messages/messages.js'
import type { Delta } from '../model/delta.js'
import type { RecordKey } from '../model/record-key.js'
import { maxInactiveMs } from '../model/record-store.js'

/** A member may have missed messages for this long before it counts as absent. */
const UNNOTICED_MS = 30_000
/** Records that are examined for one member in one tick. */
const RECORDS_MAX = 5_000

interface Search {
  readonly awayMs: number
  row: number
  hasFound: boolean
}

/**
 * Tells a member that returns which records were accessed without it. Touches have no numbers, so repair does not bring them, and that
 * member would take a session that is in use for expired. After an absence that is short for a record, its next touch comes in time.
 */
export class MissedAccesses {
  readonly #copy: LocalCopy
  readonly #peers: Peers
  readonly #touches: Touches
  readonly #startedAtMs: number
  readonly #searches = new Map<MemberId, Search>()
  readonly #responses = new Map<MemberId, () => void>()

  constructor(copy: LocalCopy, peers: Peers, touches: Touches) {
    this.#copy = copy
    this.#peers = peers
    this.#touches = touches
    this.#startedAtMs = copy.now()
  }

  get isBusy(): boolean {
    return this.#searches.size > 0
  }

  /** Calls `respond` when a member has got its accesses, so that its stall fence does not open before. Only the last call counts. */
  whenTold(id: MemberId, respond: () => void): void {
    if (this.#isPending(id)) this.#responses.set(id, respond)
    else respond()
  }

  /** Call it when a known process is present again. */
  returned({ id, awaySinceMs }: Pick<Peer, 'id' | 'awaySinceMs'>): void {
    if (this.#copy.env.isClient === true) return
    const search = { awayMs: this.#copy.now() - awaySinceMs + UNNOTICED_MS, row: 0, hasFound: false }
    this.#searches.set(id, search)
    this.#continue(id, search)
  }

  /** Call it when an unknown process has a copy already. That is from a disk, or the process was forgotten. */
  met({ id, name, folder }: Peer): void {
    let awaySinceMs = this.#startedAtMs
    for (const other of this.#peers.all()) {
      const hasSameDisk = other.id !== id && (other.name === name || (folder && other.folder?.id === folder.id))
      if (hasSameDisk) awaySinceMs = Math.max(awaySinceMs, other.present ? this.#copy.now() : other.awaySinceMs)
    }
    this.returned({ id, awaySinceMs })
  }

  /** Call it after old deltas were sent. Their receiver may not have had these records when it was told of the accesses. */
  pulled(id: MemberId, deltas: readonly Delta[]): void {
    const nowMs = this.#copy.env.clusterTime()
    const agesMs = new Map(deltas.map(({ key, stamp }) => [key, nowMs - stamp.wallMs]))
    this.#touches.send(
      [id],
      [...agesMs].flatMap(([key, ageMs]) => this.#entryOf(key, ageMs)),
    )
  }

  tick(): void {
    for (const [id, search] of this.#searches) this.#continue(id, search)
    for (const id of this.#responses.keys()) this.#release(id)
  }

  #isPending(id: MemberId): boolean {
    const peer = this.#peers.get(id)
    // Its folder shows which process it succeeds. `SharedFolder` asks for that.
    const lacksDigest = this.#copy.folder !== undefined && peer?.present === true && peer.folder === undefined
    return lacksDigest || this.#searches.get(id)?.hasFound === true
  }

  #release(id: MemberId): void {
    if (this.#isPending(id)) return
    this.#responses.get(id)?.()
    this.#responses.delete(id)
  }

  #continue(id: MemberId, search: Search): void {
    const { records, idleClock } = this.#copy
    const sinceMs = idleClock.now() - search.awayMs
    const keys: RecordKey[] = []
    for (; search.row < records.rows && keys.length < RECORDS_MAX; search.row++)
      if ((records.usedAtMs(search.row, true) ?? -Infinity) > sinceMs) keys.push(records.keyAt(search.row)!)
    const entries = keys.flatMap(key => this.#entryOf(key, search.awayMs))
    search.hasFound ||= entries.length > 0
    if (search.row >= records.rows) this.#searches.delete(id)
    this.#touches.send([id], entries)
    this.#release(id)
  }

  #entryOf(key: RecordKey, awayMs: number): TouchEntry[] {
    const { records } = this.#copy
    const view = records.isPassivated(key) ? undefined : this.#copy.recordView(key)
    const idleLimitMs = (view && maxInactiveMs(view)) ?? Infinity
    return awayMs < idleLimitMs / 2 ? [] : [this.#touches.entry(key, view!)]
  }
}
