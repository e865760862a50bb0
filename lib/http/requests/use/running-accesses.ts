import type { ServerResponse } from 'node:http'
import { atWakeUp, pulse } from '../../../base/runtime/node-clock.js'
import type { Session } from '../../../sessions/session/session.js'
import { isUpgrade } from '../carriers/node-request.js'

/** Less than a third of the shortest lifetime that a session can have. */
const PERIOD_MS = 250
/** With this many seconds of lifetime, a session cannot expire before the checks that begin at the member's next wake-up. */
const LONG_LIFETIME = 8
/** Another member may shorten a session's lifetime, so each session is checked after this time at the latest. */
const REST_MAX_MS = 10_000

/**
 * A running request. Its session must not expire until the headers are sent. What stays open after that, such as an event stream or
 * an upgraded socket, is no activity of the user.
 */
export interface RunningUse {
  /** Its place among the running ones, or -1. */
  runningAt: number
  /** Keeps the request's session alive, if the request still counts. Returns false if the request is over. */
  keepAlive(): boolean
  /** Only if a store has loaded the session. */
  readonly session?: Session
  readonly res?: ServerResponse
}

// One timer serves all requests of the process. Most requests end before it fires.
// Not a Set: its old tables keep ended requests alive until the next full garbage collection. A write then needs a sixth more CPU.
const running: RunningUse[] = []
let isPulsing = false
let isPlanned = false

/** Keeps a session alive from now on, until {@link endUse} or until `use.keepAlive` returns false. */
export function startUse(use: RunningUse): void {
  if (use.runningAt === -1) use.runningAt = running.push(use) - 1
  if (isPulsing) return
  if ((use.session?.maxInactiveInterval || Infinity) < LONG_LIFETIME) return startPulse()
  if (isPlanned) return
  isPlanned = true
  atWakeUp(() => {
    isPlanned = false
    if (!isPulsing && keepAllAlive()) startPulse()
  })
}

function startPulse(): void {
  isPulsing = true
  pulse(PERIOD_MS, keepAllAlive)
}

/** The request is over. */
export function endUse(use: RunningUse): void {
  if (use.runningAt === -1) return
  const last = running.pop() as RunningUse
  if (last !== use) running[(last.runningAt = use.runningAt)] = last
  use.runningAt = -1
}

/**
 * Notes a request for which a store has loaded the session, until its connection is over. The first check leaves the session alone,
 * because it can come before the handler has said that it is a poll.
 */
export function keepAliveDuring(session: Session, res: ServerResponse, isPassive?: () => boolean): void {
  let isFirst = isPassive !== undefined
  const isSocket = isUpgrade(res.req)
  const touch = (): void => void (isPassive?.() !== true && touchInTime(session))
  const isActive = (): boolean => use.runningAt !== -1 && !isSocket && !res.headersSent && isPassive?.() !== true
  const use: RunningUse = {
    runningAt: -1,
    session,
    res,
    keepAlive() {
      if (!isFirst && isActive()) touchInTime(session)
      isFirst = false
      return !(isSocket ? res.req.socket : res).destroyed
    },
  }
  session.usedBy({ isActive })
  if (isSocket) touch()
  startUse(use)
  res.once('close', () => {
    endUse(use)
    if (res.writableEnded && !isSocket) touch()
  })
}

/** Has a view count as that of a running request, even if no request has loaded it, until the result is called. */
export function useBriefly(session: Session): () => void {
  const use: RunningUse = { runningAt: -1, session, keepAlive: () => session.isValid }
  startUse(use)
  return () => endUse(use)
}

/** The running responses for which a store has loaded this session. */
export function responsesUsing(id: string): ServerResponse[] {
  const responses = new Set<ServerResponse>()
  for (const { session, res } of running) if (res !== undefined && session?.id === id) responses.add(res)
  return [...responses]
}

/** The running requests of this process. */
export function runningUses(): readonly RunningUse[] {
  return running
}

/** The view that a store has loaded for a running request. */
export function viewInUse(id: string): Session | undefined {
  return running.find(({ session }) => session?.id === id)?.session
}

/** Marks a session as accessed, if a quarter of its lifetime has passed since its last access. */
export function touchInTime(session: Session): void {
  const { idleMs, maxInactiveInterval } = session
  if (maxInactiveInterval > 0 && idleMs >= Math.min(maxInactiveInterval * 250, REST_MAX_MS)) session.touch()
}

function keepAllAlive(): boolean {
  for (const use of [...running]) if (!use.keepAlive()) endUse(use)
  isPulsing = running.length > 0
  return isPulsing
}
