import type { IncomingMessage } from 'node:http'
import { SessionUnavailableError } from '../../../base/errors.js'
import type { RequestQueue } from '../../../base/load/request-queue.js'
import { pauseConnection } from '../../../base/load/waiting-request.js'
import { NodeClock, steadyMs } from '../../../base/runtime/node-clock.js'
import type { Timer } from '../../../base/runtime/runtime.js'
import type { EndTrace } from '../../../base/trace.js'
import type { WriteWait } from '../../../sessions/contract/session-backend.js'
import { traceLoad } from '../../../sessions/session/diagnostics.js'
import type { Session } from '../../../sessions/session/session.js'
import { UNNAMED } from '../../../sessions/session/write-token.js'
import { cookiesIn } from '../../cookies/cookie-header.js'
import { NONE_SEEN, type SeenCookies } from '../../cookies/seen-cookie.js'
import type { SessionCookie } from '../../cookies/session-cookie.js'
import { untilFresh } from '../after-wait.js'
import type { HttpSessions } from '../http-sessions.js'
import { countStale, countUnavailable, type UnavailableCause } from '../request-outcomes.js'
import { UNAVAILABLE } from '../respond/refusal.js'
import type { SessionHttpStats } from '../session-http-stats.js'
import { type Admission, type Admitted, type GateRequest, PROCEED, unavailableError } from './admission.js'
import { ALL_SEEN, type ReadYourWrites, type Unseen } from './read-your-writes.js'

/** How often a request loads its session, if other loads evict it from the cache in the same turn. */
const LOADS_MAX = 3
/** After this time in the request queue, every `GET` is dropped if its client has hung up. */
const ABANDONED_MS = 5_000

const clock = new NodeClock()

type Client = GateRequest<unknown>

interface WaitsDeps {
  readonly sessions: HttpSessions
  readonly cookie: SessionCookie
  readonly routeCookie: string | undefined
  readonly readYourWrites: ReadYourWrites | undefined
  readonly catchUpMs: number | undefined
  readonly stats: SessionHttpStats
  /** Whether this member is not ready, because running members reject it. */
  isRejected(): boolean
  /** Whether the client may have made writes that no cookie names. */
  mayMissWrites(client: Client): boolean
  /** Who loads the session; see `SessionGate`. */
  readonly loader: 'gate' | 'store'
  /** The session with this id, if the application's cookie may open it. */
  open(id: string): Session | undefined
}

/** Holds a request until this member has time for it, is up to date, has the client's last writes, and has loaded the session. */
export class RequestWaits {
  readonly #deps: WaitsDeps
  readonly #queue: RequestQueue | undefined

  constructor(deps: WaitsDeps) {
    this.#deps = deps
    this.#queue = deps.sessions.manager.memberLoad?.queue
  }

  /** Returns no promise if there is nothing to wait for. Never rejects. */
  admit(client: Client): Admission | Promise<Admission> {
    const endTrace = traceLoad(this.#deps.loader === 'gate' ? 'middleware' : 'routeCookie')
    const request = nodeRequestOf(client)
    const turn = this.#queue?.enter('session', request, true)
    const admission = turn === undefined ? this.#admitInTurn(client) : this.#admitAfter(turn, client, request)
    if (endTrace !== undefined) endWith(admission, endTrace)
    return admission
  }

  #admitAfter(turn: Promise<void>, client: Client, request: IncomingMessage | undefined): Promise<Admission> {
    const mayBeDropped = request !== undefined && (client.method === 'GET' || client.method === 'HEAD')
    // With a cookie, it may be a logout.
    let matters = !mayBeDropped || client.header('cookie') !== undefined
    let unpaused = matters ? (request ?? this.#queue?.arriving) : undefined
    let resume: (() => void) | undefined
    let timer: Timer | undefined
    const pause = (): void => {
      if (unpaused === undefined) return
      resume = pauseConnection(unpaused)
      unpaused = undefined
      if (!mayBeDropped) return
      timer = clock.setTimer(ABANDONED_MS, () => {
        matters = false
        resume?.()
      })
    }
    const done = (admission: Admission): Admission => {
      unpaused = undefined
      timer?.cancel()
      resume?.()
      return admission.kind === 'proceed' && matters ? { ...admission, outlivesClient: true } : admission
    }
    this.#queue?.beforeNextRead(unpaused, pause)
    return turn.then(() => {
      const admission = this.#admitInTurn(client)
      if (!(admission instanceof Promise)) return done(admission)
      pause()
      return admission.then(done)
    })
  }

  #admitInTurn(client: Client): Admission | Promise<Admission> {
    const admission = this.#admit(client)
    return this.#queue !== undefined && admission instanceof Promise ? this.#resume(admission, client) : admission
  }

