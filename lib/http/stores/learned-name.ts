import type { ServerResponse } from 'node:http'
import type { Session } from '../../sessions/session/session.js'
import { allowCookie, bindToCookie, type CookieTest, hasCookie, isBoundTo, namesSetBy } from '../cookies/cookie-name.js'
import { headersOf } from '../requests/respond/node-headers.js'
import { settle } from './callbacks.js'
import type { StoredSessions } from './stored-sessions.js'

/**
 * The name of a library's cookie, as its responses have shown it. express-session and @fastify/session save a session before they set
 * its cookie. So the first session of a process is tied to its name by a second write. The name is only a presumption: `allowCopies`
 * records the real one if it differs.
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
    if (res === undefined) return undefined
    const presumed = this.#varies ? undefined : this.#name
    res.once('close', () => {
      // If the client has hung up, the response may have the application's second cookie, but not yet the library's.
      const names = res.headersSent ? namesSetBy(headersOf(res).getSetCookie(), test) : []
      const [name] = names
      if (name === undefined || names.every(one => one === presumed)) return
      if (names.length === 1) {
        this.#varies ||= (this.#name ?? name) !== name
        this.#name = name
      }
      const bind = (): Promise<unknown> | undefined => this.#bind(this.#stored.find(sid), name, names)
      settle(this.#stored, { sid }, () => {}, bind)
    })
    return presumed
  }

  #bind(session: Session | undefined, name: string, names: readonly string[]): Promise<unknown> | undefined {
    if (session === undefined) return undefined
    const isBound = names.some(one => isBoundTo(session, one))
    if (isBound && names.every(one => hasCookie(session, one))) return undefined
    if (!isBound) bindToCookie(session, name)
    for (const one of names) if (!hasCookie(session, one)) allowCookie(session, one)
    return this.#stored.sessions.manager.commit(session, { detect: 'set' })
  }
}
