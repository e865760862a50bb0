import type { ServerResponse } from 'node:http'
import { RECENT_MS } from '../../sessions/session/ids/history-table.js'
import { LINEAGE } from '../../sessions/session/ids/id-history.js'
import type { Session } from '../../sessions/session/session.js'
import { isTemporary } from '../../sessions/session/temporary.js'
import { hearOwnEnds } from '../../sessions/users/own-ends.js'
import { viewInUse } from '../requests/use/running-accesses.js'
import { settle } from './callbacks.js'
import { guarded, whenResponding } from './response-guard.js'
import type { StoreVisit } from './store-visit.js'
import type { StoredSessions } from './stored-sessions.js'

/** What a copy takes from the old session. */
interface Kept {
  readonly lineage: Uint8Array | undefined
  /** The user that the attributes named. */
  readonly user: string | undefined
  readonly principal: string | undefined
}

/** A saved copy on its way into a lineage. */
interface Joining {
  readonly sid: string
  readonly view: Session
  readonly kept: Kept
  readonly lineage: Uint8Array
}

/**
 * The `regenerate` of koa-session and @fastify/session. These libraries end the old session, and at once save a copy of its
 * attributes under a new id. The copy must not undo a logout. So it loses these attributes if the old session's lineage has ended.
 *
 * Otherwise the copy joins that lineage, but only when its cookie leaves. Until then no client can use it. And the request may still
 * put another user into it, who must outlast a logout of the former user.
 */
export class Succession {
  /** Resolves when other members have acknowledged the end of the old session. */
  readonly receipt: Promise<unknown> | undefined
  readonly #stored: StoredSessions
  readonly #id: string
  readonly #found: Session | undefined
  readonly #wasRevoked: boolean
  /** The view of a running request. It still names the lineage if the session is gone. */
  readonly #inUse: Session | undefined
  #isDecided = false
  #kept: Kept | undefined
  /** Set when the copy is saved. */
  #copy: Session | undefined

  /** Ends a session, if the library may save a copy of it next. Throws a SessionReadOnlyError if `isReadOnly`. */
  static after(stored: StoredSessions, sid: string, isReadOnly: boolean): Succession {
    return new Succession(stored, sid, stored.findToEnd(sid, isReadOnly))
  }

  /** `found`: the old session, if it is still there. */
  constructor(stored: StoredSessions, sid: string, found?: Session) {
    this.#stored = stored
    this.#id = stored.idOf(sid)
    this.#found = found
    this.#inUse = found ?? viewInUse(this.#id)
    this.#wasRevoked = found !== undefined && stored.isRevoked(found)
    if (found !== undefined) stored.sessions.history.handOn(found)
    this.receipt = found && stored.endFound(sid, found)
  }

  /**
   * Call it with the attributes of the copy, before they are saved. `loaded`: the request's view of the old session. Returns
   * the names of those that must be dropped. A copy without attributes, or without the user, is a logout.
   */
  begin(attributes: ReadonlyMap<string, unknown>, loaded: Session | undefined, visit: StoreVisit): string[] {
    const { logins, sessions } = this.#stored
    const { user, principal } = visit.arrival ?? {}
    const isSameUser = logins.namedIn(attributes) === user
    if (attributes.size === 0 || (!isSameUser && user !== undefined) || visit.hasEndedOwn === true) this.end()
    visit.hasEndedOwn = false
    const old = this.#found ?? loaded
    const isContinued = !this.#isDecided && isSameUser
    this.#isDecided = true
    if (!isContinued || old === undefined) return []
    visit.hasKeptNothing = this.#wasRevoked || mayBeOver(this.#stored, old, this.#found !== undefined, visit)
    const isAdded = (name: string): boolean =>
      attributes.get(name) !== undefined && !(loaded ?? old).pendingDelta.has(name)
    if (visit.hasKeptNothing) return [...attributes.keys()].filter(name => !isAdded(name))
    this.#kept = { lineage: sessions.history.handOn(old), user, principal }
    return []
  }

