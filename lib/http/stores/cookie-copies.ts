import type { ServerResponse } from 'node:http'
import type { Session } from '../../sessions/session/session.js'
import { allowCookie, type CookieTest, hasCookie, namesSetBy, namesWith, opensUnder } from '../cookies/cookie-name.js'
import { nameOf } from '../cookies/shared-caches.js'
import { beforeHeaders, cookiesOf } from '../requests/respond/node-headers.js'
import { settle } from './callbacks.js'
import { holdOutput } from './response-guard.js'
import type { StoredSessions } from './stored-sessions.js'
import { remember } from './stored-view.js'

/** The session of a request: the library's object, its view if it is stored, and a test for its cookie. */
interface Current {
  readonly data: object
  readonly view: Session | undefined
  readonly test: CookieTest
  /** The request's cookies, if the library sends even a renamed one back. */
  readonly sent?: object | null | undefined
}

/**
 * If the application sets a second signed cookie with the session id, the session opens under that name too. Otherwise, a store would
 * take that cookie for a renamed one. The write precedes the headers, so that `routeCookie` names it.
 */
export function allowCopies(stored: StoredSessions<never>, res: ServerResponse, get: () => Current | undefined): void {
  beforeHeaders(res, args => {
    const cookies = cookiesOf(res, args)
    const current = cookies.length > 0 ? get() : undefined
    if (current?.view === undefined) return
    const { data, view, test, sent } = current
    // `LearnedName` sees to a new session without a name. But the client's next request can overtake that write.
    const isKnown = view.isNew ? opensUnder : hasCookie
    const others = cookies.filter(cookie => !isKnown(view, nameOf(cookie)))
    const names = namesSetBy(others, test).filter(name => !namesWith(sent, test).includes(name))
    if (names.length === 0) return
    const write = (): Promise<unknown> | undefined => {
      if (!view.isValid) return undefined
      for (const name of names) allowCookie(view, name)
      remember(data, view)
      return stored.commit(view, res)
    }
    holdOutput(res, new Promise(done => settle(stored, { sid: stored.sidOf(view.id), view }, done, write)))
  })
}
