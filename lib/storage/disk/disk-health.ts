import type { Clock } from '../../base/runtime/runtime.js'
import type { FileSystem } from './files/file-system.js'

/** A problem is shown for this long after it was last met, so that monitoring sees it. Within this time, it is warned of only once. */
const SHOWN_MS = 60_000
const WARNED_MAX = 100
/** A synchronous call that takes this long is a stall of the process. */
const BLOCKED_MS = 1_000
/** A write of the database is slow after so many seconds in which the process has run. */
const SLOW_SECONDS = 5

/** A way in which the disk can fail, such as the appends to one journal. */
export interface Failure {
  /** `effect`: a sentence that only the warning has. */
  report(why: string, effect: string): void
  clear(): void
}

/** What has gone wrong with a member's folder lately, for warnings, `status` and the metrics. */
export class DiskHealth {
  readonly #clock: Clock
  readonly #warn: (text: string) => void
  readonly #warned = new Set<string>()
  /** When each problem was last met. */
  readonly #metAtMs = new Map<string, number>()
  readonly #present = new Map<Failure, string>()
  readonly #slowness = this.failure()
  readonly #replacement = this.failure()

  constructor({ clock, warn }: { readonly clock: Clock; warn(text: string): void }) {
    this.#clock = clock
    this.#warn = warn
  }

  get problem(): string | undefined {
    this.#forgetOld()
    return this.#present.values().next().value
  }

  /** Reports each message only once, because each scope may meet the same problem. */
  readonly warn = (text: string): void => {
    if (this.#warned.has(text) || this.#warned.size === WARNED_MAX) return
    this.#warned.add(text)
    this.#warn(text)
  }

  failure(): Failure {
    const failure: Failure = {
      report: (why, effect) => {
        this.#forgetOld()
        const isNew = !this.#metAtMs.has(why)
        this.#metAtMs.set(why, this.#clock.monotonic())
        this.#present.set(failure, why)
        if (isNew) this.#warn(`${why}. ${effect}`)
      },
      clear: () => void this.#present.delete(failure),
    }
    return failure
  }

  replaced(): void {
    const effect =
      'This member writes what it has to the new files. Stop the processes before you move or restore a folder'
    this.#replacement.report('Its files were replaced while they were in use', effect)
  }

  /** The same file system, whose slow calls are reported. */
  timed(fs: FileSystem): FileSystem {
    const timed =
      (call: (...given: unknown[]) => unknown) =>
      (...given: unknown[]) => {
        const sinceMs = this.#clock.monotonic()
        try {
          return call.apply(fs, given)
        } finally {
          if (this.#clock.monotonic() - sinceMs > BLOCKED_MS)
            this.#slowness.report(
              'It is slow: an access has blocked this process for more than a second',
              'All its requests have waited meanwhile. A pause of the process during that access looks the same',
            )
        }
      }
    return Object.fromEntries(Object.entries(fs).map(([name, call]) => [name, timed(call)])) as never
  }

  /** Reports a write of the database for as long as it is overdue. It counts timers, so that a stall of the process is not blamed. */
  watch(write: Promise<void>): Promise<void> {
    let seconds = 0
    const count = (): void => {
      timer = this.#clock.setTimer(1_000, count)
      if (++seconds < SLOW_SECONDS) return
      this.#slowness.report(
        `It is slow: a write has taken more than ${SLOW_SECONDS} s`,
        'A power loss would lose the changes since then',
      )
    }
    let timer = this.#clock.setTimer(1_000, count)
    return write.finally(() => timer.cancel())
  }

  #forgetOld(): void {
    for (const [why, atMs] of this.#metAtMs) if (this.#clock.monotonic() - atMs > SHOWN_MS) this.#metAtMs.delete(why)
    for (const [failure, why] of this.#present) if (!this.#metAtMs.has(why)) this.#present.delete(failure)
  }
}
