import type { ReplicaOptionsInput } from '../../lib/replication/model/options.js'
import { SimRandom } from '../../lib/testing/sim-random.js'
import type { StreamLimits } from '../../lib/testing/sim-stream.js'

/** A span of milliseconds, both ends included. */
export type Span = readonly [least: number, most: number]

/** The paces there are. */
export const PACES = ['usual', 'quick', 'forgetful'] as const

export type PaceName = (typeof PACES)[number]

/** How fast everything goes in a run: the replica's times, the users' and the faults' belong together. */
export interface Pace {
  readonly name: PaceName
  readonly replica: ReplicaOptionsInput
  /** Heartbeat of the replica stack; four missed ones are an absence. */
  readonly heartbeatMs: number
  /** How far clocks that agree may be off, on the replica stack. */
  readonly skewMaxMs: number
  readonly maxInactiveMs: Span
  /** Records in use are used so often; a user who pauses for longer than the gap no longer counts as one. */
  readonly useEveryMs: number
  readonly useGapMs: number
  readonly faultEveryMs: Span
  readonly faultsMs: Span
  readonly cutMs: Span
  readonly downMs: Span
  readonly pauseMs: Span
  readonly longPauseMs: Span
  readonly sampleMs: number
  /** Tolerance of the expiry checker, in addition to the delay of messages. */
  readonly marginMs: number
}

const USUAL: Pace = {
  name: 'usual',
  replica: { tickMs: 100, touchFlushMs: 500 },
  heartbeatMs: 250,
  skewMaxMs: 500,
  maxInactiveMs: [3_000, 6_000],
  useEveryMs: 400,
  useGapMs: 1_000,
  faultEveryMs: [300, 3_000],
  faultsMs: [8_000, 25_000],
  cutMs: [200, 8_000],
  downMs: [100, 5_000],
  pauseMs: [100, 3_000],
  longPauseMs: [3_000, 12_000],
  sampleMs: 500,
  marginMs: 600,
}

/**
 * Records expire within a partition's time and the reserves are small, so that it matters who asked whom and which
 * tombstones are still there; with the usual reserves a wrong expiry takes more chance than a few hundred seeds have.
 */
const QUICK: Pace = {
  name: 'quick',
  replica: {
    tickMs: 20,
    joinTimeoutMs: 300,
    digestIntervalMs: 50,
    reconcileTimeoutMs: 100,
    touchFlushMs: 50,
    granularityMinMs: 20,
    stallFenceMs: 150,
    aloneAfterStallMs: 100,
    checkTimeoutMs: 50,
    expirySlackMs: 100,
    expiryTurnMs: 100,
  },
  heartbeatMs: 50,
  skewMaxMs: 50,
  maxInactiveMs: [500, 2_000],
  useEveryMs: 60,
  useGapMs: 300,
  faultEveryMs: [100, 1_500],
  faultsMs: [4_000, 10_000],
  cutMs: [50, 3_000],
  downMs: [50, 1_000],
  pauseMs: [20, 400],
  longPauseMs: [400, 3_000],
  sampleMs: 100,
  marginMs: 100,
}

/**
 * Quick, and members that are cut off are soon forgotten and their origins closed. Some rules matter only then, and a seed
 * hardly ever draws both settings. It never draws this pace: it has to be asked for.
 */
const FORGETFUL: Pace = {
  ...QUICK,
  name: 'forgetful',
  replica: { ...QUICK.replica, forgetMemberAfterMs: 1_000, originsMax: 0 },
}

const BY_NAME: { readonly [name in PaceName]: Pace } = { usual: USUAL, quick: QUICK, forgetful: FORGETFUL }

/** Half of the seeds are quick, unless a pace is asked for. */
export function drawPace(random: SimRandom, wanted?: PaceName): Pace {
  const drawn = random.chance(0.5) ? 'quick' : 'usual'
  const pace = BY_NAME[wanted ?? drawn]
  const replica: ReplicaOptionsInput = {
    ...drawBounds(random),
    granularityMinMs: random.pick([300, 1_000]),
    retireOriginAfterMs: random.pick([1_000, 2_000, 86_400_000]),
    forgetMemberAfterMs: random.chance(0.2) ? 1_000 : 3_600_000,
    ...pace.replica,
  }
  return { ...pace, replica }
}

/**
 * The bounds of a replica's collections. A run has few records, so it never reaches the usual bounds. In half of the
 * seeds each bound is therefore tiny with a probability of one half.
 */
function drawBounds(random: SimRandom): ReplicaOptionsInput {
  const isTight = random.chance(0.5)
  const bound = (usual: number, ...tiny: readonly number[]): number => {
    const drawn = random.pick(tiny)
    return random.chance(0.5) && isTight ? drawn : usual
  }
  return {
    ringBytes: bound(16_777_216, 0, 1_000, 4_000, 20_000),
    chunkBytes: bound(49_152, 100, 500, 4_000),
    tombstonesMax: bound(100_000, 1, 5, 20),
    seenRangesMax: bound(1_024, 4, 8, 64),
    unpackedRecordsMax: bound(20_000, 1, 8),
    originsMax: bound(128, 0),
    fetchesMax: bound(256, 1, 4),
    donationsMax: bound(2, 1),
  }
}

/**
 * How the simulated systems treat connections. In half of the seeds a system takes so few bytes from a writer before the
 * reader has read them that messages wait behind each other. Some systems give up a silent connection soon, others only
 * after a quarter of an hour. The draws come from a generator of their own, so they change nothing else that a seed draws.
 */
export function drawStreamLimits(seed: number): Pick<StreamLimits, 'windowBytes' | 'stallTimeoutMs'> {
  const random = new SimRandom(`${seed}/windows`)
  const windowBytes = random.pick([1_024, 4_096, 262_144, 262_144])
  return { windowBytes, stallTimeoutMs: random.pick([20_000, 900_000]) }
}