  /** Whether this data logs another user into the copy. Until then the copy is a session of the former user, which `endAll` ends. */
  hasNextUser(base: Session | undefined, data: object): boolean {
    const former = this.#kept?.user
    if (base === undefined || base !== this.#copy || former === undefined || base.isInvalidated) return false
    const user = this.#stored.logins.namedIn(new Map(Object.entries(data)))
    return user !== undefined && user !== former && user !== base.principal
  }

  /** Call it after each save of the request. The response waits until the copy has joined the lineage. */
  saved(sid: string, view: Session, res: ServerResponse | undefined, visit: StoreVisit): void {
    const [kept, { history }] = [this.#kept, this.#stored.sessions]
    if (kept?.lineage === undefined || this.#copy !== undefined) return
    const { lineage } = kept
    this.#copy = view
    history.expect(view.id, lineage)
    whenResponding(res, () => {
      if (!history.stopExpecting(view.id) || visit.hasEndedOwn === true) return
      // Its first write can still be waiting for `maxSessions`.
      if (view.key === undefined && view.isValid) return view.setReserved(LINEAGE, lineage)
      // The response does not fail with this write, because the old session is gone and the client needs the new cookie.
      this.#joinUntil(
        history.table.now() + RECENT_MS,
        { sid, view, kept, lineage },
        guarded(this.#stored, [res], undefined),
      )
    })
  }

  /** Makes the end of the old session a logout, unless a new session has begun. */
  end(): void {
    if (!this.#isDecided) this.#logOut()
    this.#isDecided = true
  }

  /** Tries again after a temporary failure. `done` is called after the first attempt. */
  #joinUntil(untilMs: number, joining: Joining, done?: () => void): void {
    const stored = this.#stored
    const { sid, view, kept, lineage } = joining
    const settled = (error?: unknown): void => {
      done?.()
      if (!isTemporary(error)) return
      const { history } = stored.sessions
      if (this.#hasKeptUser(view, kept)) history.follow(view.id, lineage)
      history.retry(untilMs, () => this.#joinUntil(untilMs, joining))
    }
    settle(stored, { sid, view }, settled, () => this.#join(stored.findLoaded(sid), kept))
  }

  /** `copy`: as it is stored now. */
  #join(copy: Session | undefined, kept: Kept): Promise<unknown> | undefined {
    if (copy === undefined) return undefined
    if (!this.#hasKeptUser(copy, kept)) {
      if (kept.user !== undefined) this.#logOut()
      return undefined
    }
    const { sessions } = this.#stored
    copy.setReserved(LINEAGE, kept.lineage)
    return sessions.history.hasEnded(copy) ? copy.invalidate() : sessions.manager.commit(copy, { detect: 'set' })
  }

  #hasKeptUser(copy: Session, { user, principal }: Kept): boolean {
    const isOtherLogin = user === undefined && copy.principal !== undefined && copy.principal !== principal
    return !isOtherLogin && this.#stored.logins.namedIn(copy.pendingDelta) === user
  }

  #logOut(): void {
    const { history } = this.#stored.sessions
    if (this.#inUse === undefined) history.endAfterId(this.#id)
    else history.takeBack(this.#inUse)
  }
}

/**
 * Call it in the context of a request, before its handler. If the request itself ends its session, as with `endAll` after a change
 * of the password, its `regenerate` begins anew and keeps the attributes. `loaded` returns the view that the request has begun with.
 * Leave it out if that has no principal.
 */
export function noteOwnEnds(stored: StoredSessions, visit: StoreVisit, loaded?: () => Session | undefined): void {
  if (loaded === undefined) return hearOwnEnds(undefined)
  hearOwnEnds(selects => {
    const view = loaded()
    if (view !== undefined && selects(view))
      visit.hasEndedOwn ||= !stored.isRevoked(view) && !mayBeOver(stored, view, view.isValid, visit)
  })
}

/** A parallel `regenerate` also takes a session away. But after a long time, a logout may be forgotten. */
function mayBeOver(
  { sessions: { history } }: StoredSessions,
  old: Session,
  isThere: boolean,
  { arrival }: StoreVisit,
): boolean {
  return history.isOver(old) || (!isThere && history.table.now() - (arrival?.atMs ?? 0) > RECENT_MS)
}
