import type { Member, MemberId } from '../../../channel/membership/member.js'
import type { RpcChannel } from '../../../channel/rpc-channel.js'
import { creationDot, type RecordKey } from '../../../replication/model/record-key.js'
import type { RecordChange } from '../../../replication/model/record-store.js'
import { partitionOfKey } from './opening-id.js'
import type { Partitions } from './partitions.js'
import { type Ending, RecentEndings } from './recent-endings.js'

/** How often a member reports its uses. */
const REPORT_MS = 1_000
/** If a holder does not answer for this long, the next one is asked. */
const ANSWER_MS = 300
/** Keys in one report, so that it fits into one frame. */
const KEYS_MAX = 1_000
/** How many records are watched, and how many uses wait for a holder that answers. */
const WATCHED_MAX = 10_000

/** A member tells a holder which records it uses or watches without a copy of their partitions. */
export interface UseReport {
  readonly kind: 'uses'
  /** When these were last used, in the group's time. */
  readonly used: ReadonlyMap<RecordKey, number>
  /** Only watched. This does not count as a use. */
  readonly watched: readonly RecordKey[]
}

/** The holder's answer to a report. Records that it does not name go on. */
export interface UseAnswer {
  readonly ended: readonly (readonly [RecordKey, Ending])[]
  /** The holder cannot tell: its copy is not whole, or about to close. */
  readonly unknown: readonly RecordKey[]
}

/** Whether a value that came from the network is a report. */
export function isUseReport(value: unknown): value is UseReport {
  const { kind, used, watched } = (value ?? {}) as Partial<UseReport>
  return kind === 'uses' && areTimes(used) && areTexts(watched)
}

function areTimes(value: unknown): value is Map<string, number> {
  return value instanceof Map && [...value].every(([key, atMs]) => typeof key === 'string' && typeof atMs === 'number')
}

function isUseAnswer(value: unknown): value is UseAnswer {
  const { ended, unknown } = (value ?? {}) as Partial<UseAnswer>
  if (!areTexts(unknown) || !Array.isArray(ended)) return false
  return ended.every(each => Array.isArray(each) && typeof each[0] === 'string' && isEnding(each[1]))
}

function isEnding(value: unknown): value is Ending {
  const { reason, last } = (value ?? {}) as Partial<Ending>
  return (reason === 'invalidated' || reason === 'expired') && last instanceof Map
}

function areTexts(value: unknown): value is string[] {
  return Array.isArray(value) && value.every(each => typeof each === 'string')
}

/** What the reports need from outside. */
export interface GuestUsesParts {
  readonly partitions: Partitions
  readonly rpc: Pick<RpcChannel, 'request'>
  /** A record that this member has reported has ended. */
  ended(key: RecordKey, ending: Ending): void
  /** A record is not watched any more, although it has not ended, because there are too many. */
  released(key: RecordKey): void
}

/**
 * Tells holders which of their records this member uses, so that these do not expire. The answers tell which of them have
 * ended. A member reports at most once a second, and only if there is something to tell.
 */
export class GuestUses {
  readonly #parts: GuestUsesParts
  readonly #endings = new RecentEndings()
  readonly #watched = new Set<RecordKey>()
  /** When these were last used, in the group's time. */
  #used = new Map<RecordKey, number>()
  #reportAtMs = 0

  constructor(parts: GuestUsesParts) {
    this.#parts = parts
  }

  /** The records that this member asks about until they have ended. */
  get watched(): ReadonlySet<RecordKey> {
    return this.#watched
  }

