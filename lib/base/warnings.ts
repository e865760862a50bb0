import { inspect } from 'node:util'
import { Log } from './log.js'
import { steadyMs } from './runtime/node-clock.js'
import type { Clock } from './runtime/runtime.js'

/** When a source repeats a warning. Without any field, it warns each time. */
interface Repeats {
  /** It warns once for each subject, and of this many subjects at most. */
  readonly subjects?: number
  /** It warns at most once in this time. With `subjects`: it forgets a subject after this time. */
  readonly everyMs?: number
  /** It warns again only if the cause was absent for this time. */
  readonly afterQuietMs?: number
  /** The source is the process, however many members it has. */
  readonly isPerProcess?: true
}

/** The code of every process warning, and its {@link Repeats}. */
export const WARNINGS = {
  TRIBELINE_ADDRESS_LOST: { everyMs: 60_000 },
  TRIBELINE_AGENT_PORT: { subjects: 1 },
  TRIBELINE_ALONE: {},
  TRIBELINE_BEFORE_LEAVE_FAILED: {},
  TRIBELINE_CALLBACK_FAILED: { subjects: 10, everyMs: 60_000, isPerProcess: true },
  /** The cause is that the files or their flaw have changed. */
  TRIBELINE_CERTIFICATE: {},
  TRIBELINE_CLEANUP_FAILED: {},
  TRIBELINE_DATA_LOST: { subjects: 10, everyMs: 60_000 },
  /** The cause is that the disk has a new problem. */
  TRIBELINE_DISK: {},
  TRIBELINE_DUPLICATE_NAME: { subjects: 1 },
  /** For each map or counters. */
  TRIBELINE_EVICTING: { subjects: 100 },
  TRIBELINE_EXIT: {},
  TRIBELINE_FUNCTION_ATTRIBUTE: { subjects: 100, isPerProcess: true },
  TRIBELINE_ID_CHANGES: { subjects: 1, isPerProcess: true },
  TRIBELINE_ID_CONFLICT: { everyMs: 600_000, isPerProcess: true },
  TRIBELINE_INCOMPLETE: {},
  /** The first errors of a scope, counted together with those of its listeners. */
  TRIBELINE_INTERNAL_ERROR: { subjects: 10 },
  /** For each name of an attribute. */
  TRIBELINE_LARGE_ATTRIBUTE: { subjects: 1_000 },
  /** For each map. */
  TRIBELINE_LARGE_MAP: { subjects: 100 },
  TRIBELINE_LARGE_VALUE: { subjects: 1 },
  TRIBELINE_LAST_PEER_LOST: { everyMs: 60_000 },
  TRIBELINE_LISTENER_ERROR: { subjects: 10 },
  TRIBELINE_LISTENER_FAILED: { everyMs: 60_000 },
  TRIBELINE_MAP_CLOSED: { subjects: 1 },
  TRIBELINE_LONG_DRAIN: {},
  TRIBELINE_MAP_LOST: {},
  /** For each member. */
  TRIBELINE_MEMBER_DIED: { subjects: 32, everyMs: 60_000 },
  TRIBELINE_MESSAGE_DROPPED: { everyMs: 60_000 },
  /** For each kind of failure. */
  TRIBELINE_MIGRATION: { subjects: 10, everyMs: 600_000 },
  TRIBELINE_MIGRATION_TIMEOUT: {},
  /** For each error code. */
  TRIBELINE_MULTICAST: { subjects: 4 },
  TRIBELINE_NEARLY_FULL: { afterQuietMs: 3_600_000 },
  TRIBELINE_NO_ADDRESSES: {},
  TRIBELINE_NO_NETWORK: {},
  TRIBELINE_NO_QUORUM: { afterQuietMs: 60_000 },
  TRIBELINE_NOT_DEPLOYED: {},
  /** For each cause. */
  TRIBELINE_NOT_READY: { subjects: 5, everyMs: 60_000 },
  TRIBELINE_OPEN_FILES: { subjects: 1, isPerProcess: true },
  TRIBELINE_OPTIONS_CHANGED: {},
  /** For each cause. */
  TRIBELINE_OVERLOAD: { subjects: 3, everyMs: 600_000, isPerProcess: true },
  TRIBELINE_PM2: {},
  TRIBELINE_PORT: { subjects: 1, isPerProcess: true },
  /** For each kind of failure, until PostgreSQL is available again. */
  TRIBELINE_POSTGRES: { subjects: 20 },
  TRIBELINE_NO_PRINCIPALS: { subjects: 1, isPerProcess: true },
  TRIBELINE_PRINCIPAL_DROPPED: { subjects: 1, isPerProcess: true },
  TRIBELINE_QUORUM: { subjects: 1 },
  TRIBELINE_REBALANCE_STOPPED: {},
  /** For each kind of failure, until Redis is available again. */
  TRIBELINE_REDIS: { subjects: 20 },
  /** For each host and reason. The limit is low, so that strangers cannot fill a log. */
  TRIBELINE_REFUSED: { subjects: 16 },
  TRIBELINE_RESPONSE_FAILED: { subjects: 10, everyMs: 60_000, isPerProcess: true },
  TRIBELINE_SECRET: {},
  TRIBELINE_SESSION_LIMIT: { afterQuietMs: 3_600_000 },
  TRIBELINE_SESSION_NOT_STORED: { subjects: 10, everyMs: 60_000, isPerProcess: true },
  TRIBELINE_SIGN_ON: { subjects: 1, isPerProcess: true },
  TRIBELINE_SIGNALS: {},
  TRIBELINE_SOCKET_IO: { subjects: 20, everyMs: 60_000 },
  TRIBELINE_STALE_SESSION: { everyMs: 60_000, isPerProcess: true },
  TRIBELINE_STANDALONE: { subjects: 1, isPerProcess: true },
  /** For each reason. */
  TRIBELINE_START_FAILED: { subjects: 10, isPerProcess: true },
  TRIBELINE_STORE_FULL: { afterQuietMs: 3_600_000 },
  TRIBELINE_TEST_RUNNER: { subjects: 1, isPerProcess: true },
  TRIBELINE_TOMCAT_ALONE: { everyMs: 600_000 },
  TRIBELINE_TOMCAT_CLASS_CHANGED: { subjects: 100, isPerProcess: true },
  TRIBELINE_TOMCAT_CLEAR_TEXT: { everyMs: 600_000 },
  TRIBELINE_TOMCAT_PAUSED: { everyMs: 600_000 },
  TRIBELINE_TOMCAT_PRINCIPAL: { everyMs: 600_000 },
  TRIBELINE_TOMCAT_RETURNED: { everyMs: 600_000 },
  TRIBELINE_TOMCAT_SERVER_XML: {},
  TRIBELINE_TOMCAT_UNREADABLE: { everyMs: 600_000 },
  TRIBELINE_TOMCAT_VERSION: { everyMs: 600_000 },
  TRIBELINE_TWO_SESSIONS: { subjects: 1, isPerProcess: true },
  TRIBELINE_UNKNOWN_MEMBERS: { everyMs: 600_000 },
  /** For each thing that a start waits for. */
  TRIBELINE_WAITING: { subjects: 10 },
  /** For each store. */
  TRIBELINE_WRITE_AFTER_LEAVE: { subjects: 20, everyMs: 60_000, isPerProcess: true },
  TRIBELINE_WRONG_ADDRESS: { everyMs: 600_000 },
  TRIBELINE_WRONG_IMPORT: { subjects: 1, isPerProcess: true },
} as const

