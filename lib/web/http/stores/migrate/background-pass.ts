import { InvalidOptionError } from '../../../../base/errors.js'
import type { Clock } from '../../../../base/runtime/runtime.js'
import { Warnings } from '../../../../base/warnings.js'
import { isTemporary } from '../../../../sessions/session/temporary.js'
import type { MigrationStatus, MigrationsDeps } from './migrations.js'

/** At most 250 sessions per second, and on fewer connections than a usual pool has. */
const BATCH = 5
const BATCH_MS = 20
const PAUSE_MS = 3_000
/** How often a pass tries a session during an outage. After that the next pass begins. */
const ATTEMPTS = 30
/** A request that has written one side gets so long to write the other. */
export const GRACE_MS = 1_000

interface PassDeps extends Pick<MigrationsDeps, 'clock' | 'random' | 'sessions'> {
  readonly prefix: string
  /** The ids in the old store, without the prefix. Undefined if it cannot list them. */
  listOld(): Promise<readonly string[] | undefined>
  /** Makes the cluster's copy match the old store. */
  check(id: string): Promise<unknown>
}

/** In step 1, checks all sessions again and again, because servers of step 0 write only to the old store. */
export class BackgroundPass {
  last: MigrationStatus['lastFullPass']
  /** Why the last pass was given up. */
  problem: string | undefined
  readonly #deps: PassDeps
  readonly #warnings: Warnings

  constructor(deps: PassDeps) {
    this.#deps = deps
    this.#warnings = new Warnings(deps.clock)
    void this.#repeat()
  }

  get #isStopped(): boolean {
    return this.#deps.sessions.isStopped === true
  }

  async #repeat(): Promise<void> {
    const { clock } = this.#deps
    // The application may still be connecting its store.
    await pause(clock, GRACE_MS)
    while (!this.#isStopped) {
      const startMs = clock.monotonic()
      try {
        await this.#pass()
        this.problem = undefined
      } catch (error) {
        this.problem = `the background pass has failed: ${(error as Error).message}`
        this.#warn(`Do not begin step 2 yet, because ${this.problem}`, 'pass')
      }
      await pause(clock, Math.max(PAUSE_MS, (clock.monotonic() - startMs) / 10))
    }
  }

  async #pass(): Promise<void> {
    const { clock, prefix, random, sessions } = this.#deps
    const startedAtMs = Math.floor(clock.wall())
    const listed = await this.#deps.listOld()
    const unique = new Set(await sessions.scan?.(prefix))
    for (const sid of listed ?? []) unique.add(prefix + sid)
    const ids = [...unique]
    // Members that start together should not copy the same session at the same moment.
    const all = ids.splice(random.uint32() % (ids.length + 1)).concat(ids)
    await pause(clock, GRACE_MS)
    let skipped = 0
    for (let at = 0; at < all.length; at += BATCH) {
      if (this.#isStopped) return
      const checks = Promise.all(all.slice(at, at + BATCH).map(id => this.#check(id)))
      const [results] = await Promise.all([checks, pause(clock, BATCH_MS)])
      skipped += results.filter(isChecked => !isChecked).length
    }
    this.last = { startedAtMs, includesIdle: listed !== undefined, skipped }
  }

  /** Resolves to false if this session cannot be copied. Rejects if the others cannot either. */
  async #check(id: string, attempt = 1): Promise<boolean> {
    try {
      await this.#deps.check(id)
      return true
    } catch (error) {
      if (isTemporary(error) && attempt < ATTEMPTS && !this.#isStopped)
        return await pause(this.#deps.clock, GRACE_MS).then(() => this.#check(id, attempt + 1))
      if (isTemporary(error) || (error instanceof InvalidOptionError && error.option === 'ttl')) throw error
      this.#warn(
        `A session cannot be copied, so its user will be logged out in step 2: ${(error as Error).message}`,
        'skip',
      )
      return false
    }
  }

  #warn(text: string, kind: string): void {
    if (!this.#isStopped) this.#warnings.emit('TRIBELINE_MIGRATION', text, kind)
  }
}

/** Unlike `sleep`, it lets the process exit. */
export function pause(clock: Clock, ms: number): Promise<void> {
  return new Promise(resolve => void clock.setTimer(ms, resolve))
}
