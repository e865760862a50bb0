import { Buffer } from 'node:buffer'
import { createHmac, createSecretKey, type KeyObject, timingSafeEqual } from 'node:crypto'
import { unescapeSql } from '../../base/firewall-patterns.js'
import { copied } from '../../channel/wire/text.js'
import { digestOf } from '../../sessions/session/ids/history-table.js'
import { cookieIn, mayBegin, valueAt } from './cookie-header.js'

/** How many writes one cookie names at most. */
export const TOKENS_MAX = 4
/** How many members have a cookie of their own. */
export const SEATS = 4
/** Added to a seat whose usual name another application has taken. */
export const ASIDE: number = 2 * SEATS
/** How many of these cookies are read in one request. */
const FOUND_MAX = 16
const VERIFIED_MAX = 10_000
/** The length of a signature, in bytes and in base64url. */
const MAC_BYTES = 16
const MAC_LENGTH = 22
const ZERO = '0'.charCodeAt(0)
const VALUE = /^(?:[\w-]{22}\.[0-9a-z]{1,11}~){1,4}[\w-]{22}$/
const DECISIVE_VALUE = /^[\w-]{22}\.[0-9a-z]{1,11}~[0-9a-z]{1,9}~[\w-]{22}$/

/** For how long a member that lacks a client's decisive write refuses that client. */
export const DECISIVE_MS = 60_000

/** What follows the value of these cookies in `Set-Cookie`. */
export interface SeenEnd {
  /** All but the lifetime. */
  readonly attributes: string
  readonly maxAgeMs: number | null
}

interface SeatValue {
  readonly seat: number
  readonly value: string
}

/** The writes that the cookies of one request name. `tokens` is undefined if a value has a wrong form. */
export interface SeenCookies {
  readonly seats: readonly (SeatValue & { readonly tokens: readonly string[] | undefined })[]
  readonly decisive: { readonly token: string; readonly value: string; readonly isAside: boolean } | undefined
}

/** A request without these cookies. */
export const NONE_SEEN: SeenCookies = { seats: [], decisive: undefined }
const NO_VALUES: readonly SeatValue[] = []

/**
 * The cookies that name a client's last writes: `<token>[~<token>…]~<HMAC>`. A token is a `Session.writeToken`. Without
 * the signature, clients could invent writes, for which requests would wait.
 *
 * There are four cookies, called seats: `name`, `name.1`, `name.2`, `name.3`. Each member writes only its own one, so
 * parallel responses of several members do not overwrite each other's. `name.4` to `name.7` are their spares; see `ReadYourWrites.retire`.
 *
 * `name.id` names the client's last decisive write, which began, renamed or ended its session: `<token>~<end>~<HMAC>`. It is a
 * cookie of its own, because later writes must not replace it.
 *
 * Applications on one host name share a jar. If another one has taken a name, `name-<tag>` stands in for `name`. The tag follows from
 * the name of the session cookie.
 */
export class SeenCookie {
  readonly names: readonly string[]
  /** The usual name, and the one with the tag. */
  readonly decisiveNames: readonly [string, string]
  readonly #decisivePrefixes: readonly [string, string]
  readonly #tag: string
  readonly #name: string
  readonly #purpose: string
  readonly #secrets: readonly KeyObject[]
  /** Values that were signed or verified here. A client's next write checks its value, and so does each load of its session. */
  readonly #verified = new Set<string>()

  /** The first secret signs, all verify. The signature is good for this `session` cookie only. */
  constructor(name: string, secrets: readonly string[], session: string) {
    this.#tag = `-${digestOf(session).slice(0, 4)}`
    const aside = name + this.#tag
    this.names = [name, aside].flatMap(first =>
      Array.from({ length: ASIDE }, (_, seat) => (seat ? `${first}.${seat}` : first)),
    )
    this.decisiveNames = [`${name}.id`, `${aside}.id`]
    this.#decisivePrefixes = [`${name}.id=`, `${aside}.id=`]
    this.#name = name
    this.#purpose = `${name}~${session}~`
    this.#secrets = secrets.map(one => createSecretKey(one, 'utf8'))
  }

