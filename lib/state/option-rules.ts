import { flag, type OptionRule, oneOf, type RulesOf, wholeNumber } from '../base/options.js'

// The stores check these at once, although their cluster may start later.

export { NAME_RULE } from '../channel/application-topics.js'
/** The options of a map. */
export const MAP_RULES: RulesOf<{ maxSize: number; persist: boolean }> = {
  maxSize: wholeNumber(0, 0, 10_000_000),
  persist: flag(true),
}
/** The options of counters. */
export const COUNTERS_RULES: RulesOf<{ maxSize: number; persist: boolean; flushMs: number }> = {
  ...MAP_RULES,
  flushMs: wholeNumber(20, 0, 60_000),
}
/** The options of presence. */
export const PRESENCE_RULES: RulesOf<{ maxBytes: number }> = { maxBytes: wholeNumber(0, 0, Number.MAX_SAFE_INTEGER) }
/** The option `window` of counts. */
export const WINDOW_KIND: OptionRule<string> = oneOf('aligned', 'aligned', 'first-hit')
/** The options of a leader. */
export const LEADER_RULES: RulesOf<{ quorum: number }> = { quorum: wholeNumber(0, 0, 1_024) }
