import type { ServerResponse } from 'node:http'
import type { Session } from '../../sessions/session/session.js'
import { allowCookie, type CookieTest, hasCookie, namesSetBy, opensUnder } from '../cookies/cookie-name.js'
import { nameOf } from '../cookies/shared-caches.js'
import { beforeHeaders, cookiesOf } from '../requests/respond/node-headers.js'
import { settle } from './callbacks.js'
import { afterHeaders, holdOutput } from './response-guard.js'
import { visitOf } from './store-visit.js'
import type { StoredSessions } from './stored-sessions.js'
import { remember } from './stored-view.js'

/** The session of a request: the library's object, its view if it is stored, and a test for its cookie. */
interface Current {
  readonly data: object
  readonly view: Session | undefined
  readonly test: CookieTest
  /** The names under which the request has sent the id. A library sends even a renamed cookie back. */
  sent(): readonly string[]
}

/**
 * Lets a session open under each name with which the response sends its signed id. Otherwise, a store would take a second cookie of
 * the application for a renamed one. The response waits for that write.
 */
export function allowCopies(stored: StoredSessions<never>, res: ServerResponse, get: () => Current | undefined): void {
  const record = (args: unknown[] = []): void => {
    const cookies = cookiesOf(res, args)
    const current = cookies.length > 0 ? get() : undefined
    if (current?.view === undefined) return
    const { data, view, test, sent } = current
    // `LearnedName` sees to a new session without a name. But the client's next request can overtake that write.
    const isKnown = view.isNew ? opensUnder : hasCookie
    const others = cookies.filter(cookie => !isKnown(view, nameOf(cookie)))
    const names = namesSetBy(others, test).filter(name => !sent().includes(name))
    if (names.length === 0) return
    const write = (): Promise<unknown> | undefined => {
      if (!view.isValid) return undefined
      for (const name of names) allowCookie(view, name)
      remember(data, view)
      return stored.commit(view, res)
    }
    const written = new Promise(done => settle(stored, { sid: stored.sidOf(view.id), view }, done, write))
    const readable = written.then(() => visitOf(res.req).afterLateWrite?.())
    holdOutput(res, readable)
  }
  // HTTP/2 sends its headers at once, so `routeCookie` must name the write wherever it can.
  beforeHeaders(res, record)
  // express-session and the hooks of earlier middleware set their cookies only while the headers are made.
  afterHeaders(res, record)
}
