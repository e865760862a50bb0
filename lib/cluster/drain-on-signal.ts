import { InvalidOptionError } from '../base/errors.js'
import { processWide } from '../base/library-copies.js'
import { checkNames } from '../base/options.js'
import { HoldingClock, steadyMs } from '../base/runtime/node-clock.js'
import type { ClusterState } from '../http/service/readiness.js'
import { finishInTime, warnOfUnfinished } from './before-leave.js'
import {
  BEFORE_LEAVE_MAX_MS,
  DRAIN_OPTIONS,
  type DrainOptions,
  type DrainReport,
  resolveDrainOptions,
} from './drain.js'
import { nextWorkFinished, watchNextWork } from './next-work.js'
import { stopSignals } from './stop-signals.js'

type DrainOnSignalOptions = Omit<DrainOptions, 'server'> & { readonly cleanup?: (() => unknown) | undefined }

interface Drainable {
  readonly state: ClusterState
  drain(options?: DrainOptions): Promise<DrainReport>
  on(event: 'stateChanged', listener: (state: ClusterState) => void): unknown
}

/** What this process has of one group. */
export interface Slot<Cluster extends Drainable = Drainable> {
  member?:
    | {
        readonly joined: Promise<Cluster>
        readonly mode: 'member' | 'client' | 'standalone' | undefined
        optionsHash?: string
      }
    | undefined
  isStopped?: boolean
  hasLeft?: boolean
}

/** What a signal drains: the shared clusters by their group, and by its id each other cluster that has asked for it. */
export const slots: Map<string, Slot> = processWide('clusters', () => new Map())

/** See `Cluster.drainOnSignal`. */
export function drainOnSignal(given: DrainOnSignalOptions = {}): void {
  checkNames(given, [...DRAIN_OPTIONS, 'cleanup'])
  const { cleanup, ...options } = given
  if (cleanup !== undefined && typeof cleanup !== 'function')
    throw new InvalidOptionError('cleanup', 'a function', cleanup)
  resolveDrainOptions(options)
  const hasBeforeLeave = options.beforeLeave !== undefined
  const hasLastWork = watchNextWork() || hasBeforeLeave
  stopSignals.handle({
    drain: atSignal => drainAll({ ...options, ...atSignal }, hasLastWork),
    hasBeforeLeave,
    cleanup,
    haveAllLeft,
    modes: () => [...slots.values()].map(({ member }) => member?.mode),
  })
}

/** Call when the cluster of a slot has joined, so that the signal listeners are removed after it has left. */
export function watchSlot(slot: Slot, cluster: Drainable): void {
  const stateChanged = (state: ClusterState): void => {
    slot.hasLeft = state === 'left'
    stopSignals.update()
  }
  cluster.on('stateChanged', stateChanged)
  stateChanged(cluster.state)
}

/** Keeps the slot from joining, and returns its cluster after a join that is under way. */
export async function stopSlot<Cluster extends Drainable>(slot: Slot<Cluster>): Promise<Cluster | undefined> {
  slot.isStopped = true
  // Whoever asked for the cluster gets the error of the join.
  const cluster = await slot.member?.joined.catch(() => undefined)
  stopSignals.update()
  return cluster
}

/** The application's last work may use any cluster. So it begins when all have served their requests, and none leaves before it ends. */
async function drainAll(options: DrainOptions, hasLastWork: boolean): Promise<unknown> {
  const { graceMs, requestTimeoutMs } = resolveDrainOptions(options)
  const finished = Promise.withResolvers<void>()
  let startMs = steadyMs()
  /** A shared cluster has a second slot if `drainOnSignal` was called on the cluster itself. */
  const drains = new Map<Drainable, Promise<unknown>>()
  const serveRequests = async (slot: Slot): Promise<void> => {
    const cluster = await stopSlot(slot)
    if (cluster === undefined || drains.has(cluster)) return
    const served = Promise.withResolvers<void>()
    const beforeLeave = (): Promise<void> => {
      served.resolve()
      return finished.promise
    }
    beforeLeave.sharesTime = options.beforeLeaveTimeoutMs === undefined
    startMs = steadyMs()
    drains.set(
      cluster,
      cluster.drain(hasLastWork ? { ...options, beforeLeave, beforeLeaveTimeoutMs: BEFORE_LEAVE_MAX_MS } : options),
    )
    await Promise.race([served.promise, drains.get(cluster)])
  }
  await Promise.all([...slots.values()].map(serveRequests))
  const leftMs = requestTimeoutMs - Math.max(0, steadyMs() - startMs - graceMs)
  if (hasLastWork) await finishLastWork(options, options.beforeLeaveTimeoutMs ?? leftMs)
  finished.resolve()
  return await Promise.all(drains.values())
}

/** The callbacks of Next.js come first, because they belong to the requests. */
async function finishLastWork({ beforeLeave = () => {}, signal }: DrainOptions, timeoutMs: number): Promise<void> {
  const [clock, endMs] = [new HoldingClock(), steadyMs() + timeoutMs]
  await finishInTime(clock, nextWorkFinished, timeoutMs, signal).catch(error =>
    warnOfUnfinished('after() of Next.js', error),
  )
  await finishInTime(clock, beforeLeave, endMs - steadyMs(), signal).catch(error => {
    process.exitCode = 1
    warnOfUnfinished('beforeLeave', error)
  })
}

/** False before the first join, and while a failed one may be tried again. */
function haveAllLeft(): boolean {
  const used = [...slots.values()].filter(({ member, isStopped }) => member !== undefined || isStopped)
  return used.length > 0 && used.every(({ member, hasLeft }) => member === undefined || hasLeft)
}
