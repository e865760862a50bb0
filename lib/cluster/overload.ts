import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { IncomingMessage } from 'node:http'
import { processWide } from '../base/library-copies.js'
import { RequestQueue } from '../base/load/request-queue.js'
import { StallCause } from '../base/load/stall-cause.js'
import { NodeClock } from '../base/runtime/node-clock.js'
import type { Clock, Timer } from '../base/runtime/runtime.js'
import { Scheduler } from '../base/runtime/scheduler.js'
import { warn } from '../base/warnings.js'
import { resolveReplicaOptions, sleepMsOf } from '../replication/model/options.js'
import type { DeltaManager } from '../sessions/session/delta-manager.js'
import type { ResolvedClusterOptions } from './cluster-options.js'

/** While requests keep the process busy, messages of the other members get so much extra time. Late timers would show the load too late. */
const EXTRA_MS = 100
/** Noting a finished response reads three clocks. A stall takes far longer than this, so the responses in between need no note. */
const PROGRESS_MS = 5
const REQUEST_STARTED = 'http.server.request.start'
const RESPONSE_FINISHED = 'http.server.response.finish'

const QUEUEING =
  'This process gets more requests than it can serve, so they wait in a queue. Add servers, or shed load. ' +
  'The queue hides the event loop delay: if that has stopped your load shedding, set the option requestQueue to false'
const BLOCKED =
  'Requests have kept the event loop busy for so long that other members may take this one for stopped. Add servers'
const BYPASSED =
  'Mount the session middleware before all expensive routes, and limit concurrent queries with a connection pool'
const NO_QUEUE = 'Or set the option requestQueue to true, and shed load at an event loop delay of 100 ms or less'

/** The highest `maxLag` of toobusy-js that the long turns of the queue exceed by enough. */
const MAX_LAG_MS = 100

/** The loaded library that has switched the queue off. */
let lateShedder: string | undefined

/** All members of a process share its event loop, and so its queue. `isRequired`: one has set `requestQueue` to true. */
const ofProcess: { isRequired: boolean; readonly queue: RequestQueue } = processWide('request-queue.2', () => ({
  isRequired: false,
  queue: new RequestQueue({
    clock: new NodeClock(),
    mayEngage,
    overloaded: () => warn('TRIBELINE_OVERLOAD', QUEUEING),
    prevented: () => warnOfLongTurns(false),
  }),
}))

/** The queue prevents the long delays at which some libraries begin to shed load. Those can be loaded at any time. */
function mayEngage(): boolean {
  if (ofProcess.isRequired || lateShedder !== undefined) return ofProcess.isRequired
  // Bundlers would try to follow an imported `createRequire`.
  const loaded = process.getBuiltinModule('node:module').createRequire(process.execPath).cache ?? {}
  const found = Object.keys(loaded).find(path =>
    path.endsWith('toobusy.js') ? loaded[path]?.exports.maxLag?.() > MAX_LAG_MS : /[\\/]under-pressure[\\/]/.test(path),
  )
  lateShedder = found && (found.endsWith('toobusy.js') ? 'toobusy-js' : '@fastify/under-pressure')
  return found === undefined
}

function warnOfLongTurns(hasQueue: boolean): void {
  const cause =
    hasQueue || lateShedder === undefined ? '' : `The request queue is off, because ${lateShedder} is loaded. `
  warn('TRIBELINE_OVERLOAD', `${cause}${BLOCKED}. ${hasQueue ? BYPASSED : NO_QUEUE}`)
}

/** Gives a member its request queue, and finds the cause of its stalls until the result is cancelled. */
export function watchOverload(
  sessions: DeltaManager,
  clock: Clock,
  { mode, requestQueue, replication }: ResolvedClusterOptions,
): Timer | undefined {
  // Nobody waits for a client or a standalone process, and in a simulation code takes no time.
  if (mode !== undefined || !(clock instanceof NodeClock)) return undefined
  const options = resolveReplicaOptions(replication)
  const queue = requestQueue === false ? undefined : ofProcess.queue
  const stalls = new StallCause(clock, options, () => sessions.fresh)
  ofProcess.isRequired ||= requestQueue === true
  sessions.memberLoad = { queue, stalls }
  let progressMs = 0
  const progress = (): void => {
    if (clock.monotonic() - progressMs > PROGRESS_MS) progressMs = stalls.progress()
  }
  const scheduler = Scheduler.of(clock)
  const arrive = (message: unknown): void => {
    if (queue?.arrive((message as { request: IncomingMessage }).request) === true) scheduler.allowExtra(EXTRA_MS)
  }
  subscribe(REQUEST_STARTED, arrive)
  subscribe(RESPONSE_FINISHED, progress)
  const ticker = scheduler.add({
    tickMs: options.tickMs,
    sleepMs: sleepMsOf(options),
    isBusy: () => false,
    run() {
      const cause = stalls.tick()
      if (cause === undefined) return
      // Requests wait until the member has caught up. If they all continued in one turn, that would be the next stall.
      const hasQueue = queue?.engage() === true
      if (cause === 'load') warnOfLongTurns(hasQueue)
    },
  })
  return {
    cancel() {
      ticker.cancel()
      unsubscribe(REQUEST_STARTED, arrive)
      unsubscribe(RESPONSE_FINISHED, progress)
    },
  }
}
