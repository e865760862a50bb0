import { InvalidOptionError } from '../base/errors.js'
import { processWide } from '../base/library-copies.js'
import { checkNames } from '../base/options.js'
import type { ClusterState } from '../web/http/service/readiness.js'
import { DRAIN_OPTIONS, type DrainOptions, type DrainReport, resolveDrainOptions } from './drain.js'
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
  stopSignals.handle({
    drain: atSignal => Promise.all([...slots.values()].map(slot => drainSlot(slot, { ...options, ...atSignal }))),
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

async function drainSlot(slot: Slot, options: DrainOptions): Promise<unknown> {
  return await (await stopSlot(slot))?.drain(options)
}

/** False before the first join, and while a failed one may be tried again. */
function haveAllLeft(): boolean {
  const used = [...slots.values()].filter(({ member, isStopped }) => member !== undefined || isStopped)
  return used.length > 0 && used.every(({ member, hasLeft }) => member === undefined || hasLeft)
}
