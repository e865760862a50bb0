import type { ServerResponse } from 'node:http'
import type { Session } from '../../sessions/session/session.js'
import { allowCookie, bindToCookie, type CookieTest, isBoundTo, namesSetBy } from '../cookies/cookie-name.js'
import { headersOf } from '../requests/respond/node-headers.js'
import { settle } from './callbacks.js'
import type { StoredSessions } from './stored-sessions.js'

/**
 * The name of a library's cookie, as its responses have shown it. express-session and @fastify/session save a session before they set
 * its cookie. So the first session of a process is tied to its name by a second write.
 */
export class LearnedName {
  readonly #stored: StoredSessions
  #name: string | undefined
  /** Whether the store serves cookies with different names, so that none can be presumed. */
  #varies = false
  #middleware: unknown

  constructor(stored: StoredSessions) {
    this.#stored = stored
  }

  /** Notes something that stands for a middleware of the store. A second middleware may have another name. */
  usedBy(middleware: unknown): void {
    this.#middleware ??= middleware
    this.#varies ||= middleware !== undefined && middleware !== this.#middleware
  }

  /** Call it before a request saves a new session. Returns the name to save with it. */
  for(res: ServerResponse | undefined, sid: string, test: CookieTest): string | undefined {
    // Release 0.9.0 would not record a second cookie; see `allowCopies`.
    if (res === undefined || this.#stored.start.now?.sessions.history.hasEarlierRelease) return undefined
    const presumed = this.#varies ? undefined : this.#name
    res.once('close', () => {
      const names = namesSetBy(headersOf(res).getSetCookie(), test)
      const [name, ...others] = names
      if (name === undefined || (presumed !== undefined && names.includes(presumed))) return
      if (others.length === 0) {
        this.#varies ||= (this.#name ?? name) !== name
        this.#name = name
      }
      const bind = (): Promise<unknown> | undefined => this.#bind(this.#stored.find(sid), name, others)
      settle(this.#stored, { sid }, () => {}, bind)
    })
    return presumed
  }

  #bind(session: Session | undefined, name: string, others: readonly string[]): Promise<unknown> | undefined {
    if (session === undefined || isBoundTo(session, name)) return undefined
    bindToCookie(session, name)
    for (const other of others) allowCookie(session, other)
    return this.#stored.sessions.manager.commit(session, { detect: 'set' })
  }
}
