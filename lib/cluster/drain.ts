import { InvalidOptionError } from '../base/errors.js'
import { accepted, checkNames, type RulesOf, resolve, wholeNumber } from '../base/options.js'
import { isInWatchMode } from '../base/runtime/node-development.js'
import type { Clock, Supervisor } from '../base/runtime/runtime.js'
import { pollUntil, TimeLimit } from '../base/runtime/time-limit.js'
import type { Member } from '../channel/membership/member.js'
import { type EndableServer, ServerEnd } from '../http/service/server-end.js'
import type { HandOverReport } from '../replication/repair/hand-over.js'
import { timeToKillMs } from './hand-over.js'

/** Options of `Cluster.drain`. Times are in milliseconds. */
export interface DrainOptions {
  /**
   * The HTTP servers to close. From the start, their responses ask clients to open a new connection. After `graceMs`
   * they accept no new ones. Idle connections are closed 250 ms later, and the others when their requests are finished.
   *
   * Default: none. The application must then close its servers itself, before this member leaves. Sessions written
   * later are lost.
   */
  readonly server?: EndableServer | readonly EndableServer[]
  /**
   * How long to serve requests after `/ready` says 503, which load balancers notice late. 0 to 600,000; default 5,000, or 0 in watch
   * mode and for a client.
   */
  readonly graceMs?: number
  /**
   * How long running requests and RPCs may take after that. Then connections are cut. 0 to 600,000; default 10,000, or 200
   * in watch mode.
   */
  readonly requestTimeoutMs?: number
  /**
   * Finishes the application's own work, such as running jobs. It is awaited after the in-flight requests, while sessions, caches,
   * limiters and messaging still work, and its writes are handed over. If it fails or times out, the member warns and still leaves.
   */
  readonly beforeLeave?: (() => unknown) | undefined
  /** How long `beforeLeave` may take. 0 to 86,400,000. Default: what the requests have left of `requestTimeoutMs`. */
  readonly beforeLeaveTimeoutMs?: number | undefined
  /**
   * How long to wait until the other members, or a successor, have everything that this member has. 0 to 600,000; default
   * 5,000, or more if PM2's `kill_timeout` allows it. Without this option, the wait then continues for up to ten minutes while
   * data would be lost, and a member that stays is fetching it.
   */
  readonly handOverTimeoutMs?: number
  /** Aborting this signal ends all waiting at once, also for running requests, and the member leaves. */
  readonly signal?: AbortSignal
}

/** Result of `Cluster.drain`. Durations are in milliseconds. */
export interface DrainReport {
  /** How long requests were served before the servers were closed. */
  readonly graceMs: number
  /** How long the drain waited for running requests, `beforeLeave` and RPCs. */
  readonly requestsMs: number
  /** How long the drain waited for the other members to get what they lacked. */
  readonly handOverMs: number
  /** How long it took to say goodbye and stop. */
  readonly leaveMs: number
  /** Connections that were still open after `requestTimeoutMs`, including upgraded ones such as WebSockets. */
  readonly connectionsCut: number
  /** Sessions and map entries, removed ones included, whose latest state may exist on no member that stays. */
  readonly undelivered: number
  /** Names of the members that may not have everything this member wrote. They get the rest from the other members. */
  readonly behind: readonly string[]
  /** Whether `signal` or a call of `leave` ended the waiting. */
  readonly aborted: boolean
}

/** All options, checked and with defaults filled in. */
export interface ResolvedDrainOptions {
  readonly servers: readonly EndableServer[]
  readonly graceMs: number
  readonly requestTimeoutMs: number
  readonly handOverTimeoutMs: number
  /** The limit of a handover that still advances. */
  readonly handOverMaxMs: number
  /** See {@link timeToKillMs}. It counts from the start of the drain. */
  readonly killAfterMs: number
  readonly signal: AbortSignal | undefined
}

interface DrainDeps {
  readonly clock: Clock
  /** Aborts when the member leaves, for any reason. */
  readonly left: AbortSignal
  /** Announces that this member leaves, and starts to move its data. Resolves when it knows which of them stay. */
  beginHandOver(timeoutMs: number, signal: AbortSignal): Promise<void>
  /** Ends the connections that would never end by themselves. */
  endConnections(): void
  /** See `RequestQueue.waitMs`. */
  queueWaitMs(): number
  beforeLeave(leftMs: number, signal: AbortSignal): Promise<void> | undefined
  /** Whether `beforeLeave` has a timeout of its own. */
  hasOwnTime(): boolean
  drainRpcs(timeoutMs: number, signal: AbortSignal): Promise<void>
  handOver(timeoutMs: number, maxMs: number, signal: AbortSignal): Promise<readonly HandOverReport[]>
  /** `hasTime`: whether work that is not necessary may go on. */
  leave(hasTime: () => boolean): Promise<void>
}

type Times = Pick<ResolvedDrainOptions, 'graceMs' | 'requestTimeoutMs' | 'handOverTimeoutMs'>

const RULES: RulesOf<Times> = {
  graceMs: wholeNumber(5_000, 0, 600_000),
  requestTimeoutMs: wholeNumber(10_000, 0, 600_000),
  handOverTimeoutMs: wholeNumber(5_000, 0, 600_000),
}
/** No load balancer sends requests to a client, or to a developer's process. */
const CLIENT_RULES = { ...RULES, graceMs: upToTenMinutes(0) }
/** A browser keeps connections open, for which a restart must not wait. */
const WATCH_RULES = { ...CLIENT_RULES, requestTimeoutMs: upToTenMinutes(200) }
/** The default `handOverTimeoutMs` of a session server, which has no `graceMs` in which its sessions could move. */
const SERVER_HAND_OVER_MS = 8_000
const HAND_OVER_MAX_MS = 600_000
/** The highest `beforeLeaveTimeoutMs`. */
export const BEFORE_LEAVE_MAX_MS = 86_400_000
/** The names in {@link DrainOptions}. */
export const DRAIN_OPTIONS: readonly string[] = [
  'server',
  ...Object.keys(RULES),
  'beforeLeave',
  'beforeLeaveTimeoutMs',
  'signal',
]

