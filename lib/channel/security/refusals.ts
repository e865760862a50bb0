import type { Endpoint } from '../../base/runtime/runtime.js'

/** Hosts that a warning names, so that nobody can fill a log. All refusals are counted. */
const WARNED_MAX = 16

/** Counts connections and datagrams that were not accepted, and warns once for each host and reason. */
export class Refusals {
  readonly #name: () => string
  readonly #counts: Record<string, number> = {}
  readonly #warned = new Set<string>()

  /** `name`: the member that refuses. */
  constructor(name: () => string) {
    this.#name = name
  }

  /** How many, by reason. */
  get counts(): Readonly<Record<string, number>> {
    return { ...this.#counts }
  }

  /** `why`: a clause about the other end. */
  count(why: string): void {
    this.#counts[why] = (this.#counts[why] ?? 0) + 1
  }

  /** Counts a connection, and says why there is none. */
  connection({ host }: Endpoint, why: string): void {
    this.count(why)
    const warning = `The member ${this.#name()} has no connection with ${host || 'a host'}, which ${why}`
    if (this.#warned.size >= WARNED_MAX || this.#warned.has(warning)) return
    this.#warned.add(warning)
    process.emitWarning(warning, { code: 'TRIBELINE_REFUSED' })
  }
}
