/** The parts of the library. `rate-limit` counts approximately, and `flexible` (rate-limiter-flexible) exactly. */
export const PARTS = ['sessions', 'keyv', 'rate-limit', 'flexible', 'presence', 'pubsub', 'rpc'] as const
/** The numbers of members. */
export const SIZES = [3, 8] as const
/** One hot key, values of 100 KB, all keys at once, ten times the keys, and 10 ms between hosts. */
export const SHAPES = ['hot', 'large', 'burst', 'many', 'far'] as const
/** What happens to one member under traffic. */
export const INCIDENTS = ['none', 'join', 'drain', 'leave', 'kill', 'short-pause', 'long-pause', 'broken-link'] as const

/** One row of the table. */
export interface Scenario {
  readonly part: (typeof PARTS)[number]
  readonly size: (typeof SIZES)[number]
  readonly shapes: readonly (typeof SHAPES)[number][]
  readonly incident: (typeof INCIDENTS)[number]
}

/** Each part meets each incident. Sizes and shapes rotate, which covers all other pairs. */
const PAIRS = INCIDENTS.flatMap((incident, row) =>
  PARTS.map((part, column): Scenario => {
    // Eight members take much longer to simulate, so each incident has them once.
    const size = column === (row + 5) % PARTS.length ? 8 : 3
    return { part, size, shapes: [SHAPES[(row + column) % SHAPES.length]!], incident }
  }),
)

/** Known weak spots that need more than a pair. */
const COMBINATIONS: readonly Scenario[] = [
  { part: 'keyv', size: 3, shapes: ['large', 'burst', 'many', 'far'], incident: 'none' },
  { part: 'keyv', size: 3, shapes: ['large', 'many', 'far'], incident: 'join' },
  { part: 'keyv', size: 3, shapes: ['large', 'many'], incident: 'long-pause' },
  { part: 'flexible', size: 3, shapes: ['hot', 'burst'], incident: 'none' },
  { part: 'pubsub', size: 8, shapes: ['hot'], incident: 'broken-link' },
  { part: 'rpc', size: 3, shapes: ['large', 'burst', 'far'], incident: 'none' },
]

/** Those without an incident come first. Some warnings come once per process, and an incident must not use them up. */
export const SCENARIOS: readonly Scenario[] = INCIDENTS.flatMap(incident =>
  [...PAIRS, ...COMBINATIONS].filter(scenario => scenario.incident === incident),
)

/** For example `keyv 3 large+many join`. */
export function titleOf({ part, size, shapes, incident }: Scenario): string {
  return `${part} ${size} ${shapes.join('+')} ${incident}`
}