  /** All of these cookies in a `Cookie` header; of the first sixteen if there are more. */
  find(header: string): readonly SeatValue[] {
    let found: SeatValue[] | undefined
    for (let at = header.indexOf(this.#name); at !== -1; at = header.indexOf(this.#name, at + 1)) {
      if (!mayBegin(header, at)) continue
      const seat = this.#seatAt(header, at)
      if (seat === -1) continue
      const one = { seat, value: unescapeSql(valueAt(header, at + (this.names[seat] as string).length + 1)) }
      // Most clients have one cookie, and `push` to an empty array takes room for seventeen.
      if (found === undefined) found = [one]
      else if (found.push(one) === FOUND_MAX) break
    }
    return found ?? NO_VALUES
  }

  /** `at`: where the name of the first seat stands in the header. */
  #seatAt(header: string, at: number): number {
    const first = header.startsWith(this.#tag, at + this.#name.length) ? ASIDE : 0
    const end = at + (this.names[first] as string).length
    if (header[end] === '=') return first
    const seat = header[end] === '.' ? header.charCodeAt(end + 1) - ZERO : 0
    return seat > 0 && seat < ASIDE && header[end + 2] === '=' ? first + seat : -1
  }

  /** The tokens in a value, oldest first. Undefined if its form is wrong. Does not check the signature. */
  tokens(value: string): readonly string[] | undefined {
    if (!VALUE.test(value)) return undefined
    const end = value.length - MAC_LENGTH - 1
    const all = value.slice(0, end)
    return value.indexOf('~') === end ? [all] : all.split('~')
  }

  /** What the cookies in a `Cookie` header name. Checks no signature. */
  read(header: string | undefined): SeenCookies {
    if (header === undefined || !header.includes(this.#name)) return NONE_SEEN
    const seats = this.find(header).map(({ seat, value }) => ({ seat, value, tokens: this.tokens(value) }))
    if (!header.includes('.id=')) return { seats, decisive: undefined }
    const aside = cookieIn(header, this.#decisivePrefixes[1])
    const value = unescapeSql(aside ?? cookieIn(header, this.#decisivePrefixes[0]) ?? '')
    if (!DECISIVE_VALUE.test(value)) return { seats, decisive: undefined }
    return { seats, decisive: { token: value.slice(0, value.indexOf('~')), value, isAside: aside !== undefined } }
  }

  /** Until when the value for a decisive write counts. */
  decisiveEndMs(value: string): number {
    return Number.parseInt(value.slice(value.indexOf('~') + 1), 36)
  }

  /** The signed value for a decisive write. */
  decisiveValue(token: string, nowMs: number): string {
    return this.value([token, Math.floor(nowMs + DECISIVE_MS).toString(36)])
  }

  /** Whether the value is signed with one of the secrets. */
  isOurs(value: string): boolean {
    const isOurs = this.isSigned(value)
    if (isOurs && !this.#verified.has(value)) this.#remember(copied(value))
    return isOurs
  }

  /** As {@link isOurs}, for a value that will not come again. */
  isSigned(value: string): boolean {
    if (this.#verified.has(value)) return true
    const end = value.lastIndexOf('~')
    const [tokens, mac] = [value.slice(0, end), Buffer.from(value.slice(end + 1))]
    const isSigner = (secret: KeyObject): boolean => timingSafeEqual(mac, Buffer.from(this.#sign(tokens, secret)))
    return mac.length === MAC_LENGTH && this.#secrets.some(isSigner)
  }

  /** The signed value for these tokens, oldest first. If there are more than {@link TOKENS_MAX}, the newest count. */
  value(tokens: readonly string[]): string {
    const text = tokens.slice(-TOKENS_MAX).join('~')
    // The result of `join` has memory of its own. A token can be a part of a `Cookie` header, and would keep all of it.
    return this.#remember([text, this.#sign(text, this.#secrets[0] as KeyObject)].join('~'))
  }

  #remember(value: string): string {
    if (this.#verified.size === VERIFIED_MAX) this.#verified.clear()
    this.#verified.add(value)
    return value
  }

  #sign(tokens: string, secret: KeyObject): string {
    const hmac = createHmac('sha256', secret).update(this.#purpose + tokens)
    // As a Buffer, the digest would need memory outside the pool.
    return Buffer.from(hmac.digest('binary'), 'binary').toString('base64url', 0, MAC_BYTES)
  }
}
