import type { Accepted } from './judge.js'

const OWNERS =
  'Calls fail while the owner of their key is unreachable. The seed decides the owners, and which build fails more'

/** The differences from earlier releases that do not fail the check. */
export const ACCEPTED: readonly Accepted[] = [
  { scenario: 'flexible 3 far long-pause', result: 'failed', atMost: 12, reason: OWNERS },
  { scenario: 'flexible 3 hot broken-link', result: 'failedReads', atMost: 23, reason: OWNERS },
  {
    scenario: 'rate-limit 3 far broken-link',
    result: 'stale',
    atMost: 1,
    reason: 'The repair ends within 100 ms after the read. With most other seeds, 0.3.0 has this stale read too',
  },
  {
    scenario: 'rate-limit 3 hot leave',
    result: 'bytes',
    atMost: 100_000,
    reason: 'A reset first asks for hits that have not arrived yet. 0.3.0 removed only those that it knew',
  },
  {
    scenario: 'pubsub 8 hot broken-link',
    result: 'agreeMs',
    atMost: 15_000,
    reason: 'On the heartbeat ring, a member hears from most others only in turn. That keeps idle members cheap',
  },
]
