import type { ServerResponse } from 'node:http'
import { kindOf, mayChangeCookie } from '../../sessions/session/ids/cookie-rule.js'
import { IN_FLIGHT_MS } from '../../sessions/session/ids/history-table.js'
import type { IdHistory } from '../../sessions/session/ids/id-history.js'
import { nameOf, type PrivateCookies, pairOf } from '../cookies/shared-caches.js'
import { headersOf } from '../requests/respond/node-headers.js'

// A store knows neither the name of its library's cookie nor how it is signed. So it finds the cookie by the session id in it.

/** A session whose cookie the library may send. */
export interface GuardedCookie {
  /** The id, and its form in the cookie if that differs. */
  readonly ids: readonly string[]
  isOutdated(): boolean
}

/** A request whose response may replace or delete the cookie, as it is when the headers leave. */
export interface CookieChange {
  readonly history: IdHistory
  /** When the library loaded the session, by `HistoryTable.now`. */
  readonly atMs: number
  /** The id that the client has sent, in the form that it has in the cookie. */
  readonly sentId: string | undefined
  /** The principals of the session that the request has found, and of the one that it has now. */
  readonly before: string | undefined
  readonly after: string | undefined
  /** Whether the application has ended the session. Libraries also change a cookie just because its session is gone. */
  readonly isMeant: boolean
  /** Whether the new session is of no use to the client, because it has ended or has lost all that it was to keep. */
  readonly isVoid: boolean
  /** If the request has turned out to be a logout, waits until the other members have it. */
  awaitLogout(): Promise<void> | undefined
  /** Reports that the client does not get its new session. */
  withhold(): void
}

/** koa-session signs a cookie with a second one. */
const SIGNATURE = /\.sig$/

/** The cookies for one session: the one with the id, and its signature. */
export function libraryCookies(res: ServerResponse, { ids, isOutdated }: GuardedCookie): PrivateCookies {
  const hasId = testFor(ids)
  const isSignature = (name: string): boolean =>
    SIGNATURE.test(name) &&
    headersOf(res)
      .getSetCookie()
      .some(one => `${nameOf(one)}.sig` === name && hasId(one))
  const isRenewal = sentPairs(res).some(hasId)
  return {
    has: cookie => hasId(cookie) || isSignature(nameOf(cookie)),
    isRenewal,
    isOutdated: () => isRenewal && isOutdated(),
  }
}

/** The cookies that would undo a login which another response has given to the client. */
export function lateCookies(res: ServerResponse, change: CookieChange): PrivateCookies {
  const { history, atMs, before, sentId, after, isMeant, isVoid } = change
  // The client may have sent this request before it got the new cookie.
  const response = {
    loginsSinceMs: atMs - IN_FLIGHT_MS,
    deletionsSinceMs: atMs,
    hadUser: before !== undefined,
    isMeant,
  }
  const late =
    after === undefined ? sentPairs(res).filter(id => !mayChangeCookie(history.table, { id, ...response })) : []
  if (late.length > 0) change.withhold()
  const names = (isVoid && sentId !== undefined ? sentPairs(res).filter(testFor([sentId])) : late).map(nameOf)
  return {
    has: cookie => names.includes(nameOf(cookie).replace(SIGNATURE, '')),
    isRenewal: false,
    isOutdated: () => true,
  }
}

/** Tells all members if the response has changed the cookie. A cookie's name and value stand for its id. */
export function announce(
  res: ServerResponse,
  { history, sentId, before, after }: CookieChange,
): Promise<unknown> | undefined {
  const old = sentId === undefined ? undefined : sentPairs(res).find(testFor([sentId]))
  if (old === undefined) return undefined
  const name = nameOf(old)
  const next = headersOf(res)
    .getSetCookie()
    .map(pairOf)
    .findLast(pair => nameOf(pair) === name)
  if (next === undefined || next === old) return void history.notices.send()
  if (next === `${name}=`) return history.changeCookie(old, kindOf(before, undefined))
  return history.changeCookie(old, kindOf(before, after), next)
}

/** Tests whether the value of a cookie is one of the ids, perhaps with a signature after a dot. */
export function testFor(ids: readonly string[]): (cookie: string) => boolean {
  const forms = ids.concat(ids.map(encodeURIComponent).filter(id => !ids.includes(id)))
  return cookie => {
    const pair = pairOf(cookie)
    return forms.some(id => pair.endsWith(`=${id}`) || pair.includes(`${id}.`))
  }
}

function sentPairs({ req }: ServerResponse): string[] {
  return (req?.headers.cookie ?? '').split(';').map(pair => pair.trim())
}
