import { getHeapSpaceStatistics } from 'node:v8'
import { Fleet, type Role, type SetUp } from './fleet.js'
import { Visitors } from './visitors.js'

/** A run is measured in so many parts of equal length. */
const PARTS = 10
const IDLE_MS = 10_000
/** Nothing is idle right after a change. */
const CALM_DOWN_MS = 5_000
/** A start can wait for a dark host until this long after the others have missed it, even if another server has stopped since. */
const DARK_MS = 2_000
/** A shorter run checks only the guarantees, because its bounded lists are still filling up at its end. */
export const GROWTH_LIVES_MIN = 1_000
/**
 * An owner of partitions remembers how 10,000 sessions have ended. That list would grow during the whole run, as a leak does.
 * One session ends in each round, and the first server may own only half of them.
 */
const FILLING_ROUNDS = 22_000

/** What one part of a run has cost. */
export interface Figures {
  readonly lives: number
  /** Of the whole simulation, after a garbage collection. */
  readonly heapKiB: number
  readonly idleBytesPerS: number
  /** The mean of all bytes that are sent while a server starts. */
  readonly joinBytes: number
  /** The mean time until a server is ready, unless a host has just gone dark. Such a start may wait for a timeout. */
  readonly startMs: number
  /** The longest time of any start. */
  readonly slowestStartMs: number
}

/** Replaces one server after the other. Returns the figures of each part, and the promises that were broken. */
export async function runLives(
  setUp: SetUp,
  lives: number,
  seed: number,
  collectGarbage: () => void,
): Promise<{ parts: Figures[]; faults: string[] }> {
  const fleet = new Fleet(setUp, seed)
  const visitors = new Visitors(fleet)
  const parts: Figures[] = []
  await fleet.begin()
  if (setUp !== 'delta' && lives >= GROWTH_LIVES_MIN) {
    for (let round = 0; round < FILLING_ROUNDS; round++) {
      await visitors.round()
      await fleet.sim.run(150)
    }
  }
  let darkAtMs = -Infinity
  for (let life = 0; parts.length < PARTS && visitors.faults.length === 0;) {
    const starts = { count: 0, bytes: 0, slowestMs: 0 }
    const plainStarts = { count: 0, ms: 0 }
    const start = async (role: Role): Promise<void> => {
      const { bytes, now } = fleet
      await fleet.start(role)
      starts.count++
      starts.bytes += fleet.bytes - bytes
      starts.slowestMs = Math.max(starts.slowestMs, fleet.now - now)
      if (now - darkAtMs < DARK_MS) return
      plainStarts.count++
      plainStarts.ms += fleet.now - now
    }
    for (; life < (lives * (parts.length + 1)) / PARTS; life++) {
      const old = fleet.next(life)
      const isSuccessorFirst = fleet.random.chance(0.5)
      if (isSuccessorFirst) await start(old.role)
      // Just before the stop, so that a kill meets writes that were only just confirmed.
      await visitors.round()
      const how = fleet.random.pick(['drain', 'drain', 'kill', 'dark'] as const)
      await fleet.stop(old, how)
      if (how === 'dark') darkAtMs = fleet.now
      if (isSuccessorFirst) continue
      await visitors.round()
      await start(old.role)
    }
    await fleet.sim.run(CALM_DOWN_MS)
    const { bytes } = fleet
    await fleet.sim.run(IDLE_MS)
    collectGarbage()
    parts.push({
      lives: life,
      heapKiB: Math.round(heapBytes() / 1_024),
      idleBytesPerS: Math.round(((fleet.bytes - bytes) * 1_000) / IDLE_MS),
      joinBytes: Math.round(starts.bytes / starts.count),
      startMs: Math.round(plainStarts.ms / plainStarts.count),
      slowestStartMs: Math.round(starts.slowestMs),
    })
  }
  return { parts, faults: visitors.faults }
}

/** The figures are noisy, because they depend on who was replaced last, and how. */
const NOISE = 1.25
/** The simulator keeps each host, its name and a few links. */
const SIMULATOR_KIB_PER_LIFE = 1
/** For tables and caches that have a limit, but fill slowly. */
const FILLING_KIB = 1_024

/** Says which figures still grow. The first parts do not count, because the bounded lists fill up in them. */
export function growthOf(parts: readonly Figures[]): string[] {
  /** Of three parts: 0 gives the least value, 1 the median. */
  const ranked = (from: number, name: keyof Figures, rank = 1): number =>
    parts
      .slice(from, from + 3)
      .map(part => part[name])
      .sort((a, b) => a - b)[rank]!
  const meanStartMs = (from: number): number =>
    Math.round(parts.slice(from, from + 3).reduce((sum, part) => sum + part.startMs, 0) / 3)
  const [middle, end] = [PARTS - 6, PARTS - 3]
  const allowedKiB = FILLING_KIB + SIMULATOR_KIB_PER_LIFE * (ranked(end, 'lives') - ranked(middle, 'lives'))
  return (['heapKiB', 'idleBytesPerS', 'joinBytes', 'startMs', 'slowestStartMs'] as const).flatMap(name => {
    // An idle group now and then closes origins, and then compares its records.
    const rank = name === 'idleBytesPerS' ? 0 : 1
    // A few slow starts decide the figure of one part, so all starts of the three parts count together.
    const [before, after] =
      name === 'startMs' ? [meanStartMs(middle), meanStartMs(end)] : [ranked(middle, name), ranked(end, name, rank)]
    const limit = name === 'heapKiB' ? before + allowedKiB : before * NOISE
    return after > limit ? [`${name} grows from ${before} to ${after}`] : []
  })
}

/** Without compiled code, and without buffers: they come and go in blocks of a megabyte, and each that stays has an object here. */
function heapBytes(): number {
  const spaces = getHeapSpaceStatistics().filter(({ space_name: name }) => !/code|trusted/.test(name))
  return spaces.reduce((sum, space) => sum + space.space_used_size, 0)
}