/** The `code` of a process warning. */
export type WarningCode = keyof typeof WARNINGS

/** A logger gets these at the level `error`. */
const ERRORS: readonly WarningCode[] = [
  'TRIBELINE_DATA_LOST',
  'TRIBELINE_INTERNAL_ERROR',
  'TRIBELINE_MAP_LOST',
  'TRIBELINE_START_FAILED',
]

/** One source of warnings, such as a channel. Each has its own memory, so members in one process do not mute each other. */
export class Warnings {
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #log: () => Log | undefined
  /** When each subject last counted. */
  readonly #lastMs = new Map<string, number>()

  /** `log` gives the log that takes the place of process warnings. */
  constructor(
    clock: Pick<Clock, 'monotonic'> = { monotonic: steadyMs },
    log: () => Log | undefined = () => Log.ofProcess,
  ) {
    this.#log = log
    this.#clock = clock
  }

  /** Warns if the rule of the code allows it, and returns whether it did. Pass a function if the text is costly. */
  emit(
    code: WarningCode,
    text: string | (() => string),
    subject = '',
    fields: { readonly detail?: string | undefined } = {},
  ): boolean {
    if (!this.#isDue(code, subject)) return false
    const message = typeof text === 'string' ? text : text()
    if (this.#log()?.write(ERRORS.includes(code) ? 'error' : 'warn', code, message, fields) === true) return true
    const { detail } = fields
    process.emitWarning(message, detail === undefined ? { code } : { code, detail })
    return true
  }

  /** Call it for an error of the application's listener, if nobody listens to `listenerError`. */
  listenerFailed(of: string, error: unknown): void {
    this.emit('TRIBELINE_LISTENER_FAILED', () => `A listener of ${of} has failed: ${inspect(error)}`)
  }

  /** The trouble is over, so the next one is worth a warning again. */
  reset(): void {
    this.#lastMs.clear()
  }

  #isDue(code: WarningCode, subject: string): boolean {
    const { subjects, everyMs, afterQuietMs }: Repeats = WARNINGS[code]
    const key = subjects === undefined ? code : `${code} ${subject}`
    const nowMs = this.#clock.monotonic()
    if (subjects !== undefined && everyMs !== undefined) {
      for (const [known, atMs] of this.#lastMs) if (nowMs - atMs >= everyMs) this.#lastMs.delete(known)
    }
    const lastMs = this.#lastMs.get(key)
    const isDue =
      subjects === undefined
        ? lastMs === undefined || nowMs - lastMs >= (everyMs ?? afterQuietMs ?? 0)
        : lastMs === undefined && this.#lastMs.size < subjects
    if (isDue || afterQuietMs !== undefined) this.#lastMs.set(key, nowMs)
    return isDue
  }
}

/** For a listener of `exit`. It bypasses the logger and the next tick of `emitWarning`, because neither may get to run. */
export function warnAtExit(code: WarningCode, text: string): void {
  process.emit('warning', Object.assign(new Error(text), { name: 'Warning', code }))
}

const ofProcess = new Map<WarningCode, Warnings>()

/** Warns without a source that remembers it. Only a rule for the whole process holds it back. The subject is the text without numbers. */
export function warn(code: WarningCode, text: string): void {
  const source = ofProcess.get(code) ?? new Warnings()
  const { isPerProcess }: Repeats = WARNINGS[code]
  if (isPerProcess) ofProcess.set(code, source)
  source.emit(code, text, text.replace(/\d+/g, ''))
}

/** For a store whose member has left. The error alone is not enough, because libraries such as Keyv hide it. */
export function warnOfLateWrite(store: string): void {
  const remedy = 'Finish such work in the option beforeLeave of drain or drainOnSignal'
  warn(
    'TRIBELINE_WRITE_AFTER_LEAVE',
    `A write to ${store} is lost, because this member has left or closed it. ${remedy}`,
  )
}

/** The first few names, and the number of the others. */
export function listed(names: readonly string[], namedMax = 5, separator = ', '): string {
  const rest = names.length - namedMax
  return names.slice(0, namedMax).join(separator) + (rest > 0 ? ` and ${rest} more` : '')
}
