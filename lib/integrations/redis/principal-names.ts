import type { Buffer } from 'node:buffer'
import type { Clock } from '../../base/runtime/runtime.js'
import type { RedisLayout } from './layout.js'
import type { RedisLink } from './link/redis-link.js'
import { NAME } from './scripts.js'

const SWEEP_MS = 2_000
const SAMPLE = 20
/** The sweep goes on while a sample has more names than this without sessions. */
const STALE_MAX = 1
const SAMPLES_MAX = 100
/** What `PTTL` returns for a key that does not exist. */
const MISSING = -2

/**
 * The sorted names of the principals that have sessions. A single name cannot expire. So each member checks samples, and removes the
 * names whose lists have expired.
 */
export class PrincipalNames {
  readonly #clock: Clock
  readonly #link: RedisLink
  readonly #layout: RedisLayout
  /** The number of the next sample. Members begin at different places. */
  #sample: number
  #isClosed = false

  constructor(clock: Clock, link: RedisLink, layout: RedisLayout) {
    this.#clock = clock
    this.#link = link
    this.#layout = layout
    this.#sample = Math.floor(clock.wall())
    this.#sweepLater()
  }

  /** Call it after a change of the principal's list. `ttlMs`: what `PTTL` says of that list. */
  async update(name: string, ttlMs: number): Promise<void> {
    const { principals } = this.#layout
    if (ttlMs === MISSING) await this.#link.send(['ZREM', principals, name])
    // A login may have come between. The two keys cannot change together, because they may be on different servers.
    const leftMs = ttlMs === MISSING ? await this.#ttlOf(name) : ttlMs
    if (leftMs !== MISSING) await this.#link.run({ script: NAME, keys: [principals], args: [name, String(leftMs)] })
  }

  /** The first names behind `after`. */
  page(after: string, limit: number): Promise<Buffer[]> {
    const from = after === '' ? '-' : `(${after}`
    return this.#link.send(['ZRANGEBYLEX', this.#layout.principals, from, '+', 'LIMIT', '0', String(limit)]) as Promise<
      Buffer[]
    >
  }

  close(): void {
    this.#isClosed = true
  }

  #sweepLater(): void {
    const again = (): void => this.#sweepLater()
    if (!this.#isClosed) this.#clock.setTimer(SWEEP_MS, () => void this.#sweep().then(again, again))
  }

  async #sweep(): Promise<void> {
    const { principals } = this.#layout
    for (let samples = 0; samples < SAMPLES_MAX; samples++) {
      const count = Number(await this.#link.send(['ZCARD', principals]))
      if (count === 0) return
      const first = SAMPLE * (this.#sample++ % Math.ceil(count / SAMPLE))
      const names = (
        (await this.#link.send(['ZRANGE', principals, String(first), String(first + SAMPLE - 1)])) as Buffer[]
      ).map(String)
      const ttls = await Promise.all(names.map(name => this.#ttlOf(name)))
      const stale = names.filter((_, at) => ttls[at] === MISSING)
      await Promise.all(stale.map(name => this.update(name, MISSING)))
      if (stale.length <= STALE_MAX) return
    }
  }

  #ttlOf(name: string): Promise<number> {
    return this.#link.send(['PTTL', this.#layout.principal(name)]).then(Number)
  }
}
