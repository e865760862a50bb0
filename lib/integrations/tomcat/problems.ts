import createDebug from 'debug'
import type { Clock } from '../../base/runtime/runtime.js'
import { type WarningCode, Warnings } from '../../base/warnings.js'

const debug = createDebug('tribeline:tomcat')
const SHOWN_MS = 600_000

/** Reports to the operator what has gone wrong with the Tomcats: by process warnings, and in the status. */
export class Problems {
  /** Messages and heartbeats that were dropped. */
  dropped = 0
  /** Why something of a stranger was last dropped. It matters only if no Tomcat is found. */
  hint: string | undefined
  readonly #clock: Clock
  readonly #warnings: Warnings
  readonly #last = new Map<WarningCode, { readonly text: string; readonly atMs: number }>()

  constructor(clock: Clock) {
    this.#clock = clock
    this.#warnings = new Warnings(clock)
  }

  /** The last one of each kind. */
  get recent(): string[] {
    return [...this.#last.values()].flatMap(({ text, atMs }) => (this.#clock.monotonic() - atMs < SHOWN_MS ? text : []))
  }

  /** Warns, and shows it in the status. */
  report(code: WarningCode, text: string): void {
    this.#last.set(code, { text, atMs: this.#clock.monotonic() })
    this.warn(code, text)
  }

  warn(code: WarningCode, text: string): void {
    debug('%s', text)
    this.#warnings.emit(code, text)
  }
}
