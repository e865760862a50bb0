import type { OutgoingHttpHeader, ServerResponse } from 'node:http'
import { CACHING, keepPrivate, type PrivateCookies, type ResponseHeaders } from '../../cookies/shared-caches.js'

/** Calls `run` once, with the arguments of `writeHead`, which it may change. */
export function beforeHeaders(res: ServerResponse, run: (args: unknown[]) => void): void {
  const { writeHead } = res
  let isDone = false
  function writeHeadWithCookies(this: ServerResponse, ...args: unknown[]): ServerResponse {
    if (!isDone) run(args)
    isDone = true
    return Reflect.apply(writeHead, this, args) as ServerResponse
  }
  res.writeHead = writeHeadWithCookies
}

/** Adds `Set-Cookie` headers to those that the application has set or passes to `writeHead` in `args`. */
export function addCookies(res: ServerResponse, args: unknown[], cookies: readonly string[]): void {
  if (cookies.length === 0) return
  moveHeaders(res, args)
  res.setHeader('Set-Cookie', [...listOf(res.getHeader('Set-Cookie')), ...cookies])
}

/** The `Set-Cookie` values of a response, with those that it gets by the arguments of `writeHead`. */
export function cookiesOf(res: ServerResponse, args: unknown[]): string[] {
  moveHeaders(res, args)
  return listOf(res.getHeader('Set-Cookie'))
}

/** {@link keepPrivate}, in `writeHead`. It also follows the headers that the hooks of earlier middleware set from now on. */
export function guardHeaders(res: ServerResponse, args: unknown[], own: PrivateCookies): void {
  moveHeaders(res, args)
  const { setHeader } = res
  const headers = headersOf(res)
  keepPrivate(headers, own)
  const setGuarded: ServerResponse['setHeader'] = (name, value) => {
    setHeader.call(res, name, value)
    if (CACHING.test(name) || /cookie/i.test(name)) keepPrivate(headers, own)
    return res
  }
  res.setHeader = setGuarded
}

/** The headers of a response in the form of the Fetch API. Hooks on `setHeader` do not see its changes. */
export function headersOf(res: ServerResponse): ResponseHeaders {
  // The hook of Next.js would add the cookies of its proxy again, which we may just have removed.
  const setHeader = ownSetHeader(res).bind(res)
  return {
    keys: () => res.getHeaderNames(),
    get: name => listOf(res.getHeader(name)).join(', ') || null,
    set: setHeader,
    append: (name, value) => setHeader(name, [...listOf(res.getHeader(name)), value]),
    delete: name => res.removeHeader(name),
    getSetCookie: () => listOf(res.getHeader('Set-Cookie')),
  }
}

/** Node's own method, if the response is Node's. An import of `node:http` would also load undici, for its `WebSocket`. */
function ownSetHeader(res: ServerResponse): ServerResponse['setHeader'] {
  for (let type = Object.getPrototypeOf(res); type !== null; type = Object.getPrototypeOf(type))
    if (Object.hasOwn(type, 'setHeader') && type.constructor?.name === 'OutgoingMessage') return type.setHeader
  return res.setHeader
}

/** Takes the headers out of the arguments of `writeHead`, and sets them on the response. */
function moveHeaders(res: ServerResponse, args: unknown[]): void {
  const at = args.findIndex(arg => typeof arg === 'object' && arg !== null)
  if (at === -1) return
  const given = args.splice(at, 1)[0] as object
  const moved: string[] = []
  for (const [name, value] of entriesOf(given)) {
    const key = String(name).toLowerCase()
    res.setHeader(name, moved.includes(key) ? [...listOf(res.getHeader(name)), ...listOf(value)] : value)
    moved.push(key)
  }
}

/** Node takes an object, a list of pairs, or a list of names and values in turn. */
function entriesOf(headers: object): (readonly [string, string])[] {
  if (!Array.isArray(headers)) return Object.entries(headers)
  if (Array.isArray(headers[0])) return headers
  return headers.flatMap((name, at) => (at % 2 === 0 ? [[name, headers[at + 1]] as const] : []))
}

function listOf(header: OutgoingHttpHeader | undefined): string[] {
  if (header === undefined) return []
  return Array.isArray(header) ? header : [String(header)]
}
