import { copied } from '../../channel/wire/text.js'
import { isHexId } from '../../sessions/contract/hex-ids.js'
import type { DeltaManager } from '../../sessions/session/delta-manager.js'
import type { Session } from '../../sessions/session/session.js'
import { cookiesIn } from './cookie-header.js'
import { NO_COOKIES, ROUTE, type SentCookies, SessionCookie } from './session-cookie.js'

/** Tomcat's ids can be shorter than ours. Still shorter ones could be guessed. */
const VALUE = /^"?([\dA-F]{16,512})(?:\.([^"]*))?"?$/
const NOT_IN_COOKIE = /[^!-~]|[",;\\]/g

/** Reserved attribute of a session for a signed cookie whose id has the form of Tomcat's. */
const SIGNED = '\u0000signed'

/** Call it for a new session that gets a signed cookie. The application may have chosen its id. */
export function keepFromUnsigned(session: Session): Session {
  if (isHexId(session.id)) session.setReserved(SIGNED, Uint8Array.of(1))
  return session
}

/** Whether a cookie without a signature may open a session. */
export function opensUnsigned(session: Session, { foreignCookie }: DeltaManager): boolean {
  return (
    foreignCookie?.fullId(session.id) !== undefined || (isHexId(session.id) && session.reserved(SIGNED) === undefined)
  )
}

/** Tomcat's cookie. Nothing signs it, so check its session with {@link opensUnsigned}. */
export class TomcatCookie extends SessionCookie {
  override read(...[header = '', , choose]: Parameters<SessionCookie['read']>): SentCookies {
    const all = cookiesIn(header, `${this.name}=`).flatMap(value => {
      const [, id = '', route = ''] = VALUE.exec(value.trim()) ?? []
      return id !== '' ? { id: copied(id), route: ROUTE.test(route) ? route : undefined, isCurrent: true } : []
    })
    const chosen = all.length > 1 ? choose?.(all.map(({ id }) => id)) : undefined
    return all.find(({ id }) => id === chosen) ?? all[0] ?? NO_COOKIES
  }

  override issue(id: string, secure: boolean, route = '', leftMs?: number, maxAgeMs?: number | null): string {
    const signed = super.issue(id, secure, '', leftMs, maxAgeMs)
    // Tomcat does not decode the value.
    const value = route === '' ? id : `${id}.${route.replace(NOT_IN_COOKIE, '')}`
    return `${this.name}=${value}${signed.slice(signed.indexOf(';'))}`
  }
}