  /** The waits of many requests end together, and their handlers must not all run in that turn of the event loop. */
  async #resume(decided: Promise<Admission>, client: Client): Promise<Admission> {
    const admission = await decided
    const turn = admission.kind === 'proceed' ? this.#queue?.enter('resumed', nodeRequestOf(client), true) : undefined
    if (turn === undefined) return admission
    await turn
    const { sessions } = this.#deps
    if (sessions.manager.isStopped) return this.unavailable('stopped')
    return (await untilFresh(sessions)) ? admission : this.unavailable('stalled')
  }

  #admit(client: Client): Admission | Promise<Admission> {
    const { readYourWrites, sessions, stats } = this.#deps
    stats.requests++
    const seen = readYourWrites?.cookie.read(client.header('cookie')) ?? NONE_SEEN
    const unseen = readYourWrites?.unseen(seen)
    const isComplete = unseen === undefined && readYourWrites?.awaited(seen) === undefined
    if (!isComplete || sessions.manager.whenFresh() !== undefined) return this.#catchUp(client, seen, unseen)
    if (sessions.hasAllLocally)
      return { kind: 'proceed', unseen: ALL_SEEN, isStale: false, seen, outlivesClient: false }
    return this.#load(client, seen, PROCEED)
  }

  async #catchUp(client: Client, seen: SeenCookies, { lacking, refused }: Unseen = ALL_SEEN): Promise<Admission> {
    const { readYourWrites, sessions, stats } = this.#deps
    if (sessions.manager.isStopped) return this.unavailable('stopped')
    const beganMs = steadyMs()
    if (sessions.manager.whenFresh() !== undefined) stats.waits++
    const wasFresh = await untilFresh(sessions)
    if (wasFresh) await readYourWrites?.catchUp(seen, lacking, client)
    const isFresh = wasFresh && (await untilFresh(sessions))
    stats.waitMs += Math.max(0, steadyMs() - beganMs)
    if (!isFresh) return this.unavailable('stalled')
    const outcome = readYourWrites?.outcome(seen, lacking)
    if (outcome === 'refused') return this.lacksWrite(client)
    const isStale = outcome === 'stale'
    if (isStale) stats.stale++
    const admission = await this.#load(client, seen, {
      kind: 'proceed',
      unseen: { lacking: isStale ? lacking : ALL_SEEN.lacking, refused },
      isStale,
    })
    // A write that ended with all members of an earlier group is no sign of an overload.
    if (isStale && admission.kind === 'proceed' && lacking.some(({ token }) => sessions.manager.isAwaited(token)))
      countStale(sessions)
    return admission
  }

  #load(client: Client, seen: SeenCookies, admitted: Admitted): Admission | Promise<Admission> {
    const { sessions, cookie, loader, routeCookie, catchUpMs } = this.#deps
    if (sessions.hasAllLocally) return admitted
    if (sessions.isOut) return this.unavailable()
    const header = client.header('cookie')
    if (header === undefined) return admitted
    if (loader === 'store') return { tokens: this.#tokens(client, seen), wait: { client, catchUpMs }, ...admitted }
    const ids = cookie.ids(header, routeCookie)
    // If the secret of this member is wrong, so are the keys with which it checks cookies.
    if (ids.length === 0 && this.#deps.isRejected() && cookiesIn(header, `${cookie.name}=`).length > 0)
      return this.unavailable()
    const loaded = ids.length === 1 ? this.#ownSession(ids[0] as string, seen) : undefined
    if (loaded !== undefined) return { loaded, ...admitted }
    return this.#loadIds(ids, this.#tokens(client, seen), { client, catchUpMs }, admitted, LOADS_MAX)
  }

  #tokens(client: Client, seen: SeenCookies): readonly string[] {
    const tokens = this.#deps.readYourWrites?.tokens(seen) ?? []
    return this.#deps.mayMissWrites(client) ? [...tokens, UNNAMED] : tokens
  }

  /** A session that is here with all writes that the cookies name. Nobody waits for these, so their signatures do not matter. */
  #ownSession(id: string, seen: SeenCookies): Session | undefined {
    const { sessions, readYourWrites, open } = this.#deps
    return sessions.isCurrent(id, () => readYourWrites?.tokens(seen, true) ?? []) ? open(id) : undefined
  }

  #loadIds(
    ids: readonly string[],
    tokens: readonly string[],
    wait: WriteWait,
    admitted: Admitted,
    loadsLeft: number,
  ): Admission | Promise<Admission> {
    const open = (isStale: boolean): Admission | Promise<Admission> => {
      for (const id of ids) {
        const loaded = this.#deps.open(id)
        if (loaded === undefined) continue
        if (isStale && !admitted.isStale) countStale(this.#deps.sessions)
        return { loaded, ...admitted, isStale }
      }
      if (!ids.some(id => this.#deps.sessions.isUnknown(id))) return admitted
      return loadsLeft > 1 ? this.#loadIds(ids, tokens, wait, admitted, loadsLeft - 1) : this.unavailable()
    }
    const loads = ids
      .map(id => this.#deps.sessions.manager.loadFor(id, tokens, wait))
      .filter(load => load !== undefined)
    if (loads.length === 0) return open(admitted.isStale)
    this.#deps.stats.waits++
    const beganMs = steadyMs()
    let why: string | undefined
    const failed = (error: unknown): string => {
      if (error instanceof SessionUnavailableError) why = error.message
      return 'unavailable'
    }
    return Promise.all(loads.map(load => load.catch(failed))).then(states => {
      this.#deps.stats.waitMs += Math.max(0, steadyMs() - beganMs)
      if (states.includes('unavailable')) return { ...this.unavailable(), ...(why !== undefined && { why }) }
      return open(admitted.isStale || states.includes('stale'))
    })
  }

  /** Refuses a request, because a write of its client is missing. That is not counted if the client has stopped waiting. */
  lacksWrite({ isGone }: Client): Admission {
    return isGone ? { kind: 'unavailable', ...UNAVAILABLE } : this.unavailable('missing_write')
  }

  unavailable(symptom: UnavailableCause = 'read_failed'): Admission {
    countUnavailable(this.#deps.sessions, symptom)
    this.#deps.stats.unavailable++
    return { kind: 'unavailable', ...UNAVAILABLE }
  }
}

/** Undefined for the Fetch API. */
function nodeRequestOf({ request }: Client): IncomingMessage | undefined {
  return (request as Partial<IncomingMessage> | undefined)?.httpVersion === undefined
    ? undefined
    : (request as IncomingMessage)
}

function endWith(admission: Admission | Promise<Admission>, endTrace: EndTrace): void {
  if (admission instanceof Promise) void admission.then(decided => endWith(decided, endTrace))
  else endTrace(admission.kind === 'unavailable' ? unavailableError(admission) : undefined)
}
