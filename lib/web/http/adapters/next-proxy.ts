import { parseSetCookie } from 'cookie'
import type { SessionGate } from '../requests/session-gate.js'
import { hasNewId } from './fetch.js'
import { cookieHeader } from './next-cookies.js'

/** The headers in which `NextResponse.next({ request: { headers } })` replaces those of the request. */
const NAMES = 'x-middleware-override-headers'
const PREFIX = 'x-middleware-request-'

/**
 * If `proxy.js` has begun a session or changed its id, passes the new cookies on to the page, action or route handler of
 * the same request. Otherwise these would begin a second session. `headers` are those of the proxy's response.
 */
export function forwardNewSession(gate: SessionGate<Request>, request: Request, headers: Headers): void {
  const rewrite = headers.get('x-middleware-rewrite')
  const { origin } = new URL(request.url)
  const staysHere = rewrite === null ? headers.has('x-middleware-next') : new URL(rewrite, origin).origin === origin
  if (!staysHere || !hasNewId(gate, request, headers.getSetCookie())) return

  // A route cookie that names another member would count as a move.
  const cookies = headers.getSetCookie().flatMap(cookie => {
    const { id, route } = gate.read(cookie)
    const { name, value = '' } = parseSetCookie(cookie)
    return id === undefined && route !== undefined ? [] : { name, value }
  })
  // Next.js drops each request header that is not listed.
  const listed = headers.get(NAMES)?.split(',')
  if (listed === undefined) for (const [name, value] of request.headers) headers.set(PREFIX + name, value)
  headers.set(NAMES, [...new Set(listed ?? request.headers.keys()).add('cookie')].join(','))
  const isUnchanged = (pair: string): boolean => cookies.every(({ name }) => !pair.startsWith(`${name}=`))
  const unchanged = headers.get(`${PREFIX}cookie`)?.split(/; */).filter(isUnchanged) ?? []
  headers.set(`${PREFIX}cookie`, [...unchanged, cookieHeader({ getAll: () => cookies }, null)].join('; '))
}
