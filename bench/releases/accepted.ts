import type { Accepted } from './judge.js'

const RESET = 'A reset first asks for hits that have not arrived yet. 0.3.0 removed only those that it knew'

/** The differences from earlier releases that do not fail the check. Each has its cause in the design, and none in the seed. */
export const ACCEPTED: readonly Accepted[] = [
  { scenario: 'rate-limit 3 hot busy', result: 'bytes', atMost: 450_000, reason: RESET },
  {
    scenario: 'flexible 3 full broken-link',
    result: 'bytes',
    atMost: 6_000_000,
    reason: 'A full table keeps no tombstones, so each repair lists all its ids',
  },
  {
    scenario: 'rate-limit 3 hot leave',
    result: 'bytes',
    atMost: 100_000,
    reason: RESET,
  },
  {
    scenario: 'rate-limit 3 far broken-link',
    result: 'stale',
    atMost: 1,
    reason:
      'Hits cross a broken link only by repair through the third member. 0.3.0 has this stale read too, but not with every seed',
  },
  {
    scenario: 'pubsub 8 hot broken-link',
    result: 'agreeMs',
    atMost: 15_000,
    reason: 'On the heartbeat ring, a member hears from most others only in turn. That keeps idle members cheap',
  },
]