  watch(key: RecordKey): void {
    this.#watched.delete(key)
    this.#watched.add(key)
    if (this.#watched.size <= WATCHED_MAX) return
    const oldest = this.#watched.keys().next().value as RecordKey
    this.#watched.delete(oldest)
    this.#parts.released(oldest)
  }

  /** Notes a use of a record that lies in no copy of this member. */
  use(key: RecordKey, atMs: number = this.#parts.partitions.topic.clusterTime()): void {
    if (this.#used.size < WATCHED_MAX) this.#used.set(key, Math.max(atMs, this.#used.get(key) ?? 0))
  }

  /** Call when a record has ended here. */
  over(key: RecordKey): void {
    this.#watched.delete(key)
    this.#used.delete(key)
  }

  /** Remembers how a record of a copy has ended, for members that ask. */
  note(change: RecordChange): void {
    this.#endings.note(change)
  }

  /** Call several times a second. */
  tick(): void {
    const { partitions } = this.#parts
    if ((this.#used.size === 0 && this.#watched.size === 0) || partitions.nowMs < this.#reportAtMs) return
    this.#reportAtMs = partitions.nowMs + REPORT_MS
    const used = this.#used
    this.#used = new Map()
    const report = { kind: 'uses', used, watched: [...this.#watched].filter(key => !used.has(key)) } as const
    // Some of them may lie in copies of this member by now. If not, another holder may know better how they ended.
    const { ended, unknown } = this.answer(report)
    this.#report([...ended.map(([key]) => key), ...unknown], used, 0)
  }

  /** A holder's answer. */
  answer({ used, watched }: UseReport): UseAnswer {
    const { copies } = this.#parts.partitions
    const ended: [RecordKey, Ending][] = []
    const unknown: RecordKey[] = []
    const look = (key: RecordKey, atMs?: number): void => {
      const copy = copies.get(partitionOfKey(key))
      if (copy?.serves !== true) unknown.push(key)
      else if (copy.replica.has(key)) {
        if (atMs !== undefined) copy.replica.touch(key, this.#parts.partitions.ageMs(atMs))
      } else if (copy.covers([creationDot(key)])) ended.push([key, this.#endings.of(key)])
    }
    for (const [key, atMs] of used) look(key, atMs)
    for (const key of watched) look(key)
    return { ended, unknown }
  }

  /** Asks the holders with this place in the order of their partitions: the primaries first, this member last. */
  #report(keys: readonly RecordKey[], used: ReadonlyMap<RecordKey, number>, place: number): void {
    const { partitions } = this.#parts
    const holders = new Map<number, readonly Member[]>()
    const reports = new Map<MemberId, RecordKey[]>()
    for (const key of keys) {
      const partition = partitionOfKey(key)
      const known = holders.get(partition) ?? [...partitions.holders(partition), partitions.local]
      holders.set(partition, known)
      const id = known[place]?.id
      const report = id === undefined ? undefined : reports.get(id)
      if (report !== undefined) report.push(key)
      else if (id !== undefined) reports.set(id, [key])
      // No holder could answer. The use is reported again with the next ones.
      else if (used.has(key)) this.use(key, used.get(key))
    }
    for (const [id, all] of reports) {
      for (let i = 0; i < all.length; i += KEYS_MAX) this.#ask(id, all.slice(i, i + KEYS_MAX), used, place)
    }
  }

  #ask(id: MemberId, keys: readonly RecordKey[], used: ReadonlyMap<RecordKey, number>, place: number): void {
    const report: UseReport = {
      kind: 'uses',
      used: new Map(keys.flatMap(key => (used.has(key) ? [[key, used.get(key)!]] : []))),
      watched: keys.filter(key => !used.has(key)),
    }
    const { partitions, rpc, ended } = this.#parts
    const heard = (answer: unknown): void => {
      if (!isUseAnswer(answer)) return this.#report(keys, used, place + 1)
      const asked = new Set(keys)
      for (const [key, ending] of answer.ended) if (asked.has(key)) ended(key, ending)
      this.#report(
        answer.unknown.filter(key => asked.has(key)),
        used,
        place + 1,
      )
    }
    if (id === partitions.local.id) return heard(this.answer(report))
    rpc.request(report, { to: [id], timeoutMs: ANSWER_MS }).then(
      ({ replies }) => heard(replies[0]?.value),
      // This member has left the group.
      () => {},
    )
  }
}
