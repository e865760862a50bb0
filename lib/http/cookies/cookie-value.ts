/**
 * Where a client's cookies hold the name of the member that served it:
 *
 * - `cookie`: in a cookie of its own.
 * - `suffix`: in the session cookie, after a tilde. Apache reads it with `stickysessionsep=~`.
 * - `jvmRoute`: in the session cookie, after the first dot. Tomcat, JEUS, mod_jk and Apache by default read it there.
 */
export type CookieRouting = 'cookie' | 'suffix' | 'jvmRoute'

/** The parts of a session cookie's value. */
export interface CookieValue {
  /** `<id>.<HMAC, base64>`: the part that the signature covers, with the signature. */
  readonly signed: string
  readonly routing: CookieRouting
  /** Name of the member, as the client sent it. */
  readonly route: string | undefined
}

/** Length of an HMAC-SHA-256 in base64 without padding. */
const MAC_LENGTH = 43
const SUFFIXED = /^s:(.+?\.[A-Za-z0-9+/]{43})~(.*)$/s
const JVM_ROUTED = /^([^.~]+)~([\w-]{43})(?:\.(.*))?$/s

/** Writes the cookie's value. With `jvmRoute` the id is encoded, so that the first dot is the one before the route. */
export function writeCookieValue(signed: string, routing: CookieRouting, route: string): string {
  if (routing === 'cookie') return `s:${signed}`
  if (routing === 'suffix') return `s:${signed}~${route}`
  const id = signed.slice(0, -MAC_LENGTH - 1)
  const mac = signed.slice(-MAC_LENGTH).replaceAll('+', '-').replaceAll('/', '_')
  return `${/^[\w-]+$/.test(id) ? id : withoutDots(id)}~${mac}.${route}`
}

/** Reads a value in any of the three formats, so that the option `routing` can be changed without logging users out. */
export function readCookieValue(value: string): CookieValue | undefined {
  if (value.startsWith('s:')) {
    const suffixed = value.includes('~') ? SUFFIXED.exec(value) : null
    if (suffixed === null) return { signed: value.slice(2), routing: 'cookie', route: undefined }
    return { signed: suffixed[1] as string, routing: 'suffix', route: suffixed[2] }
  }
  const parts = JVM_ROUTED.exec(value)
  if (parts === null) return undefined
  const [, text = '', mac = '', route] = parts
  const id = decoded(text)
  if (id === undefined) return undefined
  return { signed: `${id}.${mac.replaceAll('-', '+').replaceAll('_', '/')}`, routing: 'jvmRoute', route }
}

function withoutDots(id: string): string {
  return encodeURIComponent(id).replace(/[.~]/g, char => `%${char.charCodeAt(0).toString(16).toUpperCase()}`)
}

function decoded(text: string): string | undefined {
  try {
    return decodeURIComponent(text)
  } catch {
    return undefined
  }
}
