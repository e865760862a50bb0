import { types } from 'node:util'
import { custom, type RulesOf, resolve, wholeNumber } from '../../base/options.js'
import type { Runtime } from '../../base/runtime/runtime.js'
import type { ObjectBudget, RecordMemory } from '../../replication/records/table-memory.js'
import { OBJECT_BYTES_MAX } from '../../replication/records/table-memory.js'
import type { Session } from '../../sessions/session/session.js'

/** Limits the sessions that this member owns. At a limit, new sessions get status 503, and existing ones go on. */
export interface SessionLimitOptions {
  /** How many sessions this member may own. -1 or 0: any number. Default: -1. */
  readonly maxActiveSessions?: number
  /**
   * How many bytes of memory they may use. The process needs about twice as much for them. 0: no limit. Default: `auto`, a third
   * of the memory that the container or the host has above 128 MiB. With `auto` they also use half of the heap at most.
   */
  readonly maxMemoryBytes?: number | 'auto'
  /**
   * Says whether a session may be ended to make room for a new one. Those that were not used for longest end first. The view is
   * read-only. Default: no session is ended, because only the application knows which of them are logins.
   */
  readonly isAnonymous?: ((session: Session) => boolean) | undefined
}

/** The limits as numbers. Infinity: there is none. */
export interface Limits extends RecordMemory {
  readonly sessions: number
}

const MIB = 1_048_576
/** What a small server needs without sessions: in all, and of the heap's limit, which includes the space for young objects. */
const BASE_BYTES = 128 * MIB
const BASE_HEAP_BYTES = 64 * MIB
const LEAST_BYTES = 8 * MIB
/** Below this share of its limit, a member has memory to spare. */
const SPARE_BELOW = 0.6

const RULES = {
  maxActiveSessions: wholeNumber(-1, -1, 1_000_000_000),
  maxMemoryBytes: custom<number | 'auto'>(
    'auto',
    "a whole number of bytes, 0 for no limit, or 'auto'",
    value => value === 'auto' || (Number.isSafeInteger(value) && (value as number) >= 0),
  ),
  isAnonymous: custom<unknown>(
    undefined,
    'a function that is not async',
    value => typeof value === 'function' && !types.isAsyncFunction(value),
  ),
}

/** The names of these options. */
export const LIMIT_NAMES: readonly string[] = Object.keys(RULES)

/** Checks the options and fills in the defaults. Throws an InvalidOptionError. */
export function resolveLimitOptions(options: SessionLimitOptions): Required<SessionLimitOptions> {
  return resolve(RULES as RulesOf<Required<SessionLimitOptions>>, options, 'sessions.')
}

/** The limits of a process with this much memory. `memory`: undefined if that is unknown, as in a simulation. */
export function limitsOf(
  { maxActiveSessions, maxMemoryBytes }: Required<SessionLimitOptions>,
  memory: Runtime['memoryLimits'],
): Limits {
  const sessions = maxActiveSessions > 0 ? maxActiveSessions : Infinity
  if (maxMemoryBytes !== 'auto') return { sessions, bytes: maxMemoryBytes || Infinity, objectBytes: Infinity }
  return { sessions, ...autoOf(memory) }
}

/**
 * The memory for sessions as objects, which a small write changes without copying the rest. An object can count three times as much as
 * packed bytes, so objects give their memory back as the sessions approach their limit. Beyond `bytes`, they take at most half as
 * much as the heap still has free.
 */
export function objectBudgetOf(limits: RecordMemory, memory: Runtime['memoryLimits']): ObjectBudget {
  const auto = autoOf(memory)
  const bytes = Math.min(OBJECT_BYTES_MAX, limits.bytes / 16, limits.objectBytes / 4)
  const totalBytes = limits.bytes === Infinity ? auto.bytes : limits.bytes
  if (totalBytes === Infinity) return { bytes }
  const at = (used: RecordMemory): number => {
    if (used.bytes >= SPARE_BELOW * totalBytes) return Math.min(bytes, Math.max(bytes / 8, limits.bytes - used.bytes))
    // Each request gets here, so the heap is measured only when the result can matter.
    if (used.objectBytes < bytes / 2) return bytes
    const freeBytes = memory?.freeHeapBytes?.() ?? Infinity
    return Math.max(bytes, Math.min(totalBytes / 3, auto.objectBytes / 2, freeBytes / 2))
  }
  return { bytes, at }
}

/** The memory for all counters and caches of a process: a quarter of what its sessions get by default. */
export function cacheBytesOf(memory: Runtime['memoryLimits']): number {
  const { bytes, objectBytes } = autoOf(memory)
  return Math.min(bytes, objectBytes) / 4
}

function autoOf(memory: Runtime['memoryLimits']): RecordMemory {
  const { processBytes = Infinity, heapBytes = Infinity } = memory ?? {}
  return {
    bytes: Math.max(LEAST_BYTES, Math.floor((processBytes - BASE_BYTES) / 3)),
    objectBytes: Math.max(LEAST_BYTES, Math.floor((heapBytes - BASE_HEAP_BYTES) / 2)),
  }
}
