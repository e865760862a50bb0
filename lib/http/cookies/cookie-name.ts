import { encodeText, isTextOf } from '../../channel/wire/text.js'
import type { Session } from '../../sessions/session/session.js'

/**
 * Reserved attribute: the name of the only cookie that opens the session. Applications of a cluster sign with the same key, so a
 * client could otherwise rename the cookie of one application, and use it in another.
 */
const NAME = '\u0000name'

/** Ties a session to the name of its cookie, with its next write. */
export function bindToCookie(session: Session, name: string): void {
  session.setReserved(NAME, encodeText(name))
}

/** Whether the session is tied to this name. */
export function isBoundTo(session: Session, name: string): boolean {
  const bound = session.reserved(NAME)
  return bound !== undefined && isTextOf(bound, name)
}

/** Whether a cookie with this name may open the session. A session that began without a cookie opens under any name. */
export function opensUnder(session: Session, name: string): boolean {
  return session.reserved(NAME) === undefined || isBoundTo(session, name)
}

/** Whether a value is that of a library's session cookie. express-session and @fastify/session do not tell a store the name. */
export type CookieTest = (value: string) => boolean

/** The names of the cookies that pass the test. */
export function namesWith(cookies: object | null | undefined, test: CookieTest): string[] {
  const all = (cookies ?? {}) as Record<string, unknown>
  return Object.keys(all).filter(name => typeof all[name] === 'string' && test(all[name]))
}

/** Whether all cookies that pass the test may open the session. A store cannot know which of them its library has read. */
export function opensWith(session: Session, cookies: object | null | undefined, test: CookieTest): boolean {
  return namesWith(cookies, test).every(name => opensUnder(session, name))
}
