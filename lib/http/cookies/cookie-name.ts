import { parseCookie } from 'cookie'
import { encodeText, isTextOf } from '../../channel/wire/text.js'
import type { Session } from '../../sessions/session/session.js'
import { pairOf } from './shared-caches.js'

/**
 * Reserved attribute: the name of the cookie that opens the session. Applications of a cluster sign with the same key, so a
 * client could otherwise rename the cookie of one application, and use it in another.
 */
const NAME = '\u0000name'
/** Begins a reserved attribute for each other cookie in which the application has sent the signed id. */
const COPY = '\u0000name:'

/** Ties a session to the name of its cookie, with its next write. */
export function bindToCookie(session: Session, name: string): void {
  session.setReserved(NAME, encodeText(name))
}

/** Lets a second cookie open the session, from its next write on. */
export function allowCookie(session: Session, name: string): void {
  session.setReserved(COPY + name, new Uint8Array(1))
}

/** Whether the session is tied to this name. */
export function isBoundTo(session: Session, name: string): boolean {
  const bound = session.reserved(NAME)
  return bound !== undefined && isTextOf(bound, name)
}

/** Whether the session has recorded this name, as that of its cookie or of a second one. */
export function hasCookie(session: Session, name: string): boolean {
  return isBoundTo(session, name) || session.reserved(COPY + name) !== undefined
}

/** Whether a cookie with this name may open the session. A session that began without a cookie opens under any name. */
export function opensUnder(session: Session, name: string): boolean {
  return session.reserved(NAME) === undefined || hasCookie(session, name)
}

/** Whether a value is that of a library's session cookie. express-session and @fastify/session do not tell a store the name. */
export type CookieTest = (value: string) => boolean

/** The names of the cookies that pass the test. */
export function namesWith(cookies: object | null | undefined, test: CookieTest): string[] {
  const all = (cookies ?? {}) as Record<string, unknown>
  return Object.keys(all).filter(name => typeof all[name] === 'string' && test(all[name]))
}

/** The same for `Set-Cookie` values. */
export function namesSetBy(cookies: readonly string[], test: CookieTest): string[] {
  // A response can set one name twice, as before and after `regenerate`.
  return [...new Set(cookies.flatMap(cookie => namesWith(parseCookie(pairOf(cookie)), test)))]
}

/** Whether all these cookies may open the session. A store cannot know which of them its library has read. */
export function opensUnderAll(session: Session, names: readonly string[]): boolean {
  return names.every(name => opensUnder(session, name))
}
