import type { Clock } from '../../../base/runtime/runtime.js'
import { pollUntil } from '../../../base/runtime/time-limit.js'
import type { Peer } from '../tribes/peer.js'
import { requestForAll, type SessionMessage } from './messages.js'

/** A Tomcat is asked if it has said nothing about the context for this long. */
const QUIET_MS = 30_000
/** Larger tables are asked for less often, so that the responses stay below this rate. */
const BYTES_PER_MS = 50
/** Above this, only a drain asks. */
const ASKED_BYTES_MAX = 32 * 2 ** 20
/** A Tomcat without the context says so at once. One with many sessions takes longer. */
const RESPONSE_MS = 2_000

/** `starting`: it has asked for the sessions. `holds`: it has them. `lacks`: it has said that it has no such context. */
type ContextState = 'starting' | 'holds' | 'lacks'

interface Evidence {
  state: ContextState | undefined
  /** When the member last said something about the context, or was asked. */
  atMs: number
  responses: number
}

/**
 * Knows which members have our context. A Tomcat says nothing when an application stops. The only message to which it responds
 * differently then is the request for all sessions. So this sends that request, and the sessions in the response are dropped.
 */
export class ContextWatch {
  readonly #clock: Clock
  readonly #context: string
  readonly #all = new WeakMap<Peer, Evidence>()

  constructor(clock: Clock, context: string) {
    this.#clock = clock
    this.#context = context
  }

  /** Undefined if the member has not shown it. */
  stateOf(peer: Peer): ContextState | undefined {
    return this.#all.get(peer)?.state
  }

  /** Whether a member has shown that it runs the application. */
  isRunBy(peer: Peer): boolean {
    return (this.stateOf(peer) ?? 'lacks') !== 'lacks'
  }

  /** Call it for each message about our context. */
  note({ kind }: SessionMessage, from: Peer): void {
    const evidence = this.#of(from)
    evidence.state = kind === 'noContext' ? 'lacks' : kind === 'getAll' ? 'starting' : 'holds'
    evidence.atMs = this.#clock.monotonic()
    if (kind === 'noContext' || kind === 'complete') evidence.responses++
  }

  /** Asks those that have been quiet. `bytes`: the size of all sessions. */
  tick(tomcats: readonly Peer[], bytes: number): void {
    if (bytes > ASKED_BYTES_MAX) return
    const quietSinceMs = this.#clock.monotonic() - Math.max(QUIET_MS, bytes / BYTES_PER_MS)
    for (const peer of tomcats) if (this.#of(peer).atMs < quietSinceMs) this.#ask(peer)
  }

  /** Asks all, and waits a short time for their responses. */
  async check(tomcats: readonly Peer[], timeoutMs: number = RESPONSE_MS): Promise<void> {
    const before = tomcats.map(peer => this.#of(peer).responses)
    for (const peer of tomcats) this.#ask(peer)
    const haveResponded = (): boolean =>
      tomcats.every((peer, at) => peer.isGone || this.#of(peer).responses !== before[at])
    await pollUntil(this.#clock, haveResponded, Math.min(timeoutMs, RESPONSE_MS))
  }

  #ask(peer: Peer): void {
    const lane = peer.lane('state')
    this.#of(peer).atMs = this.#clock.monotonic()
    if (lane.queuedBytes === 0) lane.send(requestForAll(this.#context, this.#clock.wall()))
  }

  #of(peer: Peer): Evidence {
    const evidence = this.#all.get(peer) ?? { state: undefined, atMs: peer.knownSinceMs, responses: 0 }
    this.#all.set(peer, evidence)
    return evidence
  }
}
