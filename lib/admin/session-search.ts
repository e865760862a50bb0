import { Buffer } from 'node:buffer'
import { createHash } from 'node:crypto'
import { inspect } from 'node:util'
import { LRUCache } from 'lru-cache'
import { upTo } from '../base/collections/up-to.js'
import type { Clock } from '../base/runtime/runtime.js'
import { TimeLimit } from '../base/runtime/time-limit.js'
import { attributeBytes } from '../replication/records/limits.js'
import type { CompositeStore } from '../sessions/contract/composite-store.js'
import type { SessionBackend } from '../sessions/contract/session-backend.js'
import type { Topology } from '../sessions/contract/topology.js'
import type { Session } from '../sessions/session/session.js'
import type { AdminCluster } from './admin-host.js'
import { limitOf } from './request-rules.js'
import type { FoundSession, SessionPage, SessionQuery } from './requests.js'
import type { AdminGrid } from './session-finders.js'
import { idOf, indexFinder, type LocalFinder, localFinder, type Matches } from './session-finders.js'

/** A database must respond in this time, so that the member can still respond to its caller. */
const DATABASE_MS = 2_600
const ONLY_A_SAMPLE = 'Only the cached sessions, and a sample of those in the database, were compared'
const NAMES_MAX = 64
const TEXT_MAX = 1_000
/** Members refuse messages above 1 MiB, unless their option `receiver.maxFrameBytes` says otherwise. */
const RESPONSE_BYTES_MAX = 500_000
/** What is shown of an id leaves at least three quarters of it unknown. */
export const SHOWN_MAX = 8
/** Listed sessions that an administrator can still end, if their `ref` is a hash. */
const REFS_MAX = 10_000
/** A string in the text of `inspect`, with its name. The logins of other products can hold a password in clear text. */
const PASSWORD = /((?:password|credentials)'?:\s+)(['"`])(?:\\.|(?!\2)[^\\])*\2/gi

type Host = Pick<AdminCluster, 'name' | 'sessions' | 'users' | 'stats'>

/** The idle time and the attributes are read at once, because a cache can evict the session. */
interface Hit {
  readonly session: Session
  readonly idleMs: number
  readonly bytes: number
  readonly stored: ReadonlyMap<string, Uint8Array> | undefined
}

interface Found {
  readonly hits: readonly Hit[]
  readonly more: boolean
  readonly problems: readonly string[]
}

/** Finds sessions, and describes them for an administrator. */
export class SessionSearch {
  readonly #host: Host
  readonly #clock: Clock
  readonly #store: CompositeStore
  readonly #local: LocalFinder
  readonly #grid: AdminGrid | undefined
  /** Ids of listed sessions by their `ref`. Only for a database, where the key of a session has its id in it. */
  readonly #refs = new LRUCache<string, string>(upTo(REFS_MAX))
  /** Keys of listed sessions by their `ref`, if their keys differ between members. */
  readonly #keys = new LRUCache<string, string>(upTo(REFS_MAX))
  readonly #topology: Topology
  readonly #isForeign = (key: string): boolean => this.#topology.foreign?.has(key) === true

  constructor(host: Host, { store, index, topology }: SessionBackend, clock: Clock) {
    this.#host = host
    this.#clock = clock
    this.#store = store
    this.#topology = topology
    this.#local = localFinder(host, store, clock)
    this.#grid = topology.kind === 'external' ? indexFinder(host, index, clock) : undefined
  }

  async find(query: SessionQuery): Promise<SessionPage> {
    const limit = limitOf(query)
    const { hits, more, problems } = await this.#matches(query, limit)
    const sessions: FoundSession[] = []
    const owners: (readonly string[])[] = []
    let room = RESPONSE_BYTES_MAX
    const sorted = hits.toSorted((a, b) => (query.largest === true ? b.bytes - a.bytes : a.idleMs - b.idleMs))
    for (const hit of sorted.slice(0, limit)) {
      const described = describe(hit, this.#refOf(hit.session), query, this.#isForeign(hit.session.key ?? ''))
      const names = this.#topology.owners(hit.session.id)
      room -= Buffer.byteLength(JSON.stringify([described, names]))
      if (room < 0) break
      sessions.push(described)
      owners.push(names)
    }
    return { sessions, holders: owners, more: more || hits.length > sessions.length, problems }
  }

  /** The session with this `ref`, if it is here. */
  async byRef(ref: string): Promise<Session | undefined> {
    const key = this.#keys.get(ref) ?? ref
    const id = this.#grid === undefined ? idOf(this.#store, key) : this.#refs.get(ref)
    if (id === undefined) return undefined
    await this.#grid?.look(id)
    const session = this.#view(id)
    if (this.#grid !== undefined) return session
    return session !== undefined && (session.key === key || this.#refOf(session) === ref) ? session : undefined
  }

  async #matches(query: SessionQuery, limit: number): Promise<Found> {
    const { ref, principal, idPrefix = '' } = query
    if (ref !== undefined) return { hits: this.#hitsOf(await this.byRef(ref)), more: false, problems: [] }
    const local = await this.#local(query, limit)
    const grid = this.#grid
    if (grid === undefined) return await this.#open(local)
    // The sessions that this member has accessed last are in its cache.
    const search = async (): Promise<Found> => {
      const stored = await grid.search(principal, idPrefix, limit)
      const found = await this.#open({ ...stored, ids: [...new Set([...local.ids, ...stored.ids])] }, grid)
      return query.largest === true && stored.more ? { ...found, problems: [...found.problems, ONLY_A_SAMPLE] } : found
    }
    const found = await new Promise<Found | undefined>(resolve => {
      const timer = new TimeLimit(this.#clock, DATABASE_MS, () => resolve(undefined))
      void search()
        .then(resolve, () => resolve(undefined))
        .finally(() => timer.cancel())
    })
    const problem = `${this.#host.name} cannot search ${this.#host.stats().database?.product} now, and lists only the sessions in its cache`
    return found ?? { ...(await this.#open(local)), more: true, problems: [problem] }
  }

  async #open({ ids, more, isCutShort }: Matches, grid?: AdminGrid): Promise<Found> {
    const hits = await Promise.all(
      ids.map(async id => {
        await grid?.look(id)
        return this.#hitsOf(this.#view(id))
      }),
    )
    const problem = `${this.#host.name} could not search all sessions in time. A search by user is faster`
    return { hits: hits.flat(), more, problems: isCutShort === true ? [problem] : [] }
  }

  #refOf({ key = '', id }: Session): string {
    if (this.#isForeign(key)) {
      const ref = hashedRef(id)
      this.#keys.set(ref, key)
      return ref
    }
    if (this.#grid === undefined) return key
    // All members must agree. So this is the key of a loaded session, whereas the member that changed an id keeps the former key.
    const ref = hashedRef(`${id} ffff#0`)
    this.#refs.set(ref, id)
    return ref
  }

  #hitsOf(session: Session | undefined): Hit[] {
    if (session === undefined) return []
    const stored = this.#store.attributes(session.key ?? '')
    return [{ session, idleMs: session.idleMs, bytes: attributeBytes(stored), stored }]
  }

  #view(id: string): Session | undefined {
    return this.#host.sessions.find(id, { readOnly: true })
  }
}

/** Whether a listed session is outside of the members' own replication, whose keys count from 1. */
export function isHashedRef(ref: string): boolean {
  return ref.endsWith('#0')
}

function hashedRef(text: string): string {
  return `${createHash('sha256').update(text).digest('base64url')}#0`
}

function describe(
  { session, idleMs, bytes, stored }: Hit,
  ref: string,
  query: SessionQuery,
  isForeign: boolean,
): FoundSession {
  const { attributes: withValues = false, largest = false } = query
  const sizeOf = (name: string): number => (largest ? (stored?.get(name)?.length ?? 0) : 0)
  const names = session
    .names()
    .sort((a, b) => sizeOf(b) - sizeOf(a))
    .slice(0, NAMES_MAX)
  const { id, principal, createdAt, maxInactiveInterval } = session
  return {
    ref,
    id: `${id.slice(0, Math.min(SHOWN_MAX, Math.floor(id.length / 4)))}…`,
    principal,
    createdAt,
    idleMs: Math.round(idleMs),
    maxInactiveInterval,
    ...(largest && { bytes }),
    names,
    ...(withValues
      ? { attributes: Object.fromEntries(names.map(name => [name, textOf(session, name, isForeign)])) }
      : {}),
  }
}

function textOf(session: Session, name: string, isForeign: boolean): string {
  try {
    const whole = inspect(session.get(name), {
      depth: 4,
      maxArrayLength: 50,
      maxStringLength: TEXT_MAX,
      breakLength: 100,
      compact: true,
    })
    const text = isForeign ? whole.replace(PASSWORD, '$1(hidden)') : whole
    return text.length > TEXT_MAX ? `${text.slice(0, TEXT_MAX)}…` : text
  } catch {
    return '(cannot be decoded)'
  }
}
