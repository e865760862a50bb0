import { types } from 'node:util'
import { isBlock } from '../../../base/options.js'
import { decodeText, encodeText } from '../../../channel/wire/text.js'
import { encodeValue } from '../../../channel/wire/value-codec.js'
import { RESERVED_PREFIX } from '../../../sessions/session/attribute-scope.js'
import type { DeltaManager } from '../../../sessions/session/delta-manager.js'
import { digestOf } from '../../../sessions/session/ids/history-table.js'
import type { Session } from '../../../sessions/session/session.js'
import { restoredCookie } from '../express-cookie.js'
import {
  COOKIE,
  type CookieData,
  type IdleTimeouts,
  sameButExpiry,
  setIdleTimeout,
  storedCookieOf,
} from '../stored-cookie.js'
import { missingLifetime } from './options.js'

/**
 * Reserved attribute of a session that an old store has too. Other applications in the cluster have sessions without it. Its parts:
 * the tag of the migration, a digest of what the old store had before this write, a number that differs for each write, and
 * {@link UNUSED} if no request has used this copy.
 */
export const MIGRATED = '\u0000migrated'
/** Such a copy may be that of another application's session. */
export const UNUSED = 'unused'

/** The attributes of a session, and `cookie`. */
export type OldData = Readonly<Record<string, unknown>>

type WallClock = Pick<DeltaManager, 'wallMs'>

/** The parts of {@link MIGRATED}. */
export function markIn(bytes: Uint8Array | undefined): string[] {
  return bytes === undefined ? [] : decodeText(bytes).split(' ')
}

/** Sets {@link MIGRATED}. */
export function setMark(view: Session, ...parts: readonly (string | number)[]): void {
  view.setReserved(MIGRATED, encodeText(parts.join(' ')))
}

/** A digest of the id and the attributes. Throws a TypeError for a value that JSON cannot hold. */
export function stateOf(view: Session): string {
  return digestOf(`${view.id} ${jsonOf(Object.fromEntries(view.entries()))}`)
}

/** The session as express-session would pass it to a store now. */
export function oldDataOf(view: Session, clock: WallClock): OldData {
  const cookie = restoredCookie(clock, storedCookieOf(view)?.data ?? { expires: null }, 0)
  return { ...Object.fromEntries(view.entries()), cookie }
}

/** `data`, but with the old store's own value for each attribute that is the same as JSON. Those can have types, such as ObjectId. */
export function withOldValues(data: OldData, old: OldData | undefined): OldData {
  const isSame = (name: string): boolean => name !== 'cookie' && jsonOf(old?.[name]) === jsonOf(data[name])
  return Object.fromEntries(Object.keys(data).map(name => [name, isSame(name) ? old?.[name] : data[name]]))
}

/** The class of an object in `data` that the cluster stores as the result of its `toJSON`, such as ObjectId. */
export function convertedClassIn({ cookie, ...attributes }: OldData): string | undefined {
  let found: string | undefined
  JSON.stringify(attributes, function (this: OldData, name, json) {
    const value = this[name]
    if (isBlock(value) && value !== json && !types.isDate(value) && !ArrayBuffer.isView(value))
      found = value.constructor?.name
    return typeof json === 'bigint' ? undefined : json
  })
  return found
}

/** Changes a view to match the old store, and returns whether it has differed. */
export function matchOld(view: Session, data: OldData, clock: WallClock, timeouts: IdleTimeouts): boolean {
  const { cookie, ...attributes } = data
  const removed = view.names().filter(name => !Object.hasOwn(attributes, name) && jsonOf(view.get(name)) !== undefined)
  const changed = Object.entries(attributes).filter(
    ([name, value]) => !name.startsWith(RESERVED_PREFIX) && jsonOf(value) !== jsonOf(view.get(name)),
  )
  for (const name of removed) view.delete(name)
  for (const [name, value] of changed) view.set(name, value)
  return matchCookie(view, Object(cookie), clock, timeouts) || removed.length + changed.length > 0
}

/** The date in `expires` says nothing, because stores renew only their key or row. */
function matchCookie(view: Session, old: CookieData, clock: WallClock, timeouts: IdleTimeouts): boolean {
  const lifetimeMs = Number(old.originalMaxAge) > 0 ? Number(old.originalMaxAge) : null
  const { data } = restoredCookie(clock, { ...old, originalMaxAge: lifetimeMs, expires: null }, 0)
  const known = storedCookieOf(view)
  const isTooLong = view.maxInactiveInterval > (timeouts.maxInactiveInterval ?? Infinity)
  if (known !== undefined && sameButExpiry(known.data, data) && !isTooLong) return false
  if (lifetimeMs === null && timeouts.ttl === undefined) throw missingLifetime()
  view.setReserved(COOKIE, encodeValue({ data, lifetimeMs }))
  setIdleTimeout(view, lifetimeMs, timeouts)
  return true
}

/** With sorted keys, because a column of the type `jsonb` changes their order. */
function jsonOf(value: unknown): string | undefined {
  const text: string | undefined = JSON.stringify(value)
  return text && JSON.stringify(JSON.parse(text, (_name, one) => (isBlock(one) ? sorted(one) : one)))
}

function sorted(record: object): object {
  return Object.fromEntries(Object.entries(record).sort(([a], [b]) => (a < b ? -1 : 1)))
}
