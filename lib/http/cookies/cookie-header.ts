/** The value of a cookie in a `Cookie` header, without decoding. `prefix`: the cookie's name and `=`. */
export function cookieIn(header: string, prefix: string): string | undefined {
  for (let at = header.indexOf(prefix); at !== -1; at = header.indexOf(prefix, at + 1)) {
    if (mayBegin(header, at)) return valueAt(header, at + prefix.length)
  }
  return undefined
}

const SAME_NAME_MAX = 8

/** The values of all cookies with the same name, of the first eight if there are more. See {@link cookieIn}. */
export function cookiesIn(header: string, prefix: string): readonly string[] {
  const found: string[] = []
  for (let at = header.indexOf(prefix); at !== -1; at = header.indexOf(prefix, at + 1)) {
    if (mayBegin(header, at)) found.push(valueAt(header, at + prefix.length))
    if (found.length === SAME_NAME_MAX) break
  }
  return found
}

/** Whether a `Cookie` header may have several cookies with the same name. Cheap. */
export function isRepeated(header: string, prefix: string): boolean {
  const first = header.indexOf(prefix)
  return first !== -1 && header.indexOf(prefix, first + prefix.length) !== -1
}

/** Whether a cookie may begin at `at`. */
export function mayBegin(header: string, at: number): boolean {
  return at === 0 || header[at - 1] === ' ' || header[at - 1] === ';'
}

/** The value that begins at `start`, without decoding. */
export function valueAt(header: string, start: number): string {
  const end = header.indexOf(';', start)
  return header.slice(start, end === -1 ? header.length : end)
}

/** Characters that continue a cookie's name, so that it is another name. */
const NAME_PART = /[\w.-]/

/** The value of a cookie if it can be read without a parser. Undefined if it is not there or needs one. */
export function plainCookie(header: string, name: string): string | undefined {
  for (let at = header.indexOf(name); at !== -1; at = header.indexOf(name, at + 1)) {
    if (!isBegin(header, at)) return undefined
    const start = at + name.length + 1
    const next = header[start - 1]
    if (next === '=') return valueAt(header, start)
    if (next === undefined || !NAME_PART.test(next)) return undefined
  }
  return undefined
}

/** Whether a cookie certainly begins at `at`, with one space before it or none. */
function isBegin(header: string, at: number): boolean {
  if (at === 0 || header[at - 1] === ';') return true
  return at > 1 && header[at - 1] === ' ' && header[at - 2] === ';'
}

/** Whether a cookie may have this name: a token of RFC 6265. */
export function isCookieName(name: unknown): name is string {
  return typeof name === 'string' && /^[\w!#$%&'*+.^`|~-]+$/.test(name)
}
