import { parseCookie } from 'cookie'
import { encodeText, isTextOf } from '../../../channel/wire/text.js'
import type { Session } from '../../../sessions/session/session.js'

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

/** The names of the cookies in which a signature follows this id. express-session and @fastify/session do not tell a store the name. */
export function namesWith(id: string, header = ''): string[] {
  const [cookies, signed] = [parseCookie(header), `${id}.`]
  return Object.keys(cookies).filter(name => cookies[name]?.includes(signed))
}

/** Whether all cookies with this id may open the session. A store cannot know which of them its library has read. */
export function opensWith(session: Session, id: string, header: string | undefined): boolean {
  return namesWith(id, header).every(name => opensUnder(session, name))
}
