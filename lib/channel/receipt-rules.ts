import { custom, type OptionRule, wholeNumber } from '../base/options.js'
import type { SendReceipt } from './topic.js'

/** The receipt if no acknowledgement was needed. */
export const NOTHING_WANTED: SendReceipt = Object.freeze({
  outcome: 'met',
  wanted: 0,
  received: 0,
  applied: 0,
  faulty: Object.freeze([]),
})

/** The rule for how many members must acknowledge. */
export const COPIES_RULE: OptionRule<number | 'all'> = custom<number | 'all'>(
  1,
  "a whole number from 0, or 'all'",
  value => value === 'all' || (Number.isSafeInteger(value) && (value as number) >= 0),
)

/** The rule for how long a receipt waits, in milliseconds. */
export const RECEIPT_TIMEOUT_RULE: OptionRule<number> = wholeNumber(1_000, 1, 2_147_483_647)

/** `copies` are those besides the writer's own. That of a client does not count, so one more of the `receivers` takes its place. */
export function copiesOfClient<Copies extends number | 'all' | undefined>(
  copies: Copies,
  receivers: number,
): Copies | number {
  return typeof copies === 'number' && copies < receivers ? copies + 1 : copies
}