function upToTenMinutes(fallbackMs: number): RulesOf<Times>['graceMs'] {
  return wholeNumber(fallbackMs, 0, 600_000)
}

/** Checks the options and fills in the defaults. Throws an InvalidOptionError. */
export function resolveDrainOptions(
  options: DrainOptions = {},
  supervisor?: Supervisor,
  { isClient, isSessionServer }: Pick<Member, 'isClient' | 'isSessionServer'> = {},
): ResolvedDrainOptions {
  checkNames(options, DRAIN_OPTIONS)
  const { server, signal, beforeLeave, beforeLeaveTimeoutMs = 0, ...times } = options
  if (beforeLeave !== undefined && typeof beforeLeave !== 'function')
    throw new InvalidOptionError('beforeLeave', 'a function', beforeLeave)
  accepted(wholeNumber(0, 0, BEFORE_LEAVE_MAX_MS), beforeLeaveTimeoutMs, 'beforeLeaveTimeoutMs')
  const servers = server === undefined ? [] : Array.isArray(server) ? server : [server]
  for (const each of servers) {
    if (typeof each?.close !== 'function') throw new InvalidOptionError('server', 'an HTTP server, or a list', each)
  }
  if (signal !== undefined && typeof signal?.addEventListener !== 'function') {
    throw new InvalidOptionError('signal', 'an AbortSignal', signal)
  }
  const rules = isInWatchMode() ? WATCH_RULES : isClient ? CLIENT_RULES : RULES
  const resolved = resolve<Times>(rules, times)
  const killAfterMs = timeToKillMs(supervisor)
  const defaultMs = isSessionServer
    ? SERVER_HAND_OVER_MS
    : Math.max(resolved.handOverTimeoutMs, (killAfterMs ?? 0) - resolved.graceMs)
  return {
    ...resolved,
    handOverTimeoutMs: times.handOverTimeoutMs ?? defaultMs,
    handOverMaxMs: times.handOverTimeoutMs ?? HAND_OVER_MAX_MS,
    killAfterMs: killAfterMs ?? Infinity,
    servers,
    signal,
  }
}

/** Takes a member out of service; see `Cluster.drain`. What requests write after the hand-over would be lost. */
export async function drain(deps: DrainDeps, options: ResolvedDrainOptions): Promise<DrainReport> {
  const { clock } = deps
  const killAtMs = clock.monotonic() + options.killAfterMs
  const cut = AbortSignal.any([deps.left, ...(options.signal === undefined ? [] : [options.signal])])
  const ends = options.servers.map(server => new ServerEnd(server, clock))
  const begun = deps.beginHandOver(options.graceMs + options.handOverTimeoutMs, cut)
  const graceMs = await timed(clock, () => pause(clock, options.graceMs, cut))
  deps.endConnections()
  let connectionsCut = 0
  const requestsMs = await timed(clock, async () => {
    const beganMs = clock.monotonic()
    const endMs = beganMs + options.requestTimeoutMs
    const counts = await Promise.all(ends.map(end => end.close(options.requestTimeoutMs, cut)))
    connectionsCut = counts.reduce((sum, count) => sum + count, 0)
    // Queued requests may belong to a server that the caller has not named. Those that arrive later do not prolong the wait.
    const areServed = (): boolean => cut.aborted || deps.queueWaitMs() <= clock.monotonic() - beganMs
    if (!areServed()) await pollUntil(clock, areServed, endMs - clock.monotonic())
    const leftMs = endMs - clock.monotonic()
    if (!deps.left.aborted) await deps.beforeLeave(leftMs, cut)
    // Only now, because a member that still serves requests must hear of invalidations.
    await deps.drainRpcs(Math.max(0, deps.hasOwnTime() ? leftMs : endMs - clock.monotonic()), cut)
  })
  let reports: readonly HandOverReport[] = []
  const dueMs = Math.min(killAtMs, clock.monotonic() + options.handOverTimeoutMs)
  const handOverMs = await timed(clock, async () => {
    const limit = new TimeLimit(clock, options.handOverTimeoutMs)
    const endMs = Math.min(killAtMs, clock.monotonic() + options.handOverMaxMs)
    await begun
    reports = await deps.handOver(limit.leftMs, endMs - clock.monotonic(), cut)
    limit.cancel()
  })
  const aborted = cut.aborted
  const hasTime = (): boolean => !aborted && options.signal?.aborted !== true && clock.monotonic() < dueMs
  const leaveMs = await timed(clock, () => deps.leave(hasTime))
  return {
    graceMs,
    requestsMs,
    handOverMs,
    leaveMs,
    connectionsCut,
    undelivered: reports.reduce((sum, report) => sum + report.undelivered, 0),
    behind: [...new Set(reports.flatMap(report => report.behind))].sort(),
    aborted,
  }
}

async function timed(clock: Clock, run: () => Promise<void>): Promise<number> {
  const startedAt = clock.monotonic()
  await run()
  return Math.round(clock.monotonic() - startedAt)
}

function pause(clock: Clock, ms: number, signal: AbortSignal): Promise<void> {
  if (ms === 0 || signal.aborted) return Promise.resolve()
  return new Promise(resolve => {
    const end = (): void => {
      timer.cancel()
      signal.removeEventListener('abort', end)
      resolve()
    }
    const timer = clock.setTimer(ms, end)
    signal.addEventListener('abort', end, { once: true })
  })
}
