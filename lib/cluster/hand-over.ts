import type { Runtime, Supervisor } from '../base/runtime/runtime.js'
import { inTime, pollUntil, sleep, TimeLimit } from '../base/runtime/time-limit.js'
import type { Channel } from '../channel/channel.js'
import type { Member, MemberId } from '../channel/membership/member.js'
import type { RpcChannel } from '../channel/rpc/rpc-channel.js'
import type { HandOverReport } from '../replication/repair/hand-over.js'
import type { Entries } from '../state/entries/entries.js'
import type { SharedState } from '../state/shared-state.js'
import type { ClusterLog } from './cluster-log.js'
import { BUSY, type FetchProgress, FetchWatch, FOLDER } from './fetch-watch.js'
import type { SessionLayer } from './session-layer.js'
import { stopSignals } from './stop-signals.js'

/** How long the last copy waits for a successor to appear, under a supervisor. */
const APPEAR_MS = 3_000
/** Time to log a loss and to leave, before the supervisor kills the process. */
const EXIT_MS = 400
/** A further attempt begins at most this often. */
const AGAIN_MS = 100
/** How long it waits to hear what the other members are doing, before it gives up its last copies. */
const RESPONSE_MS = 1_000
/** A slow disk must not keep the warning from being printed before a kill. */
const STORE_MS = 1_000
/** The name of the sessions among those of maps and counters, which have a colon. */
const SESSIONS = 'sessions'
const KILL_TIMEOUTS =
  'terminationGracePeriodSeconds in Kubernetes, stop_grace_period in Compose, or TimeoutStopSec in systemd'

type Reports = [sessions: HandOverReport, ...maps: HandOverReport[]]

/** The sessions, or the keys of a map or counters, that would end with this member. */
interface Missing {
  readonly part: string
  readonly count: number
  readonly isOnDisk: boolean
}

interface HandOverDeps {
  readonly runtime: Runtime
  readonly channel: Channel
  readonly layer: SessionLayer
  readonly shared: SharedState
  readonly log: ClusterLog
  /** Whether the sessions here are meant to end with this process. */
  readonly endsSessions: boolean
  /** Asks another member for its {@link fetchProgressOf}. */
  readonly fetches: RpcChannel
  isLeaving(id: MemberId): boolean
}

/** How long a supervisor lets a shutdown wait. Undefined if that is not known. */
export function timeToKillMs({ killTimeoutMs }: Supervisor = {}): number | undefined {
  return killTimeoutMs === undefined ? undefined : killTimeoutMs - EXIT_MS
}

/** What this member tells one that drains. */
export function fetchProgressOf(layer: SessionLayer, shared: SharedState): FetchProgress {
  const { backend, replicated, firstWriteMs } = layer
  return [
    [FOLDER, firstWriteMs],
    [SESSIONS, replicated.scope.replica.transferProgress + (backend.transferProgress ?? 0)],
    ...shared.replicated
      .map(({ stored }) => stored)
      .map(({ name, shared }) => [name, shared.repair.progressAtMs] as const),
  ]
}

/** Hands the sessions, maps and counters of a draining member over to the members that stay. */
export class MemberHandOver {
  readonly #deps: HandOverDeps
  readonly #signal: AbortSignal
  /** Whether all servers of the application that stay were starting at some time. They open their maps only when they have the sessions. */
  #hasSuccessor = false
  /** As of the last attempt. */
  #missing: readonly Missing[] = []
  /** For each map: whether the members that stay have what it contained at the first attempt. */
  readonly #isHeld = new Map<string, () => boolean>()

  constructor(deps: HandOverDeps, signal: AbortSignal) {
    this.#deps = deps
    this.#signal = signal
  }

