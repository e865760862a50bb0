import { isHexId } from '../../../sessions/contract/hex-ids.js'
import { cookiesIn } from './cookie-header.js'
import { copied, NO_COOKIES, ROUTE, type SentCookies, SessionCookie } from './session-cookie.js'

const VALUE = /^"?(\w+)(?:\.([^"]*))?"?$/
const NOT_IN_COOKIE = /[^!-~]|[",;\\]/g

/** Tomcat's cookie. Nothing signs it, so it must not open the sessions of other routings, whose ids have another form. */
export class TomcatCookie extends SessionCookie {
  override read(...[header = '', , choose]: Parameters<SessionCookie['read']>): SentCookies {
    const all = cookiesIn(header, `${this.name}=`).flatMap(value => {
      const [, id = '', route = ''] = VALUE.exec(value.trim()) ?? []
      return isHexId(id) ? { id: copied(id), route: ROUTE.test(route) ? route : undefined, isCurrent: true } : []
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
