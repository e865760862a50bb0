import type { Member, MemberId } from '../../channel/membership/member.js'
import type { RpcChannel } from '../../channel/rpc/rpc-channel.js'
import { creationDot, type RecordKey } from '../../replication/model/record-key.js'
import type { RecordChange } from '../../replication/model/record-store.js'
import { hasTimedOut } from '../../sessions/session/session-numbers.js'
import { partitionOfKey } from './opening-id.js'
import type { Partitions } from './partitions.js'
import { type Invalidation, RecentInvalidations } from './recent-invalidations.js'

const REPORT_MS = 1_000
/** If an owner does not respond for this long, the next one is asked. */
const RESPONSE_MS = 300
/** Keys in one report, so that it fits into one frame. */
const KEYS_MAX = 1_000
/** How many records are watched, and how many accesses wait for an owner that responds. */
const WATCHED_MAX = 10_000

/** Reports to an owner which records a member accesses or watches without a copy of their partitions. */
interface AccessReport {
  readonly kind: 'uses'
  /** When these were last accessed, in the group's time. */
  readonly used: ReadonlyMap<RecordKey, number>
  /** Only watched. This does not count as an access. */
  readonly watched: readonly RecordKey[]
}

/** The owner's response to a report. Records that it does not name are still valid. */
interface AccessResponse {
  readonly ended: readonly (readonly [RecordKey, Invalidation])[]
  /** The owner does not know: its copy is not in sync, or about to close. */
  readonly unknown: readonly RecordKey[]
}

/** Whether a value that came from the network is a report. */
export function isAccessReport(value: unknown): value is AccessReport {
  const { kind, used, watched } = (value ?? {}) as Partial<AccessReport>
  return kind === 'uses' && areTimes(used) && areStrings(watched)
}

function areTimes(value: unknown): value is Map<string, number> {
  return value instanceof Map && [...value].every(([key, atMs]) => typeof key === 'string' && typeof atMs === 'number')
}

function isAccessResponse(value: unknown): value is AccessResponse {
  const { ended, unknown } = (value ?? {}) as Partial<AccessResponse>
  if (!areStrings(unknown) || !Array.isArray(ended)) return false
  return ended.every(each => Array.isArray(each) && typeof each[0] === 'string' && isInvalidation(each[1]))
}

function isInvalidation(value: unknown): value is Invalidation {
  const { reason, last } = (value ?? {}) as Partial<Invalidation>
  return (reason === 'invalidated' || reason === 'expired') && last instanceof Map
}

function areStrings(value: unknown): value is string[] {
  return Array.isArray(value) && value.every(each => typeof each === 'string')
}

interface ClientAccessesDeps {
  readonly partitions: Partitions
  readonly rpc: Pick<RpcChannel, 'request'>
  /** A record that this member has reported has ended. */
  ended(key: RecordKey, invalidation: Invalidation): void
  /** A record is not watched any more, although it has not ended, because there are too many. */
  released(key: RecordKey): void
}

/**
 * Reports to the owners which of their records this member accesses, so that these do not expire. The responses name the records that
 * have ended. A member reports at most once a second, and only if there is something to report.
 */
export class ClientAccesses {
  readonly #deps: ClientAccessesDeps
  readonly #invalidations = new RecentInvalidations()
  readonly #watched = new Set<RecordKey>()
  /** When these were last accessed, in the group's time. */
  #used = new Map<RecordKey, number>()
  #reportAtMs = 0

  constructor(deps: ClientAccessesDeps) {
    this.#deps = deps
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
    this.#deps.released(oldest)
  }

