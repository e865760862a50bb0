import { RECENT_MS } from '../../../sessions/session/former-ids.js'
import { LINEAGE } from '../../../sessions/session/lineages.js'
import type { Session } from '../../../sessions/session/session.js'
import type { DerivedLogins } from '../requests/derived-logins.js'
import { viewInUse } from '../requests/running-accesses.js'
import type { SessionHost } from '../requests/session-host.js'
import type { Arrival } from './store-visit.js'

interface SuccessionDeps extends Pick<SessionHost, 'sessions'> {
  readonly users: SessionHost['users']
  readonly logins: DerivedLogins
}

/**
 * The `regenerate` of koa-session, and of @fastify/session before 11.2. These libraries destroy the old session, and then save a copy of
 * its attributes under a new id. The copy must not undo a logout. So it joins the lineage of the old session, and it gets none of the
 * attributes if that lineage has ended.
 */
export class Succession {
  readonly #deps: SuccessionDeps
  readonly #id: string
  readonly #wasThere: boolean
  readonly #wasRevoked: boolean
  readonly #lineage: Uint8Array | undefined
  #old: Session | undefined
  /** The user that the attributes named when the request arrived. */
  #user: string | undefined
  #state: 'open' | 'joined' | 'closed' = 'open'

  /** Call it before the session with this id ends. `found`: that session, if it is still there. */
  constructor(deps: SuccessionDeps, id: string, found: Session | undefined) {
    this.#deps = deps
    this.#id = id
    this.#old = found ?? viewInUse(id)
    this.#wasThere = found !== undefined
    this.#wasRevoked = found !== undefined && deps.users?.isRevoked?.(found) === true
    this.#lineage = found && deps.sessions.lineages?.handOn(found)
  }

  /** Call it when a new session follows. Returns whether it may keep attributes of the old one, which the request has `loaded`. */
  begin(loaded: Session | undefined, arrival: Arrival | undefined): boolean {
    const { lineages } = this.#deps.sessions
    this.#old ??= loaded
    this.#user = arrival?.user
    if (lineages === undefined || this.#old === undefined) return true
    // A parallel `regenerate` also takes the session away. After a long time, a logout may be forgotten.
    const isUncertain = !this.#wasThere && lineages.cookies.now() - (arrival?.atMs ?? 0) > RECENT_MS
    if (!isUncertain && !this.#wasRevoked && !lineages.isOver(this.#old)) return true
    this.#state = 'closed'
    return false
  }

  /** Call it before each commit of the new session by this request. If it has lost the user or all attributes, that is a logout. */
  link(view: Session, isEmpty: boolean): void {
    const { lineages } = this.#deps.sessions
    if (this.#state === 'closed' || lineages === undefined) return
    const isSameUser = this.#deps.logins.namedIn(view) === this.#user
    if (this.#state === 'joined') {
      if (isSameUser) return
      this.#state = 'closed'
      view.setReserved(LINEAGE, undefined)
      // The lineage must not end, because other members would end this session too before they see that it has left.
      if (this.#user !== undefined) lineages.endOfId(this.#id)
    } else if (isEmpty || (!isSameUser && this.#user !== undefined)) this.end()
    else if (isSameUser && this.#old !== undefined) {
      this.#state = 'joined'
      view.setReserved(LINEAGE, this.#lineage ?? lineages.handOn(this.#old))
    } else this.#state = 'closed'
  }

  /** Makes the end of the old session a logout, unless a new session continues it. */
  end(): void {
    if (this.#state !== 'open') return
    this.#state = 'closed'
    const { lineages } = this.#deps.sessions
    if (this.#old === undefined) lineages?.continuations.endAfterId(this.#id)
    else lineages?.takeBack(this.#old)
  }
}
