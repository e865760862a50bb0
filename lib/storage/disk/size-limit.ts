import type { Clock } from '../../base/runtime/runtime.js'
import { sleep } from '../../base/runtime/time-limit.js'
import type { PersistedCopy } from '../../replication/repair/persisted-copy.js'
import { isSession } from './housekeeping.js'
import type { PersistedFile } from './persisted-file.js'

/** Sessions end until this part of the limit is left, so that the next one does not begin another compaction. */
const TARGET = 0.95
/** An access on another member may be unknown here for this long. */
const UNUSED_MS = 120_000
/** What the database adds to an entry at most: checksums, lengths, index and filter. */
const ENTRY_BYTES = 32
/** Sessions that end in one round, and without a pause. */
const ROUND_MAX = 100_000
const BURST_MAX = 500
const PAUSE_MS = 20

interface SizeLimitDeps {
  readonly clock: Clock
  readonly maxBytes: number
  readonly scopes: ReadonlyMap<string, { readonly copy: PersistedCopy | undefined }>
  stored(): Promise<boolean>
  warn(text: string): void
}

interface Candidate {
  readonly scope: string
  readonly key: string
  readonly bytes: number
  readonly usedAtMs: number
}

/** Keeps the file below `maxBytes`: by compaction, and if that is not enough, by ending the least recently used sessions. */
export class SizeLimit {
  readonly #deps: SizeLimitDeps
  /** Rounds in a row that have ended sessions. */
  #rounds = 0

  constructor(deps: SizeLimitDeps) {
    this.#deps = deps
  }

  async enforce(file: PersistedFile): Promise<void> {
    const { maxBytes, stored, warn } = this.#deps
    const rounds = this.#rounds
    this.#rounds = 0
    if ((await file.bytes()) <= maxBytes || !(await stored())) return
    const { oldest, liveBytes } = await this.#scan(file)
    await file.compact()
    // Writes during the compaction have left new garbage.
    const bytes = Math.min(await file.bytes(), liveBytes)
    if (bytes <= maxBytes) return
    warn('It has more than maxBytes, so the sessions end that were not used for longest')
    // The oldest sessions may compress worse than the others. So the first round takes them for uncompressed.
    const compression = Math.min(2 ** rounds, liveBytes / bytes)
    await this.#end(oldest, (bytes - TARGET * maxBytes) * compression)
    if (oldest.length > 0) this.#rounds = rounds + 1
  }

  async #scan(file: PersistedFile): Promise<{ oldest: Candidate[]; liveBytes: number }> {
    let oldest: Candidate[] = []
    let liveBytes = 0
    for (const scope of [...this.#deps.scopes.keys()]) {
      for await (const some of file.entries(`${scope}/`)) {
        const copy = this.#deps.scopes.get(scope)?.copy
        const nowMs = this.#deps.clock.monotonic()
        for (const [inFile, entry] of some) {
          const key = inFile.slice(scope.length + 1)
          const idleMs = copy?.idleMsOf(key)
          if (copy === undefined || idleMs === undefined) continue
          const bytes = inFile.length + entry.length + ENTRY_BYTES
          liveBytes += bytes
          if (idleMs >= UNUSED_MS && isSession(copy, key)) oldest.push({ scope, key, bytes, usedAtMs: nowMs - idleMs })
        }
        if (oldest.length > 2 * ROUND_MAX) oldest = oldestOf(oldest)
      }
    }
    return { oldest: oldestOf(oldest), liveBytes }
  }

  async #end(oldest: readonly Candidate[], excessBytes: number): Promise<void> {
    let freed = 0
    for (const [index, { scope, key, bytes }] of oldest.entries()) {
      if (freed >= excessBytes) return
      if (index % BURST_MAX === BURST_MAX - 1) await sleep(this.#deps.clock, PAUSE_MS)
      const copy = this.#deps.scopes.get(scope)?.copy
      // A copy that is catching up does not know the last accesses.
      if (copy?.isCurrent !== true) return
      const idleMs = copy.idleMsOf(key)
      if (idleMs !== undefined && idleMs < UNUSED_MS) continue
      // A session that has ended meanwhile counts, because other members with the same limit choose the same ones.
      freed += bytes
      if (idleMs !== undefined) copy.end(key)
    }
  }
}

function oldestOf(candidates: Candidate[]): Candidate[] {
  return candidates.sort((a, b) => a.usedAtMs - b.usedAtMs).slice(0, ROUND_MAX)
}
