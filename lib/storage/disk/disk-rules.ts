import { custom, type RulesOf, wholeNumber } from '../../base/options.js'

/** Options of `diskStorage`. */
export interface DiskStorageOptions {
  /** The folder for the sessions. Each member needs its own. It is made if it is missing. A start fails if it is unwritable. */
  readonly path: string
  /**
   * Changes are written after this many milliseconds at the latest, 10 to 60,000. If all members are killed at the same moment,
   * the changes of this time can be lost. Logouts are written at once. Default: 100.
   */
  readonly syncMs?: number
  /**
   * When a member starts again, it waits this many milliseconds for the members that were there when its file was last written,
   * up to 3,600,000. They may know of logouts that this member missed. Then it starts without them. Default: 10,000.
   */
  readonly awaitMembersMs?: number
  /**
   * A member starts without its file if that was last written more than this many milliseconds ago, and another host may have run
   * since, 60,000 to 2,419,200,000. Its sessions may have ended there. Otherwise it uses a file of any age.
   * Default: 86,400,000, a day.
   */
  readonly startupClearAfterMs?: number
  /**
   * Sessions that were not accessed for so many milliseconds are passivated: they leave the memory and stay on disk until
   * their next access (JEUS: passivation-to). Default: 0, they stay in memory.
   */
  readonly passivateAfterMs?: number
  /** If the sessions in memory have more bytes than this, the least recently used are passivated. Default: 0, no limit. */
  readonly memoryMaxBytes?: number
  /** Which part of the sessions leaves the memory above `memoryMaxBytes`, 0.01 to 1. Default: 0.2. */
  readonly passivationRatio?: number
  /**
   * Sessions without an idle limit end after so many milliseconds without access, at least 3,600,000 (JEUS: removal-to). Default: 0,
   * they never end. An access on any member counts.
   */
  readonly removeAfterMs?: number
  /** If the compacted database has more bytes than this, the least recently used sessions end. Default: 0, no limit. */
  readonly maxBytes?: number
}

const YEAR_MS = 31_536_000_000

/** In a file of their own, so that `createCluster` can check `persist` without loading the storage. */
export const DISK_RULES: RulesOf<Required<DiskStorageOptions>> = {
  path: custom('', 'the name of a folder', value => typeof value === 'string' && value !== ''),
  syncMs: wholeNumber(100, 10, 60_000),
  awaitMembersMs: wholeNumber(10_000, 0, 3_600_000),
  startupClearAfterMs: wholeNumber(86_400_000, 60_000, 2_419_200_000),
  passivateAfterMs: wholeNumber(0, 0, YEAR_MS),
  memoryMaxBytes: wholeNumber(0, 0, Number.MAX_SAFE_INTEGER),
  passivationRatio: custom(
    0.2,
    'a number from 0.01 to 1',
    value => typeof value === 'number' && value >= 0.01 && value <= 1,
  ),
  removeAfterMs: custom(
    0,
    `0, or a whole number from 3600000 to ${YEAR_MS}`,
    value => value === 0 || (Number.isInteger(value) && (value as number) >= 3_600_000 && (value as number) <= YEAR_MS),
  ),
  maxBytes: wholeNumber(0, 0, Number.MAX_SAFE_INTEGER),
}
