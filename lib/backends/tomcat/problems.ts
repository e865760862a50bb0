import createDebug from 'debug'
import type { Clock } from '../../base/runtime/runtime.js'

const debug = createDebug('tribeline:tomcat')
/** A problem is shown for this long, and its warning is not repeated meanwhile. */
const SHOWN_MS = 600_000

/** The end of the code of a warning. */
export type ProblemKind = 'ALONE' | 'CLEAR_TEXT' | 'PAUSED' | 'PRINCIPAL' | 'RETURNED' | 'UNREADABLE'

/** Tells the operator what has gone wrong with the Tomcats: by process warnings, and in the status. */
export class Problems {
  /** Messages and heartbeats that were dropped. */
  dropped = 0
  /** Why something of a stranger was last dropped. It matters only if no Tomcat is found. */
  hint: string | undefined
  readonly #clock: Clock
  readonly #warnedAtMs = new Map<ProblemKind, number>()
  #last: { readonly text: string; readonly atMs: number } | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get recent(): string | undefined {
    return this.#last !== undefined && this.#clock.monotonic() - this.#last.atMs < SHOWN_MS
      ? this.#last.text
      : undefined
  }

  /** Warns, and shows it in the status. */
  report(kind: ProblemKind, text: string): void {
    this.#last = { text, atMs: this.#clock.monotonic() }
    this.warn(kind, text)
  }

  warn(kind: ProblemKind, text: string): void {
    const nowMs = this.#clock.monotonic()
    debug('%s', text)
    if (nowMs - (this.#warnedAtMs.get(kind) ?? -Infinity) < SHOWN_MS) return
    this.#warnedAtMs.set(kind, nowMs)
    process.emitWarning(text, { code: `TRIBELINE_TOMCAT_${kind}` })
  }
}
