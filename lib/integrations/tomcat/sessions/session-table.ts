import { LRUCache } from 'lru-cache'
import { hashText } from '../../../base/collections/hash64.js'
import { upTo } from '../../../base/collections/up-to.js'
import type { Clock } from '../../../base/runtime/runtime.js'
import { keyText, type RecordKey } from '../../../replication/model/record-key.js'
import type { AttributeWrites, RecordChange, RemovalReason } from '../../../replication/model/record-store.js'
import { PUBLIC_ID } from '../../../sessions/session/session.js'
import { UnreadableError } from '../bytes.js'
import type { Attributes } from './attributes.js'
import type { Action } from './delta.js'
import type { JavaSession } from './java-session.js'
import { idOf } from './messages.js'

const ENDED_MAX = 100_000
/** How long the end of a session without an idle limit is remembered. */
const DAY_MS = 86_400_000

type Cause = RecordChange['cause']

/** A session on this member. Times are by the monotonic clock. */
export interface HeldSession {
  readonly key: RecordKey
  readonly session: JavaSession
  /** All its messages take this lane, also after a new id. */
  readonly lane: number
  usedAtMs: number
  /**
   * When this member last reported an access to the others. Undefined: another member has sent a message about it since, and so owns
   * the session.
   */
  ownedAtMs: number | undefined
  /** Whether a change of it could not be read. */
  isUnreadable: boolean
  /** The attributes that this member has written last. Only they count for the limits of a session. */
  ownNames: Set<string> | undefined
}

interface SessionTableDeps {
  readonly clock: Clock
  /** Begins the keys. Each member has its own keys. */
  readonly origin: string
  readonly attributes: Attributes
  /** Above this memory, nothing more is taken from other members. */
  readonly maxBytes: number
  changed(change: RecordChange): void
}

/** The sessions of the context, and the ids of those that have ended. It reports each change, and sends nothing. */
export class SessionTable {
  readonly byKey: Map<RecordKey, HeldSession> = new Map()
  /** An estimate of their memory. */
  bytes = 0
  readonly #deps: SessionTableDeps
  readonly #byId = new Map<string, HeldSession>()
  readonly #ended = new LRUCache<string, { readonly createdAtMs: number; readonly untilMs: number }>(upTo(ENDED_MAX))
  #count = 0

  constructor(deps: SessionTableDeps) {
    this.#deps = deps
  }

  /** The route of the id does not matter. */
  find(fullId: string): HeldSession | undefined {
    return this.#byId.get(idOf(fullId))
  }

  /** Whether the session with this id has ended. `createdAtMs` tells it from a later one, because Tomcat can use an id again. */
  hasEnded(fullId: string, createdAtMs?: number): boolean {
    const ended = this.#ended.peek(idOf(fullId))
    return (
      ended !== undefined &&
      ended.untilMs > this.#deps.clock.monotonic() &&
      (createdAtMs ?? ended.createdAtMs) === ended.createdAtMs
    )
  }

  /** A member that missed the end of a session has given it a new id. */
  renameEnded(fullId: string, newId: string): void {
    this.#ended.set(idOf(newId), this.#ended.peek(idOf(fullId)))
  }

  /** Throws an UnreadableError if the memory is used up. A Tomcat cannot be told to stop. */
  checkRoom(): void {
    if (this.bytes > this.#deps.maxBytes)
      throw new UnreadableError('the sessions fill half of the heap. Raise --max-old-space-size')
  }

  idleMs({ usedAtMs }: HeldSession): number {
    return this.#deps.clock.monotonic() - usedAtMs
  }

  /** Members that do not own a session wait twice as long, because older Tomcats report reads only once in an idle limit. */
  hasExpired(held: HeldSession): boolean {
    const limitMs = held.session.maxIdleSeconds * 1_000
    return limitMs > 0 && this.idleMs(held) >= (held.ownedAtMs === undefined ? 2 * limitMs : limitMs)
  }

  /** Notes an access that is reported to all members. */
  used(held: HeldSession, cause: Cause): void {
    held.usedAtMs = this.#deps.clock.monotonic()
    held.ownedAtMs = cause === 'local' ? held.usedAtMs : undefined
  }

  /** Replaces a session with the same id. */
  add(session: JavaSession, cause: Cause, idleMs = 0): HeldSession {
    const { origin, attributes, changed } = this.#deps
    const id = idOf(session.fullId)
    const old = this.#byId.get(id)
    if (old !== undefined) this.remove(old, 'invalidated', cause)
    const held = {
      key: keyText(origin, ++this.#count),
      session,
      lane: laneOf(id),
      usedAtMs: 0,
      ownedAtMs: undefined,
      isUnreadable: false,
      ownNames: undefined,
    }
    this.used(held, cause)
    held.usedAtMs -= idleMs
    this.#ended.delete(id)
    this.#byId.set(id, held)
    this.byKey.set(held.key, held)
    this.bytes += session.bytes
    changed({ kind: 'created', key: held.key, cause, names: attributes.names(session) })
    return held
  }

  change(held: HeldSession, actions: readonly Action[], cause: Cause, fullId: string = held.session.fullId): void {
    const { key, session } = held
    const names = this.#deps.attributes.namesIn(actions)
    if (idOf(fullId) !== idOf(session.fullId)) {
      this.#byId.delete(idOf(session.fullId))
      this.#byId.set(idOf(fullId), held)
      names.push(PUBLIC_ID)
    }
    session.fullId = fullId
    if (cause === 'remote') for (const name of names) held.ownNames?.delete(name)
    this.bytes -= session.bytes
    for (const action of actions) session.apply(action)
    this.bytes += session.bytes
    this.used(held, cause)
    if (names.length > 0) this.#deps.changed({ kind: 'changed', key, cause, names })
  }

  /** Removes a session that ends on all members. */
  end(held: HeldSession, reason: RemovalReason, cause: Cause, last?: AttributeWrites): void {
    const { fullId, createdAtMs, maxIdleSeconds } = held.session
    const untilMs = this.#deps.clock.monotonic() + (maxIdleSeconds > 0 ? maxIdleSeconds * 2_000 : DAY_MS)
    this.#ended.set(idOf(fullId), { createdAtMs, untilMs })
    this.remove(held, reason, cause, last)
  }

  /** Removes a session that may go on at other members. */
  remove({ key, session }: HeldSession, reason: RemovalReason, cause: Cause, last?: AttributeWrites): void {
    this.byKey.delete(key)
    this.#byId.delete(idOf(session.fullId))
    this.bytes -= session.bytes
    const before = this.#deps.attributes.all(session)
    for (const [name, bytes] of last ?? []) if (bytes !== undefined) before.set(name, bytes)
    this.#deps.changed({ kind: 'removed', key, cause, reason, names: [], before })
  }
}

/** The lane of a session that begins with this id. */
export function laneOf(fullId: string): number {
  return hashText(idOf(fullId), 0) & 0xffff
}
