import { Buffer } from 'node:buffer'
import { createHash } from 'node:crypto'
import { inspect } from 'node:util'
import { LRUCache } from 'lru-cache'
import type { Clock } from '../runtime/runtime.js'
import type { Session } from '../session/session.js'
import type { AdminGrid, AdminHost, AdminStore } from './admin-host.js'
import type { FoundSession, SessionPage, SessionQuery } from './questions.js'
import { idOf, localFinder } from './session-finders.js'

const LIMIT = 50
const LIMIT_MAX = 500
/** Decoding attributes takes time. */
const WITH_ATTRIBUTES_MAX = 20
const NAMES_MAX = 64
const TEXT_MAX = 1_000
/** Members refuse messages above 1 MiB, unless their option `receiver.maxFrameBytes` says otherwise. */
const ANSWER_BYTES_MAX = 500_000
/** What is shown of an id leaves at least 18 of the usual 24 random bytes unknown. */
const SHOWN_MAX = 8
/** Listed sessions of a data grid that an administrator can still end. */
const REFS_MAX = 10_000

/** Finds sessions, and describes them for an administrator. */
export class SessionSearch {
  readonly #host: Pick<AdminHost, 'sessions' | 'users'>
  readonly #store: AdminStore
  readonly #local: AdminGrid
  readonly #grid: AdminGrid | undefined
  /** Ids of listed sessions by their `ref`. Only for a data grid, where the key of a session has its id in it. */
  readonly #refs = new LRUCache<string, string>({ max: REFS_MAX })

  constructor(host: Pick<AdminHost, 'sessions' | 'users'>, store: AdminStore, clock: Clock, grid?: AdminGrid) {
    this.#host = host
    this.#store = store
    this.#local = localFinder(host, store, clock)
    this.#grid = grid
  }

  async find(query: SessionQuery): Promise<SessionPage> {
    const most = query.attributes === true ? WITH_ATTRIBUTES_MAX : LIMIT_MAX
    const limit = Math.min(Math.max(1, query.limit ?? LIMIT), most)
    const { found, more } = await this.#matches(query, limit)
    const sessions: FoundSession[] = []
    let room = ANSWER_BYTES_MAX
    for (const session of found) {
      const described = describe(session, this.#refOf(session), query.attributes === true)
      room -= Buffer.byteLength(JSON.stringify(described))
      if (room < 0) return { sessions, more: true }
      sessions.push(described)
    }
    return { sessions, more }
  }

  /** The session with this `ref`, if it is here. */
  async byRef(ref: string): Promise<Session | undefined> {
    const id = this.#grid === undefined ? idOf(this.#store, ref) : this.#refs.get(ref)
    if (id === undefined) return undefined
    await this.#grid?.look(id)
    const session = this.#view(id)
    return session !== undefined && this.#refOf(session) === ref ? session : undefined
  }

  async #matches(query: SessionQuery, limit: number): Promise<{ found: Session[]; more: boolean }> {
    const { ref, principal, idPrefix = '' } = query
    if (ref !== undefined) {
      const session = await this.byRef(ref)
      return { found: session === undefined ? [] : [session], more: false }
    }
    const search = async (finder: AdminGrid): Promise<{ found: Session[]; more: boolean }> => {
      const { ids, more } = await finder.search(principal, idPrefix, limit)
      const views = await Promise.all(ids.map(id => finder.look(id).then(() => this.#view(id) ?? [])))
      return { found: views.flat(), more }
    }
    // If the grid does not respond, this member still has some copies.
    return await search(this.#grid ?? this.#local).catch(async () => ({ ...(await search(this.#local)), more: true }))
  }

  #refOf({ key = '', id }: Session): string {
    if (this.#grid === undefined) return key
    const ref = `${createHash('sha256').update(key).digest('base64url')}#0`
    this.#refs.set(ref, id)
    return ref
  }

  #view(id: string): Session | undefined {
    return this.#host.sessions.find(id, { readOnly: true })
  }
}

function describe(session: Session, ref: string, withValues: boolean): FoundSession {
  const names = session.names().slice(0, NAMES_MAX)
  const { id, principal, createdAt, idleMs, maxInactiveInterval } = session
  return {
    ref,
    id: `${id.slice(0, Math.min(SHOWN_MAX, Math.floor(id.length / 4)))}…`,
    principal,
    createdAt,
    idleMs: Math.round(idleMs),
    maxInactiveInterval,
    names,
    ...(withValues ? { attributes: Object.fromEntries(names.map(name => [name, textOf(session, name)])) } : {}),
  }
}

function textOf(session: Session, name: string): string {
  try {
    const text = inspect(session.get(name), {
      depth: 4,
      maxArrayLength: 50,
      maxStringLength: TEXT_MAX,
      breakLength: 100,
      compact: true,
    })
    return text.length > TEXT_MAX ? `${text.slice(0, TEXT_MAX)}…` : text
  } catch {
    return '(cannot be decoded)'
  }
}
