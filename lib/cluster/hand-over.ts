import type { Runtime, Supervisor } from '../base/runtime/runtime.js'
import { pollUntil, TimeLimit } from '../base/runtime/time-limit.js'
import type { Channel } from '../channel/channel.js'
import type { Member, MemberId } from '../channel/membership/member.js'
import type { HandOverReport } from '../replication/repair/hand-over.js'
import type { SharedState } from '../state/shared-state.js'
import type { ClusterLog } from './cluster-log.js'
import type { SessionLayer } from './session-layer.js'
import { stopSignals } from './stop-signals.js'

/** How long the last copy waits for a successor to appear, under a supervisor. */
const APPEAR_MS = 3_000
/** Time to log a loss and to leave, before the supervisor kills the process. */
const EXIT_MS = 400

interface HandOverDeps {
  readonly runtime: Runtime
  readonly channel: Channel
  readonly layer: SessionLayer
  readonly shared: SharedState
  readonly log: ClusterLog
  /** Whether the sessions here are meant to end with this process. */
  readonly endsSessions: boolean
  isLeaving(id: MemberId): boolean
}

/** How long a supervisor lets a shutdown wait. Undefined if that is not known. */
export function timeToKillMs({ killTimeoutMs }: Supervisor = {}): number | undefined {
  return killTimeoutMs === undefined ? undefined : killTimeoutMs - EXIT_MS
}

/**
 * Hands sessions and maps over. If some would be lost, it waits until a member that is joining is ready, and tries again. A supervisor
 * stops the old process as soon as the new one listens, which can be before it has joined. So there it also waits for one to appear.
 */
export async function handOverAll(
  deps: HandOverDeps,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<HandOverReport[]> {
  const { runtime, channel, layer, shared, isLeaving } = deps
  const { clock, supervisor } = runtime
  const limit = new TimeLimit(clock, timeoutMs)
  const appearMs = supervisor === undefined ? 0 : Math.min(APPEAR_MS, timeToKillMs(supervisor) ?? Infinity)
  const appearByMs = clock.monotonic() + appearMs
  const staying = (): MemberId[] => channel.hosts.flatMap(({ id }) => (isLeaving(id) ? [] : id))
  const isReady = (id: MemberId): boolean => layer.replicated.scope.replica.readiness.isReady(id)
  for (;;) {
    const tried = new Set(staying().filter(isReady))
    const successors = (): MemberId[] => staying().filter(id => !tried.has(id))
    const isExpected = (): boolean => !signal.aborted && (successors().length > 0 || clock.monotonic() < appearByMs)
    const [sessions, ...maps] = await Promise.all([
      layer.backend.handOver(limit.leftMs, signal),
      // Node 20 warns of more than ten listeners on one signal.
      ...shared.replicated.map(part => part.handOver(limit.leftMs, AbortSignal.any([signal]))),
    ])
    const isOnDisk = layer.storage !== undefined && layer.storage.problem === undefined
    const lost = isOnDisk || deps.endsSessions ? 0 : sessions.undelivered
    const wouldLose = lost > 0 || maps.some(({ undelivered }) => undelivered > 0)
    if (!wouldLose || limit.leftMs === 0 || !isExpected()) {
      limit.cancel()
      warnOfLoss(deps, lost)
      return [sessions, ...maps]
    }
    await pollUntil(clock, () => successors().some(isReady) || !isExpected(), limit.leftMs)
  }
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
