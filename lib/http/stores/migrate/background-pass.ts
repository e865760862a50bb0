import { InvalidOptionError } from '../../../base/errors.js'
import type { Clock } from '../../../base/runtime/runtime.js'
import { Warnings } from '../../../base/warnings.js'
import type { DeltaManager } from '../../../sessions/session/delta-manager.js'
import { isTemporary } from '../../../sessions/session/temporary.js'
import { type IdSource, type List, Listing } from './listing.js'
import type { MigrationStatus, MigrationsDeps } from './migrations.js'
import { withoutSessions } from './store-errors.js'

/** At most 250 sessions per second, and on fewer connections than a usual pool has. */
const BATCH = 5
const BATCH_MS = 20
const PAUSE_MS = 3_000
/** How often a pass tries a session during an outage. After that the next pass begins. */
const ATTEMPTS = 30
/** A request that has written one side gets so long to write the other. */
export const GRACE_MS = 1_000
/** After the first pass, a member spends about this share of a core on passes. */
const CPU_SHARE = 0.1
/** A batch or a list can wait for long, and the CPU time of requests would count meanwhile. */
const [BATCH_CPU_MAX_MS, LIST_CPU_MAX_MS] = [200, 2_000]

/** What a check has found. `used`: the old store has the session, and a request has used its copy. `no room`: it was not copied. */
export type Finding = 'used' | 'unused' | 'no room' | 'absent'

interface PassDeps extends Pick<MigrationsDeps, 'clock' | 'random'> {
  readonly sessions: DeltaManager
  readonly prefix: string
  /** The ids in the old store, without the prefix. */
  readonly listOld: IdSource
  /** Makes the cluster's copy match the old store. */
  check(id: string): Promise<Finding>
}

/** When a pass began, and the sessions that the cluster had then. */
interface Start {
  readonly startedAtMs: number
  readonly copied: ReadonlySet<string>
}

/** In step 1, checks all sessions again and again, because servers of step 0 write only to the old store. */
export class BackgroundPass {
  last: MigrationStatus['lastFullPass']
  /** Why the last pass was given up, or has skipped sessions for a reason that the operator can remove. */
  problem: string | undefined
  readonly #deps: PassDeps
  readonly #warnings: Warnings
  readonly #listing: Listing<Start>
  /** Whether a list has had, or has lacked, a session that requests use. One that has lacked any is not trusted again. */
  #isListConfirmed = false
  #isListIncomplete = false
  #missingTtl: string | undefined

  constructor(deps: PassDeps) {
    this.#deps = deps
    this.#warnings = new Warnings(deps.clock)
    this.#listing = new Listing(deps.clock, deps.listOld)
    void this.#repeat()
  }

  get #isStopped(): boolean {
    return this.#deps.sessions.isStopped
  }

  async #repeat(): Promise<void> {
    const { clock } = this.#deps
    // The application may still be connecting its store.
    await pause(clock, GRACE_MS)
    while (!this.#isStopped) {
      const startMs = clock.monotonic()
      try {
        await this.#pass()
        this.problem = this.#missingTtl
      } catch (error) {
        this.problem = `the background pass has failed: ${(error as Error).message}`
        this.#warn(`Do not begin step 2 yet, because ${this.problem}`, 'pass')
      }
      await pause(clock, Math.max(PAUSE_MS, (clock.monotonic() - startMs) / 10))
    }
  }

  async #pass(): Promise<void> {
    const { clock, prefix, random, sessions } = this.#deps
    const now: Start = { startedAtMs: Math.floor(clock.wall()), copied: new Set(await sessions.scan(prefix)) }
    const list = await this.#paced(0, LIST_CPU_MAX_MS, () => this.#list(now))
    await pause(clock, GRACE_MS)
    const { startedAtMs, copied } = list?.before ?? now
    const ids = [...new Set([...now.copied, ...Array.from(list?.ids ?? [], sid => prefix + sid)])]
    // Members that start together should not copy the same session at the same moment.
    const all = ids.splice(random.uint32() % (ids.length + 1)).concat(ids)
    const counts = { skipped: 0, withoutRoom: 0 }
    const check = async (id: string): Promise<void> => {
      const finding = await this.#check(id)
      if (finding === undefined) counts.skipped++
      if (finding === 'no room') counts.withoutRoom++
      if (finding !== 'used' || list === undefined || !copied.has(id)) return
      if (list.ids.has(id.slice(prefix.length))) this.#isListConfirmed = true
      else this.#isListIncomplete = true
    }
    this.#missingTtl = undefined
    for (let at = 0; at < all.length; at += BATCH) {
      if (this.#isStopped) return
      await this.#paced(BATCH_MS, BATCH_CPU_MAX_MS, () => Promise.all(all.slice(at, at + BATCH).map(check)))
    }
    const includesIdle = list !== undefined && !this.#isListIncomplete && counts.withoutRoom === 0
    this.last = { startedAtMs, includesIdle, isListConfirmed: includesIdle && this.#isListConfirmed, ...counts }
  }

  #list(start: Start): Promise<List<Start> | undefined> {
    return this.#listing.take(start).catch(error => {
      // The store has reported its own failures.
      if (!isTemporary(error))
        this.#warn(`The old sessions cannot be listed: ${withoutSessions(error, []).message}`, 'list')
      return undefined
    })
  }

  /** Takes at least `leastMs`, and after the first pass so long that the work has used only its share of the CPU. */
  async #paced<T>(leastMs: number, cpuMaxMs: number, work: () => Promise<T>): Promise<T> {
    const { clock } = this.#deps
    const [startMs, cpuBeforeMs] = [clock.monotonic(), clock.cpuMs()]
    const result = await work()
    const cpuMs = this.last === undefined ? 0 : Math.min(cpuMaxMs, clock.cpuMs() - cpuBeforeMs)
    await pause(clock, Math.max(0, Math.max(leastMs, cpuMs / CPU_SHARE) - (clock.monotonic() - startMs)))
    return result
  }

  /** Undefined if this session cannot be copied. Rejects if the others cannot either. */
  async #check(id: string, attempt = 1): Promise<Finding | undefined> {
    try {
      return await this.#deps.check(id)
    } catch (error) {
      if (isTemporary(error) && attempt < ATTEMPTS && !this.#isStopped)
        return await pause(this.#deps.clock, GRACE_MS).then(() => this.#check(id, attempt + 1))
      if (isTemporary(error)) throw error
      const { message } = error as Error
      if (error instanceof InvalidOptionError && error.option === 'ttl') this.problem = this.#missingTtl = message
      this.#warn(`A session cannot be copied, so its user will be logged out in step 2: ${message}`, 'skip')
      return undefined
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