  /** Notes an access to a record that is stored in no copy of this member. */
  use(key: RecordKey, atMs: number = this.#deps.partitions.topic.clusterTime()): void {
    if (this.#used.size < WATCHED_MAX) this.#used.set(key, Math.max(atMs, this.#used.get(key) ?? 0))
  }

  /** Call when a record has ended here. */
  over(key: RecordKey): void {
    this.#watched.delete(key)
    this.#used.delete(key)
  }

  /** Remembers how a record of a copy has ended, for members that ask. */
  note(change: RecordChange): void {
    this.#invalidations.note(change)
  }

  /** Call several times a second. */
  tick(): void {
    const { partitions } = this.#deps
    if ((this.#used.size === 0 && this.#watched.size === 0) || partitions.nowMs < this.#reportAtMs) return
    this.#reportAtMs = partitions.nowMs + REPORT_MS
    const used = this.#used
    this.#used = new Map()
    const report = { kind: 'uses', used, watched: [...this.#watched].filter(key => !used.has(key)) } as const
    // Some of them may be stored in copies of this member by now. If not, another owner may know better how they ended.
    const { ended, unknown } = this.respond(report)
    this.#report([...ended.map(([key]) => key), ...unknown], used, 0)
  }

  respond({ used, watched }: AccessReport): AccessResponse {
    const { copies } = this.#deps.partitions
    const ended: [RecordKey, Invalidation][] = []
    const unknown: RecordKey[] = []
    const peek = (key: RecordKey, atMs?: number): void => {
      const copy = copies.get(partitionOfKey(key))
      if (copy?.serves !== true) unknown.push(key)
      else if (copy.replica.has(key)) {
        const ageMs = atMs === undefined ? undefined : this.#deps.partitions.ageMs(atMs)
        if (ageMs !== undefined && !hasTimedOut(copy.replica, key, ageMs)) copy.replica.touch(key, ageMs)
      } else if (copy.covers([creationDot(key)])) ended.push([key, this.#invalidations.of(key)])
    }
    for (const [key, atMs] of used) peek(key, atMs)
    for (const key of watched) peek(key)
    return { ended, unknown }
  }

  /** Asks the owners with this rank in the order of their partitions: the primaries first, this member last. */
  #report(keys: readonly RecordKey[], used: ReadonlyMap<RecordKey, number>, place: number): void {
    const { partitions } = this.#deps
    const owners = new Map<number, readonly Member[]>()
    const reports = new Map<MemberId, RecordKey[]>()
    for (const key of keys) {
      const partition = partitionOfKey(key)
      const known = owners.get(partition) ?? [...partitions.owners(partition), partitions.local]
      owners.set(partition, known)
      const id = known[place]?.id
      const report = id === undefined ? undefined : reports.get(id)
      if (report !== undefined) report.push(key)
      else if (id !== undefined) reports.set(id, [key])
      // No owner could respond. The access is reported again with the next ones.
      else if (used.has(key)) this.use(key, used.get(key))
    }
    for (const [id, all] of reports) {
      for (let i = 0; i < all.length; i += KEYS_MAX) this.#ask(id, all.slice(i, i + KEYS_MAX), used, place)
    }
  }

  #ask(id: MemberId, keys: readonly RecordKey[], used: ReadonlyMap<RecordKey, number>, place: number): void {
    const report: AccessReport = {
      kind: 'uses',
      used: new Map(keys.flatMap(key => (used.has(key) ? [[key, used.get(key)!]] : []))),
      watched: keys.filter(key => !used.has(key)),
    }
    const { partitions, rpc, ended } = this.#deps
    const heard = (response: unknown): void => {
      if (!isAccessResponse(response)) return this.#report(keys, used, place + 1)
      const asked = new Set(keys)
      for (const [key, invalidation] of response.ended) if (asked.has(key)) ended(key, invalidation)
      this.#report(
        response.unknown.filter(key => asked.has(key)),
        used,
        place + 1,
      )
    }
    if (id === partitions.local.id) return heard(this.respond(report))
    rpc.request(report, { to: [id], timeoutMs: RESPONSE_MS }).then(
      ({ replies }) => heard(replies[0]?.value),
      // This member has left the group.
      () => {},
    )
  }
}
