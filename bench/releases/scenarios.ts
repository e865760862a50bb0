/** The parts of the library. `rate-limit` counts approximately, and `flexible` (rate-limiter-flexible) exactly. */
export const PARTS = ['sessions', 'keyv', 'rate-limit', 'flexible', 'presence', 'pubsub', 'rpc'] as const
/** The numbers of members. */
export const SIZES = [3, 8] as const
/** One hot key, values of 100 KB, all keys at once, ten times the keys, and 10 ms between hosts. */
export const COMMON_SHAPES = ['hot', 'large', 'burst', 'many', 'far'] as const
/** At its memory limit, and a new prefix for each call. Each names the parts that it applies to. */
export const STORE_SHAPES = { full: ['keyv', 'rate-limit', 'flexible'], prefixes: ['keyv', 'flexible'] } as const
/** All shapes of load. */
export const SHAPES: readonly ((typeof COMMON_SHAPES)[number] | keyof typeof STORE_SHAPES)[] = [
  ...COMMON_SHAPES,
  'full',
  'prefixes',
]
/** What happens to one member under traffic. `busy`: it is blocked for 800 ms of each second. `slow-disk`: it drains with slow syncs. */
export const INCIDENTS = [
  'none',
  'join',
  'drain',
  'leave',
  'kill',
  'short-pause',
  'long-pause',
  'broken-link',
  'busy',
  'slow-disk',
] as const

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
    return { part, size, shapes: [COMMON_SHAPES[(row + column) % COMMON_SHAPES.length]!], incident }
  }),
)

/** Each of these shapes meets each incident, and its parts take turns. */
const STORE_PAIRS = INCIDENTS.flatMap((incident, row) =>
  (['full', 'prefixes'] as const).map((shape): Scenario => {
    const parts = STORE_SHAPES[shape]
    return { part: parts[(row + 1) % parts.length]!, size: incident === 'leave' ? 8 : 3, shapes: [shape], incident }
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
  [...PAIRS, ...STORE_PAIRS, ...COMBINATIONS].filter(scenario => scenario.incident === incident),
)

/** For example `keyv 3 large+many join`. */
export function titleOf({ part, size, shapes, incident }: Scenario): string {
  return `${part} ${size} ${shapes.join('+')} ${incident}`
}
