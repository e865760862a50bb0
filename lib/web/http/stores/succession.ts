import { RECENT_MS } from '../../../sessions/session/former-ids.js'
import { LINEAGE } from '../../../sessions/session/lineages.js'
import type { Session } from '../../../sessions/session/session.js'
import type { DerivedLogins } from '../requests/derived-logins.js'
import { viewInUse } from '../requests/running-accesses.js'
import type { SessionHost } from '../requests/session-host.js'
import type { StoreVisit } from './store-visit.js'

interface SuccessionDeps extends Pick<SessionHost, 'sessions'> {
  readonly users: SessionHost['users']
  readonly logins: DerivedLogins
}

/**
 * The `regenerate` of koa-session, and of @fastify/session before 11.2. These libraries destroy the old session, and then save a copy of
 * its attributes under a new id. The copy must not undo a logout. So it joins the lineage of the old session, or it loses the
 * attributes of that one if the lineage has ended.
 */
export class Succession {
  readonly #deps: SuccessionDeps
  readonly #id: string
  readonly #found: Session | undefined
  readonly #wasRevoked: boolean
  /** The view of a running request. It still names the lineage if the session is gone. */
  readonly #inUse: Session | undefined
  /** Set while the new session continues the old one. */
  #kept: { readonly lineage: Uint8Array | undefined; readonly user: string | undefined } | undefined
  #isDecided = false

  /** Call it before the session with this id ends. `found`: that session, if it is still there. */
  constructor(deps: SuccessionDeps, id: string, found: Session | undefined) {
    this.#deps = deps
    this.#id = id
    this.#found = found
    this.#inUse = found ?? viewInUse(id)
    this.#wasRevoked = found !== undefined && deps.users?.isRevoked?.(found) === true
    if (found !== undefined) deps.sessions.lineages?.handOn(found)
  }

  /**
   * Call it with the attributes of the new session, before they are saved. `loaded`: the request's view of the old one. Returns
   * the names of those that must be dropped. A copy without attributes, or without the user, is a logout.
   */
  begin(attributes: ReadonlyMap<string, unknown>, loaded: Session | undefined, visit: StoreVisit): string[] {
    const { lineages } = this.#deps.sessions
    const { atMs = 0, user } = visit.arrival ?? {}
    const isSameUser = this.#deps.logins.namedIn(attributes) === user
    if (attributes.size === 0 || (!isSameUser && user !== undefined)) this.end()
    const old = this.#found ?? loaded
    const isContinued = !this.#isDecided && isSameUser
    this.#isDecided = true
    if (!isContinued || lineages === undefined || old === undefined) return []
    // A parallel `regenerate` also takes the session away. But after a long time, a logout may be forgotten.
    const isUncertain = this.#found === undefined && lineages.cookies.now() - atMs > RECENT_MS
    visit.hasKeptNothing = isUncertain || this.#wasRevoked || lineages.isOver(old)
    const isAdded = (name: string): boolean =>
      attributes.get(name) !== undefined && !(loaded ?? old).pendingDelta.has(name)
    if (visit.hasKeptNothing) return [...attributes.keys()].filter(name => !isAdded(name))
    this.#kept = { lineage: lineages.handOn(old), user }
    return []
  }

  /** Call it before each commit of the new session. If the request has changed the user by now, the session leaves the lineage. */
  link(view: Session): void {
    if (this.#kept === undefined) return
    const { lineage, user } = this.#kept
    if (this.#deps.logins.namedIn(view.pendingDelta) === user) {
      if (view.key === undefined) view.setReserved(LINEAGE, lineage)
      return
    }
    this.#kept = undefined
    view.setReserved(LINEAGE, undefined)
    // The lineage must not end, because other members would end this session too before they see that it has left.
    if (user !== undefined) this.#deps.sessions.lineages?.endOfId(this.#id)
  }

  /** Makes the end of the old session a logout, unless a new session has begun. */
  end(): void {
    if (this.#isDecided) return
    this.#isDecided = true
    const { lineages } = this.#deps.sessions
    if (this.#inUse === undefined) lineages?.continuations.endAfterId(this.#id)
    else lineages?.takeBack(this.#inUse)
  }
}