  /** Waits up to `timeoutMs`. It continues up to `maxMs` while data would be lost, and a member that stays is fetching. */
  async run(timeoutMs: number, maxMs: number): Promise<HandOverReport[]> {
    const {
      runtime: { clock },
      channel,
      fetches,
    } = this.#deps
    const [limit, endMs] = [new TimeLimit(clock, timeoutMs), clock.monotonic() + maxMs]
    const watch = new FetchWatch(clock, fetches, () => this.#staying)
    const moreMs = (): number =>
      this.#signal.aborted
        ? 0
        : Math.min(
            endMs - clock.monotonic(),
            watch.leftMs((id, part) => this.#saves(id, part)),
          )
    let reports = await this.#attemptWithin(limit)
    const hasHeard = (): boolean => this.#signal.aborted || watch.asked.every(id => channel.group.silent.has(id))
    if (this.#missing.length > 0) await pollUntil(clock, hasHeard, Math.min(RESPONSE_MS, limit.leftMs))
    let warned: Promise<void> | undefined
    for (let ms = moreMs(); ms > 0; ms = moreMs()) {
      if (limit.leftMs === 0) warned ??= this.#warnOfDelay()
      ;[reports] = await Promise.all([this.#attempt(Math.min(ms, limit.leftMs || ms)), sleep(clock, AGAIN_MS), warned])
    }
    limit.cancel()
    watch.stop()
    warnOfLoss(this.#deps, this.#lostIn(reports))
    return reports
  }

  /**
   * If data would be lost, it waits until a member that is joining is ready, and tries again. A supervisor stops the old process as
   * soon as the new one listens, which can be before it has joined. So there it also waits for one to appear.
   */
  async #attemptWithin(limit: TimeLimit): Promise<Reports> {
    const { clock, supervisor } = this.#deps.runtime
    const appearMs = supervisor === undefined ? 0 : Math.min(APPEAR_MS, timeToKillMs(supervisor) ?? Infinity)
    const appearByMs = clock.monotonic() + appearMs
    let handed: HandOverReport | undefined
    for (;;) {
      const tried = new Set(this.#staying.filter(this.#isReady))
      const successors = (): MemberId[] => this.#staying.filter(id => !tried.has(id))
      const isExpected = (): boolean =>
        !this.#signal.aborted && (successors().length > 0 || clock.monotonic() < appearByMs)
      const reports = await this.#attempt(limit.leftMs, handed)
      const wouldLose =
        this.#lostIn(reports) > 0 ||
        reports.slice(1).some(({ undelivered }) => undelivered > 0) ||
        successors().some(id => this.#missingFor(id).length > 0)
      if (!wouldLose || limit.leftMs === 0 || !isExpected()) return reports
      await pollUntil(clock, () => successors().some(this.#isReady) || !isExpected(), limit.leftMs)
      // If that wait has timed out, no time is left to hear digests. The latest writes of others would count as last copies.
      const areHeld = tried.size > 0 && !this.#missing.some(({ part }) => part === SESSIONS)
      const isUnchanged = tried.symmetricDifference(new Set(this.#staying.filter(this.#isReady))).size === 0
      handed = areHeld && isUnchanged && isExpected() ? reports[0] : undefined
    }
  }

  /** With the report `handed`, the sessions are not handed over again. */
  async #attempt(timeoutMs: number, handed?: HandOverReport): Promise<Reports> {
    const { channel, layer, shared, endsSessions, isLeaving } = this.#deps
    const parts = shared.replicated.map(({ stored }) => stored)
    for (const { name, shared } of parts)
      if (!this.#isHeld.has(name)) this.#isHeld.set(name, shared.handOver.heldSoFar())
    const servers = channel.hosts.filter(({ id, isSessionServer }) => isSessionServer !== true && !isLeaving(id))
    this.#hasSuccessor ||= servers.length > 0 && !servers.some(({ id }) => this.#isReady(id))
    // The first message of a successor's map can be slower than the news that it is ready.
    for (const { id } of this.#hasSuccessor ? servers : []) for (const part of parts) part.shared.peers.doubt(id)
    const [sessions, ...maps] = await Promise.all([
      handed ?? layer.backend.handOver(timeoutMs, this.#signal),
      ...parts.map(part => part.handOver(timeoutMs, this.#signal)),
    ])
    const isOnDisk = this.#isOnDisk
    this.#missing = [
      {
        part: SESSIONS,
        isOnDisk,
        count: endsSessions ? 0 : Math.max(sessions.undelivered, layer.backend.lastCopies ?? 0),
      },
      // The report of a map leaves out what is on the disk.
      ...parts.map((part, at) => ({
        part: part.name,
        isOnDisk: maps[at]!.undelivered === 0,
        count: this.#lastCopiesOf(part, maps[at]!),
      })),
    ].filter(({ count }) => count > 0)
    return [sessions, ...maps]
  }

  /** Writes that were made during the handover do not count, because they may never end. */
  #lastCopiesOf(part: Entries, { undelivered }: HandOverReport): number {
    if (!this.#staying.some(id => part.isCopiedBy(id))) return part.size
    return this.#isHeld.get(part.name)!() ? 0 : undelivered
  }

  /** Whether data depends on this copy to this member. */
  #saves(id: MemberId, part: string): boolean {
    const mattersForAll = part === FOLDER || part === BUSY || (part === SESSIONS && this.#hasSuccessor)
    return this.#missingFor(id).some(missing => missing.part === part || mattersForAll)
  }

  /** A disk can end with its container, so it counts only for a member that shares the folder. */
  #missingFor(id: MemberId): Missing[] {
    const sharesFolder = this.#deps.layer.replicated.scope.replica.kept.awaited.present.own.includes(id)
    return this.#missing.filter(({ isOnDisk }) => !(isOnDisk && sharesFolder))
  }

  /** A kill may follow at any time, so the disk is written first. */
  async #warnOfDelay(): Promise<void> {
    const { runtime, layer, log } = this.#deps
    const left = this.#missing.map(({ part, count }) => `${part}: ${count}`).join(', ')
    await inTime(runtime.clock, Promise.resolve(layer.storage?.stored()), STORE_MS)
    const cause = `continues its graceful shutdown, because it waits for other members to fetch its last copies (${left})`
    log.warn('TRIBELINE_LONG_DRAIN', `${cause}. If it is killed first, raise ${KILL_TIMEOUTS}`)
  }

  #lostIn([sessions]: Reports): number {
    return this.#isOnDisk || this.#deps.endsSessions ? 0 : sessions.undelivered
  }

  get #isOnDisk(): boolean {
    const { storage } = this.#deps.layer
    return storage !== undefined && storage.problem === undefined
  }

  get #staying(): MemberId[] {
    return this.#deps.channel.hosts.flatMap(({ id }) => (this.#deps.isLeaving(id) ? [] : id))
  }

  readonly #isReady = (id: MemberId): boolean => this.#deps.layer.replicated.scope.replica.readiness.isReady(id)
}

/** Maps and databases have warnings of their own. */
function warnOfLoss({ channel, layer, log }: HandOverDeps, undelivered: number): void {
  if (stopSignals.isStoppedByDeveloper && channel.hosts.length === 0) return
  // `undelivered` also counts sessions that have ended.
  const sessions = Math.min(undelivered, layer.sessions.size)
  if (sessions === 0 || layer.backend.topology.kind === 'external') return
  const loss = `shuts down with ${sessions === 1 ? 'a session' : `${sessions} sessions`} that no remaining member has confirmed`
  const remedy = `To keep sessions, stop it only when another member is ready${diskRemedy(layer, channel.local)}`
  log.warn('TRIBELINE_DATA_LOST', `${loss}. ${remedy}`, { sessions })
}

/** How a disk could have kept the sessions of this member, as the end of a sentence. Clients and Tomcat's peers cannot have one. */
function diskRemedy({ storage, backend: { topology } }: SessionLayer, { isClient, isSessionServer }: Member): string {
  if (storage !== undefined) return `, or fix its disk: ${storage.problem}`
  if (isClient === true || topology.foreign !== undefined) return ''
  const option = isSessionServer === true ? '--disk' : topology.kind === 'partitioned' ? 'sessions.storage' : 'persist'
  return `, or store them on disk (option ${option})`
}
