import { InvalidOptionError } from '../../base/errors.js'
import { accepted, type OptionRule, oneOf, wholeNumber } from '../../base/options.js'

/** The longest key of counters. */
export const KEY_LENGTH_MAX = 1_024
/** The rule for `windowMs`. */
export const WINDOW: OptionRule<number> = wholeNumber(0, 1, 366 * 86_400_000)
const AMOUNT = wholeNumber(0, -(2 ** 40), 2 ** 40)
const KIND = oneOf('get', 'get', 'add', 'set', 'delete')
const DURATION: OptionRule<number> = {
  expected: 'a number of milliseconds that is not negative',
  fallback: 0,
  accepts: value => typeof value === 'number' && value >= 0,
}
/** The latest time of a `Date`. What would end later never ends. */
const END_MAX = 8.64e15

/** One atomic step on the window of a key. */
export interface WindowStep {
  readonly kind: 'get' | 'add' | 'set' | 'delete'
  /** The length of a window that this step begins. May be Infinity. */
  readonly ms?: number
  /** Whether a window that `add` begins ends at a multiple of `ms`. */
  readonly isAligned?: boolean
  /** A count above `limit` begins a block, which ends independently of the window. */
  readonly block?: { readonly limit: number; readonly ms: number }
}

/** The length of an aligned window, or a step on the key's own. */
export type Operation = number | WindowStep

/**
 * The state after a step, or before a deletion. Without a window or block, its time left is 0. For a step without `block`, a window
 * that `set` has begun counts as the block.
 */
export type WindowState = [count: number, endMs: number, leftMs: number, blockLeftMs: number]

/** @throws {InvalidOptionError} */
export function checkKeyAndAmount(key: unknown, by: unknown): void {
  if (typeof key !== 'string' || key.length > KEY_LENGTH_MAX) {
    const given = typeof key === 'string' ? `${key.length} characters` : key
    throw new InvalidOptionError('key', `a string of up to ${KEY_LENGTH_MAX} characters`, given)
  }
  accepted(AMOUNT, by, 'by')
}

/** @throws {InvalidOptionError} for a hit that cannot be counted */
export function checkHit(key: unknown, by: unknown, operation: unknown): void {
  checkKeyAndAmount(key, by)
  if (typeof operation !== 'object' || operation === null) return void accepted(WINDOW, operation, 'windowMs')
  const { kind, ms = 0, block } = operation as WindowStep
  accepted(KIND, kind, 'kind')
  accepted(DURATION, ms, 'duration')
  accepted(DURATION, block?.ms ?? 0, 'blockDuration')
}

/** The nearest `Date`, also for a window without an end. */
export function dateOf(endMs: number): Date {
  return new Date(Math.min(endMs, END_MAX))
}

/** The end of a window with this start and length. */
export function endAfter(startMs: number, ms: number): number {
  const endMs = startMs + Math.ceil(ms || 1)
  return endMs > END_MAX ? Infinity : endMs
}

/** The operation that reads the count which another one changes. */
export function readOf(operation: Operation): Operation {
  return typeof operation === 'number' ? operation : { kind: 'get' }
}
