import type { Clock } from '../../../lib/base/runtime/runtime.js'
import type { FileChange, PersistedFile } from '../../../lib/storage/disk/persisted-file.js'
import type { SimRandom } from '../../../lib/testing/sim-random.js'

export const WRITE_MS_MAX = 30
const ENTRIES = 7
/** Some disks are slow when a member starts. */
const SLOW_READ_MS_MAX = 2_000

/** A file on a simulated disk. `content` outlives the process: writes that were under way at its end are there or not. */
export class SimFile implements PersistedFile {
  readonly #content: Map<string, Buffer>
  readonly #clock: Clock
  readonly #random: SimRandom
  #readMsMax: number

  constructor(content: Map<string, Buffer>, clock: Clock, random: SimRandom, isSlow: boolean = random.chance(0.3)) {
    this.#content = content
    this.#clock = clock
    this.#random = random
    this.#readMsMax = isSlow ? SLOW_READ_MS_MAX : WRITE_MS_MAX
  }

  async get(key: string): Promise<Buffer | undefined> {
    await this.#wait()
    return this.#content.get(key)
  }

  read(key: string): Buffer | undefined {
    return this.#content.get(key)
  }

  async *entries(prefix: string): AsyncIterable<[string, Buffer][]> {
    const all = [...this.#content].filter(([key]) => key.startsWith(prefix))
    for (let from = 0; from < all.length; from += ENTRIES) {
      await this.#wait(this.#readMsMax)
      yield all.slice(from, from + ENTRIES)
    }
  }

  async write(changes: readonly FileChange[]): Promise<void> {
    // When the member writes records, it has started.
    if (changes.some(([key]) => key.includes('/'))) this.#readMsMax = WRITE_MS_MAX
    const isEarly = this.#random.chance(0.5)
    if (isEarly) this.#apply(changes)
    await this.#wait()
    if (!isEarly) this.#apply(changes)
  }

  async clear(prefix: string): Promise<void> {
    await this.#wait()
    for (const key of this.#content.keys()) if (key.startsWith(prefix)) this.#content.delete(key)
  }

  async bytes(): Promise<number> {
    return [...this.#content.values()].reduce((sum, { length }) => sum + length, 0)
  }

  async compact(): Promise<void> {
    await this.#wait()
  }

  async resume(): Promise<boolean> {
    return true
  }

  async close(): Promise<void> {}

  #apply(changes: readonly FileChange[]): void {
    for (const [key, value] of changes) {
      if (value === undefined) this.#content.delete(key)
      else this.#content.set(key, Buffer.from(value))
    }
  }

  #wait(mostMs = WRITE_MS_MAX): Promise<void> {
    return new Promise(resolve => void this.#clock.setTimer(this.#random.between(1, mostMs), resolve))
  }
}
