import { JITTER_MS, SLEEP_MS } from '../../base/runtime/scheduler.js'
import type { MemberId } from '../../channel/membership/member.js'
import type { LocalCopy } from '../copy/local-copy.js'
import type { TouchEntry } from '../messages/messages.js'
import type { RecordKey } from '../model/record-key.js'
import { maxInactiveMs } from '../model/record-store.js'
import type { AccessStamp } from '../model/stamp.js'
import type { RecordOutline } from '../records/record.js'

/** Largest number of entries in one message. */
const BATCH_MAX = 1_000

/** Notes accesses without a write. Other members are informed in batches, and only if the last access they know of is too old. */
export class Touches {
  readonly #copy: LocalCopy
  readonly #use: (key: RecordKey, access: AccessStamp, ageMs: number) => boolean
  #dirty = new Set<RecordKey>()
  #flushedAtMs = 0
  #tickedAtMs = 0

  /** @param use - notes an access by another member; returns false if a later one was known */
  constructor(copy: LocalCopy, use: (key: RecordKey, access: AccessStamp, ageMs: number) => boolean) {
    this.#copy = copy
    this.#use = use
  }

  get pending(): number {
    return this.#dirty.size
  }

  /** How old the last access that other members know of may become, in milliseconds. */
  granularityMs(limitMs: number): number {
    const { granularityMinMs, granularityMaxMs } = this.#copy.options
    return Math.min(Math.max(limitMs * 0.05, granularityMinMs), granularityMaxMs)
  }

  /** How long after its idle limit a record is expired at the earliest. The announcement of an access can be this late. */
  slackMs(limitMs: number): number {
    const { touchFlushMs, expirySlackMs } = this.#copy.options
    return 2 * this.granularityMs(limitMs) + touchFlushMs + expirySlackMs
  }

  /** Notes an access. `ageMs`: how long ago it was. If a later one is known, nothing changes. */
  touch(key: RecordKey, ageMs: number): void {
    const { clock, env } = this.#copy
    const record = this.#copy.forAccess(key)
    const usedAtMs = this.#copy.idleClock.now() - ageMs
    if (record === undefined || usedAtMs < record.usedAtMs) return
    record.access = clock.access(env.clusterTime(), env.id)
    record.usedAtMs = usedAtMs
    record.usedHereAtMs = usedAtMs
    const unannouncedMs = usedAtMs - record.announcedAtMs
    // A packed record would have to be searched for its idle limit.
    if (unannouncedMs < this.#copy.options.granularityMinMs) return
    // Without an idle limit, the limits of a disk still go by the last access.
    const limit = maxInactiveMs(record) ?? Infinity
    if (unannouncedMs < this.granularityMs(limit)) return
    // Other members would take the record for expired before the next batch reaches them.
    if (unannouncedMs > limit - this.#copy.options.touchFlushMs) return this.announce([key])
    this.#dirty.add(key)
    this.#copy.wake()
  }

  tick(): void {
    const now = this.#copy.now()
    const { touchFlushMs } = this.#copy.options
    // The next tick probably takes as long to come as this one did.
    const nextMs = now + Math.min(SLEEP_MS, now - this.#tickedAtMs)
    this.#tickedAtMs = now
    if (this.#dirty.size === 0 || nextMs - this.#flushedAtMs <= touchFlushMs + JITTER_MS) return
    this.#flushedAtMs = now
    this.flush()
  }

  /** Announces all accesses that wait for the next batch. */
  flush(): void {
    if (this.#dirty.size === 0) return
    const keys = [...this.#dirty]
    this.#dirty.clear()
    this.announce(keys)
  }

  /** Announces to all members when these records were last accessed. */
  announce(keys: readonly RecordKey[]): void {
    const entries: TouchEntry[] = []
    for (const key of keys) {
      const record = this.#copy.forAccess(key)
      if (record === undefined) continue
      record.announcedAtMs = record.usedAtMs
      this.#copy.altered(key)
      entries.push(this.entry(key, record))
    }
    this.send('all', entries)
  }

  send(to: readonly MemberId[] | 'all', entries: readonly TouchEntry[]): void {
    this.#copy.counters.touchesSent += entries.length
    for (let i = 0; i < entries.length; i += BATCH_MAX) {
      this.#copy.env.send(to, { kind: 'touches', entries: entries.slice(i, i + BATCH_MAX) })
    }
  }

  entry(key: RecordKey, record: Pick<RecordOutline, 'access' | 'usedAtMs'>): TouchEntry {
    const ageMs = Math.max(0, Math.floor(this.#copy.idleClock.now() - record.usedAtMs))
    return { key, access: record.access, ageMs }
  }

  /** `waitedMs`: how long ago the message arrived. */
  received(entries: readonly TouchEntry[], waitedMs = 0): void {
    const copy = this.#copy
    for (const { key, access, ageMs } of entries) {
      if (copy.isAhead(access)) {
        copy.counters.rejectedAhead++
        continue
      }
      if (this.#use(key, access, ageMs + waitedMs)) copy.clock.observe(access)
    }
  }
}
