import { valueAt } from './cookie-header.js'

/** The cookies of one response that belong to its client alone. A shared cache would repeat them to the next visitor. */
export interface PrivateCookies {
  /** Whether this `Set-Cookie` value is one of them. */
  has(cookie: string): boolean
  /** Whether the client can do without them, because it has the same id already. A later response renews them. */
  readonly isRenewal: boolean
  /** Whether they would bring back an id that has ended or was replaced meanwhile. */
  isOutdated(): boolean
}

/** The part of `Headers` that is needed here. */
export interface ResponseHeaders extends Pick<Headers, 'get' | 'set' | 'append' | 'delete' | 'getSetCookie'> {
  keys(): Iterable<string>
}

/** Matches the names of the headers that say how a response may be cached. */
export const CACHING: RegExp = /control|expires/i
/** Headers that a CDN or nginx obeys in place of `Cache-Control`. */
const FOR_PROXIES = /^(.+-cache-control|surrogate-control|x-accel-expires)$/
const PRIVATE = /^(private|no-store)$/i
const SHARED = /^(public$|s-maxage=|max-age="?0*[1-9])/i
/** To say "expired", servers send 0, -1 or a date in the last century. */
const LATER_DATE = / 2\d{3} /
const ONLY_SHARED = /^(public$|s-maxage=|private=)/i

/** Removes the cookies if the client does not need them and the response is meant for shared caches. Otherwise makes it private. */
export function keepPrivate(headers: ResponseHeaders, own: PrivateCookies): void {
  if (!headers.getSetCookie().some(cookie => own.has(cookie))) return
  const directives = headers.get('cache-control')?.match(/([^\s,"]|"[^"]*")+/g) ?? []
  const forProxies = [...headers.keys()].filter(name => FOR_PROXIES.test(name))
  const isPrivate = directives.some(one => PRIVATE.test(one))
  const hasLifetime = directives.some(one => SHARED.test(one)) || LATER_DATE.test(headers.get('expires') ?? '')
  const isShared = forProxies.some(name => !/no-store|^0$/.test(headers.get(name) ?? '')) || (hasLifetime && !isPrivate)
  if (own.isOutdated() || (own.isRenewal && isShared)) return removeCookies(headers, own)
  if (isPrivate && !isShared) return
  // Without `private`, a cache may also keep a response that says nothing, or `no-cache`.
  const rest = directives.filter(one => !ONLY_SHARED.test(one))
  headers.set('Cache-Control', (isPrivate ? rest : ['private', ...rest]).join(', '))
  if (isShared) for (const name of forProxies) headers.delete(name)
}

/** Leaves the other cookies of the response as they are. */
export function removeCookies(headers: ResponseHeaders, own: Pick<PrivateCookies, 'has'>): void {
  const others = headers.getSetCookie().filter(cookie => !own.has(cookie))
  headers.delete('Set-Cookie')
  for (const cookie of others) headers.append('Set-Cookie', cookie)
}

/** The name and the value in a `Set-Cookie` value. Frameworks rewrite the attributes. */
export function pairOf(cookie: string): string {
  return valueAt(cookie, 0)
}

/** The name in a `Set-Cookie` value, or in a pair of a `Cookie` header. */
export function nameOf(cookie: string): string {
  return cookie.slice(0, cookie.indexOf('='))
}
