import type { Accepted } from './judge.js'

/** The differences from earlier releases that do not fail the check. */
export const ACCEPTED: readonly Accepted[] = []
