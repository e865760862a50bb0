/** So many members that are gone are remembered for long. */
const PAST_MAX = 32
/** Any number is remembered for this long, so that the news of a mass failure reaches everybody. */
const ALL_KEPT_MS = 60_000

/**
 * Which of these members that are gone to forget: all but the last few. Containers get a new name at each start, so a limit of
 * time alone would let memory and traffic grow with the rate of restarts.
 */
export function surplusOf<T>(past: readonly T[], awayMs: (member: T) => number): T[] {
  if (past.length <= PAST_MAX) return []
  const lastFirst = past.toSorted((a, b) => awayMs(a) - awayMs(b))
  return lastFirst.slice(PAST_MAX).filter(member => awayMs(member) > ALL_KEPT_MS)
}
