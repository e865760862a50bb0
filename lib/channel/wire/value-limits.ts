import { MessageTooLargeError } from '../../base/errors.js'

/** How deep the objects in a new value may be nested. msgpackr is recursive, and can fill Node's call stack at about 600 levels. */
export const NESTING_MAX = 256

/** What an encoded value must not exceed. */
export interface ValueLimits {
  readonly bytesMax: number
  /** Default: {@link NESTING_MAX}. */
  readonly nestingMax?: number
  /** Names the value in an error. Default: "The message". */
  readonly subject?: () => string
}

/** Throws a MessageTooLargeError if a value with at least this size and nesting exceeds the limits. */
export function checkValue(limits: ValueLimits, bytes: number, nesting = 0): void {
  const { bytesMax, nestingMax = NESTING_MAX } = limits
  if (bytes <= bytesMax && nesting <= nestingMax) return
  const subject = limits.subject?.() ?? 'The message'
  if (bytes > bytesMax) throw new MessageTooLargeError(subject, undefined, bytesMax)
  throw new MessageTooLargeError(subject, undefined, nestingMax, 'levels of nesting')
}
