import { parseCookie, parseSetCookie, type SetCookie } from 'cookie'

/** What `cookies()` of Next.js returns. */
export interface CookieJar {
  getAll(): readonly { readonly name: string; readonly value: string }[]
  set(cookie: SetCookie): unknown
  delete(name: string): unknown
}

/** While a page renders, Next.js replaces both methods by one function that throws. To try a `set` would clear its caches. */
export function isSealed(jar: CookieJar): boolean {
  return (jar.set as unknown) === jar.delete
}

/** The `Cookie` header with the changes of this request, so that the page after a server action sees its login. */
export function cookieHeader(jar: Pick<CookieJar, 'getAll'>, sent: string | null): string {
  // The jar keeps only the last of several cookies with the same name.
  const pairs = (sent ?? '').split(';').flatMap(pair => Object.entries(parseCookie(pair)))
  const before = new Map(pairs)
  const changed = new Map<string, string>()
  for (const { name, value } of jar.getAll()) if (before.get(name) !== value) changed.set(name, value)
  return [...pairs.filter(([name]) => !changed.has(name)), ...changed]
    .flatMap(([name, value]) => (value ? [`${name}=${encodeURIComponent(value)}`] : []))
    .join('; ')
}

/** Has Next.js send these `Set-Cookie` values. */
export function setCookies(jar: CookieJar, cookies: readonly string[]): void {
  for (const cookie of cookies) jar.set(parseSetCookie(cookie))
}
