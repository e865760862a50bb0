import { Buffer } from 'node:buffer'
import { InvalidOptionError, InvalidStateError } from '../../base/errors.js'
import { decodeNumber } from '../../channel/wire/text.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import { MAX_INACTIVE, type RecordStore } from '../../replication/model/record-store.js'

/** Reserved attribute: when the session ends even if it is used, in milliseconds of the group's clock. */
export const ENDS_AT = '\u0000endsAt'

/** Encodes an interval in whole seconds. Undefined: never. */
export function writeInterval(seconds: number): Uint8Array | undefined {
  if (typeof seconds !== 'number' || Number.isNaN(seconds) || seconds > MAX_INTERVAL_SECONDS) {
    throw new InvalidOptionError('maxInactiveInterval', `seconds up to ${MAX_INTERVAL_SECONDS}`, seconds)
  }
  return seconds <= 0 ? undefined : writeNumber(Math.ceil(seconds))
}

/** A hundred years. Longer times would exceed the range of dates. */
export const MAX_INTERVAL_SECONDS = 3_153_600_000

/** Encodes a whole number as decimal text. */
export function writeNumber(value: number): Uint8Array {
  if (!Number.isSafeInteger(value)) throw new InvalidStateError('a whole number', String(value))
  return Buffer.from(String(value), 'latin1')
}

/** Decodes a number. Undefined if the bytes, which may come from the network, are not a whole number. */
export function readNumber(bytes: Uint8Array | undefined): number | undefined {
  const value = bytes === undefined ? Number.NaN : decodeNumber(bytes)
  return Number.isSafeInteger(value) ? value : undefined
}

/** Whether something was unused for too long. Other members announce accesses late, by up to 5 % of the interval. */
export function isOverdue(idleMs: number, intervalSeconds: number): boolean {
  const intervalMs = intervalSeconds * 1000
  return intervalMs > 0 && idleMs >= intervalMs + Math.min(60_000, intervalMs / 20)
}

/** Whether a record was unused for too long, as far as this store knows. `ageMs`: asks for the moment so long ago. */
export function hasTimedOut(store: Pick<RecordStore, 'idleMs' | 'attribute'>, key: RecordKey, ageMs = 0): boolean {
  return isOverdue((store.idleMs(key) ?? 0) - ageMs, readNumber(store.attribute(key, MAX_INACTIVE)) ?? 0)
}

/**
 * The length of a session's last moment before it expires. A request can need this long to report its access, so one that comes
 * then must extend the session at once, or must not find it.
 */
export function lastMomentMs(intervalMs: number): number {
  return Math.min(2_000, intervalMs / 4)
}

/** As {@link isOverdue}, and also in the last moment before that. */
export function isNearlyOverdue(idleMs: number, intervalSeconds: number): boolean {
  return isOverdue(idleMs + lastMomentMs(intervalSeconds * 1000), intervalSeconds)
}

/** The lifetime of a session whose cookie has this `maxAge`: whole seconds, from 1 to a hundred years. */
export function lifetimeSeconds(maxAgeMs: number): number {
  if (typeof maxAgeMs !== 'number' || Number.isNaN(maxAgeMs)) {
    throw new InvalidOptionError('cookie.maxAge', 'a number of milliseconds', maxAgeMs)
  }
  return Math.min(Math.max(1, Math.ceil(maxAgeMs / 1000)), MAX_INTERVAL_SECONDS)
}
