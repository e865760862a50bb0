import type { Clock } from '../../../base/runtime/runtime.js'
import { TimeLimit } from '../../../base/runtime/time-limit.js'

/** A pass goes on without a list that has given nothing for this long. */
const SILENCE_MS = 10_000

/** The ids of the old store. */
export interface List<T> {
  readonly ids: ReadonlySet<string>
  /** What the caller had noted before the listing began. */
  readonly before: T
}

/** Where ids come from. Undefined: the store cannot list them. */
export type IdSource = () => Promise<Iterable<unknown> | AsyncIterable<unknown> | undefined>

/** Lists the ids of the old store, with at most one call outstanding. A list that comes too late for one pass serves the next. */
export class Listing<T> {
  readonly #clock: Clock
  readonly #source: IdSource
  #running: Promise<List<T> | undefined> | undefined
  #count = 0

  constructor(clock: Clock, source: IdSource) {
    this.#clock = clock
    this.#source = source
  }

  /** Undefined if there is no list now. Rejects if the listing has failed. */
  async take(before: T): Promise<List<T> | undefined> {
    const running = (this.#running ??= this.#collect(before))
    const isOver = running.then(
      () => true,
      () => true,
    )
    for (let known = -1; known !== this.#count;) {
      known = this.#count
      let limit: TimeLimit | undefined
      const silence = new Promise<false>(
        resolve => (limit = new TimeLimit(this.#clock, SILENCE_MS, () => resolve(false))),
      )
      if (!(await Promise.race([isOver, silence]).finally(() => limit?.cancel()))) continue
      this.#running = undefined
      return await running
    }
    return undefined
  }

  async #collect(before: T): Promise<List<T> | undefined> {
    const source = await this.#source()
    if (source === undefined) return undefined
    const ids = new Set<string>()
    for await (const id of source) {
      if (typeof id === 'string') ids.add(id)
      this.#count++
    }
    return { ids, before }
  }
}
