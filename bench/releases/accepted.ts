import type { Accepted } from './judge.js'

/** The differences from the last release that do not fail the check. Each has its cause in the design, and none in the seed. */
export const ACCEPTED: readonly Accepted[] = []
