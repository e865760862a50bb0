import type { Buffer } from 'node:buffer'
import { encodeText } from '../../channel/wire/text.js'
import { encodeValue } from '../../channel/wire/value-codec.js'
import { type AttributeWrites, MAX_INACTIVE } from '../../replication/model/record-store.js'
import { RESERVED_PREFIX } from '../../sessions/session/attribute-scope.js'
import { COOKIE, type CookieData, cookieFrom } from '../../sessions/session/library-cookie.js'
import { CREATED, ENDS_AT, PUBLIC_ID } from '../../sessions/session/session.js'
import type { SessionCodec } from '../../sessions/session/session-codec.js'
import { lifetimeSeconds, writeInterval, writeNumber } from '../../sessions/session/session-numbers.js'

/** A session as another library has stored it. */
export interface FormerSession {
  readonly text: Buffer
  /** How long its key or row still lives. -1: it does not expire. */
  readonly ttlMs: number
}

/** What a session gets when it is taken over. */
export interface TakeOver {
  readonly codec: SessionCodec
  /** This host's clock, and the group's. */
  readonly wallMs: number
  readonly clusterMs: number
  /** The cluster's options. */
  readonly maxInactiveInterval: number
  readonly maxLifetime: number
  /** How long the old key or row still lives. Default: -1, it does not expire. */
  readonly ttlMs?: number
}

/** Turns a session of another library into ours. Undefined if the text is no session. */
export type ReadFormer = (id: string, text: Buffer, how: TakeOver) => AttributeWrites | undefined

/** Reads the JSON that the stores of express-session write. */
export function readExpressSession(id: string, bytes: Buffer, how: TakeOver): AttributeWrites | undefined {
  const data = parsed(bytes)
  if (data === undefined) return undefined
  const { codec, wallMs, clusterMs, maxLifetime } = how
  const { cookie: given, ...attributes } = data
  const cookie = cookieFrom(withRealExpiry(Object(given), how), wallMs, true)
  const seconds = cookie.lifetimeMs === null ? how.maxInactiveInterval : lifetimeSeconds(cookie.lifetimeMs)
  const writes = new Map<string, Uint8Array | undefined>([
    [PUBLIC_ID, encodeText(id)],
    [CREATED, writeNumber(Math.round(wallMs))],
    [COOKIE, encodeValue(cookie)],
    [MAX_INACTIVE, writeInterval(seconds)],
  ])
  if (maxLifetime > 0) writes.set(ENDS_AT, writeNumber(Math.ceil(clusterMs) + maxLifetime * 1_000))
  for (const [name, value] of Object.entries(attributes)) {
    if (!name.startsWith(RESERVED_PREFIX)) writes.set(name, codec.encode(value))
  }
  return writes
}

/** A touch renews only the key or row, so the date in the JSON is that of the last write. A date without an age never moves. */
function withRealExpiry(cookie: CookieData, { wallMs, ttlMs = -1 }: TakeOver): CookieData {
  const { expires, originalMaxAge } = cookie
  if (!expires || typeof originalMaxAge !== 'number') return cookie
  return { ...cookie, expires: new Date(wallMs + (ttlMs < 0 ? originalMaxAge : Math.min(ttlMs, originalMaxAge))) }
}

function parsed(bytes: Buffer): Readonly<Record<string, unknown>> | undefined {
  try {
    const data: unknown = JSON.parse(bytes.toString())
    return typeof data === 'object' && data !== null ? (data as Record<string, unknown>) : undefined
  } catch {
    return undefined
  }
}
