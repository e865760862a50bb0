import { SessionUnavailableError } from '../../base/errors.js'
import type { MemberId } from '../../channel/membership/member.js'
import type { LocalCopy } from '../copy/local-copy.js'
import type { Peer, Peers } from '../copy/peers.js'
import type { Touches } from '../invalidation/touches.js'
import type { TouchEntry } from '../messages/messages.js'
import type { Delta } from '../model/delta.js'
import type { RecordKey } from '../model/record-key.js'
import { maxInactiveMs } from '../model/record-store.js'
import { type AccessStamp, compareAccess, NEVER } from '../model/stamp.js'

/** A member may have missed messages for this long before it counts as absent. */
const UNNOTICED_MS = 30_000
/** Losses within this time share one search, because overload causes many of them. */
const LOSSES_MS = 5_000
/** Records that are examined for one member in one tick. */
const RECORDS_MAX = 5_000

interface Search {
  /** By the idle clock. */
  readonly sinceMs: number
  row: number
  hasFound: boolean
  /** Whether it waits for the next turn, to read more passivated records. */
  isPaused?: boolean
}

/**
 * Tells a member that returns which records were accessed without it. Touches have no numbers, so repair does not bring them, and that
 * member would take a session that is in use for expired.
 */
export class MissedAccesses {
  readonly #copy: LocalCopy
  readonly #peers: Peers
  readonly #touches: Touches
  readonly #startedAtMs: number
  readonly #searches = new Map<MemberId, Search>()
  readonly #lostAtMs = new Map<MemberId, number>()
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
    const sinceMs = this.#copy.idleClock.now() - (this.#copy.now() - awaySinceMs) - UNNOTICED_MS
    const search = { sinceMs: Math.min(sinceMs, this.#searches.get(id)?.sinceMs ?? sinceMs), row: 0, hasFound: false }
    this.#searches.set(id, search)
    this.#continue(id, search)
  }

  /** Call it when an unknown process has a copy already. That is from a disk, or the process was forgotten. */
  met({ id, name, folder }: Peer): void {
    let awaySinceMs = -Infinity
    for (const other of this.#peers.all()) {
      const hasSameDisk = other.id !== id && (other.name === name || (folder && other.folder?.id === folder.id))
      if (hasSameDisk) awaySinceMs = Math.max(awaySinceMs, other.present ? this.#copy.now() : other.awaySinceMs)
    }
    this.returned({ id, awaySinceMs: awaySinceMs === -Infinity ? this.#startedAtMs : awaySinceMs })
  }

  /** Call it after old deltas were sent. Their receiver may not have had these records when it was told of the accesses. */
  pulled(id: MemberId, deltas: readonly Delta[]): void {
    const stamps = new Map(deltas.map(({ key, stamp }) => [key, stamp]))
    this.#touches.send(
      [id],
      [...stamps].flatMap(([key, stamp]) => this.#entryOf(key, stamp)),
    )
  }

  /** Call it if messages to a present member were lost. */
  lost(id: MemberId): void {
    if (!this.#lostAtMs.has(id)) this.#lostAtMs.set(id, this.#copy.now())
  }

  tick(): void {
    for (const [id, awaySinceMs] of this.#lostAtMs) {
      if (this.#copy.now() - awaySinceMs < LOSSES_MS) continue
      this.#lostAtMs.delete(id)
      if (this.#peers.get(id)?.present === true) this.returned({ id, awaySinceMs })
    }
    for (const [id, search] of this.#searches) this.#continue(id, search)
    for (const id of this.#responses.keys()) this.#release(id)
  }

  #isPending(id: MemberId): boolean {
    const peer = this.#peers.get(id)
    // Its folder shows which process it succeeds. `SharedFolder` asks for that.
    const lacksDigest = this.#copy.folder !== undefined && peer?.present === true && peer.folder === undefined
    const search = this.#searches.get(id)
    return lacksDigest || search?.hasFound === true || search?.isPaused === true
  }

  #release(id: MemberId): void {
    if (this.#isPending(id)) return
    this.#responses.get(id)?.()
    this.#responses.delete(id)
  }

  #continue(id: MemberId, search: Search): void {
    if (search.isPaused === true) return
    const { records } = this.#copy
    const keys: RecordKey[] = []
    for (; search.row < records.index.end && keys.length < RECORDS_MAX; search.row++) {
      if ((records.usedAtMs(search.row, false) ?? -Infinity) <= search.sinceMs) continue
      const key = records.index.key(search.row)!
      if (records.isPassivated(key) && this.#pauseIfNeeded(id, search)) break
      keys.push(key)
    }
    const entries = keys.flatMap(key => this.#entryOf(key))
    search.hasFound ||= entries.length > 0
    if (search.row >= records.index.end) this.#searches.delete(id)
    this.#touches.send([id], entries)
    this.#release(id)
  }

  /** Call it before a disk read. A paused search does not wait for a tick, because the member's stall fence waits for it. */
  #pauseIfNeeded(id: MemberId, search: Search): boolean {
    const { env, limits } = this.#copy
    if (env.soon === undefined || limits.takeRead(env.soon)) return false
    search.isPaused = true
    env.soon(() => {
      search.isPaused = false
      if (this.#searches.get(id) === search && limits.copies.has(this.#copy)) this.#continue(id, search)
    })
    return true
  }

  /** The last access of a record that can expire, if it is later than one that the member knows. */
  #entryOf(key: RecordKey, known: AccessStamp = NEVER): TouchEntry[] {
    const view = this.#copy.recordView(key)
    try {
      if (view === undefined || maxInactiveMs(view) === undefined) return []
      return [this.#touches.entry(key, view)].filter(({ access }) => compareAccess(access, known) > 0)
    } catch (error) {
      // The record is passivated, and the disk cannot be read.
      if (error instanceof SessionUnavailableError) return []
      throw error
    }
  }
}
