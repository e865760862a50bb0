import type { Clock } from '../../../base/runtime/runtime.js'
import { sleep } from '../../../base/runtime/time-limit.js'
import { UnreadableError } from '../bytes.js'
import type { Peer } from '../tribes/peer.js'
import type { Peers } from '../tribes/peers.js'
import { detached, sizeOf } from './early-messages.js'
import { JavaSession } from './java-session.js'
import { dataOf, isChange, requestForAll, type SessionMessage } from './messages.js'
import type { SessionTable } from './session-table.js'
import { BrokenStateError, decodeState, SETTLE_MS } from './state.js'

const POLL_MS = 10
/** A member that sends nothing readable for this long probably cannot read us either. */
const MUTE_MS = 10_000
/** Heartbeats and acknowledgements go on between so many sessions. */
const SESSIONS_PER_TURN = 1_000
/** The memory of a value in a Java stream while the stream is read. */
const BYTES_PER_VALUE = 100

interface StateFetchDeps {
  readonly clock: Clock
  readonly peers: Peers
  readonly table: SessionTable
  readonly context: string
  readonly timeoutMs: number
  /** The memory for messages that wait, and for the stream that is being read. */
  readonly maxBytes: number
  /** The idle limit of a session of which only the id is known. */
  readonly maxIdleSeconds: number
}

/** Gets all sessions from the oldest member that has them, and keeps the changes that arrive meanwhile. */
export class StateFetch {
  /** Why some of the sessions could not be read. */
  fault: string | undefined
  readonly #changes: { readonly message: SessionMessage; readonly atMs: number }[] = []
  /** Since when all members send us their changes. */
  #knownSinceMs = -Infinity
  readonly #deps: StateFetchDeps
  readonly #failures = new WeakMap<Peer, string>()
  #donor: Peer | undefined
  #responses: SessionMessage[] = []
  #keptBytes = 0
  #isFull = false
  #isBroken = false

  constructor(deps: StateFetchDeps) {
    this.#deps = deps
  }

  /** The changes to apply afterwards. An earlier one could replace a newer value, from a member that did not know us yet. */
  get changes(): SessionMessage[] {
    return this.#changes.filter(({ atMs }) => atMs >= this.#knownSinceMs).map(({ message }) => message)
  }

  /** Resolves with the member that gave them, or undefined if none has the context. Rejects with an UnreadableError. */
  async run(): Promise<Peer | undefined> {
    const { clock, peers, context, table } = this.#deps
    this.#knownSinceMs = Math.max(...peers.all.map(peer => peer.introducedAtMs ?? -Infinity))
    if (this.#knownSinceMs > -Infinity || peers.all.length > 1) await sleep(clock, SETTLE_MS)
    const asked = new Set<string>()
    const failures: string[] = []
    const isOpen = ({ address, node }: Peer): boolean => !asked.has(address) && (node?.context ?? context) === context
    while ((this.#donor = peers.oldestFirst.find(isOpen)) !== undefined) {
      const donor = this.#donor
      asked.add(donor.address)
      try {
        if (await this.#fetch(donor)) {
          // Another Node member may have got the sessions behind the unreadable one as changes.
          const hasBetter = peers.all.some(peer => isOpen(peer) && peer.node?.isReady === true)
          if (!this.#isBroken || !hasBetter) return donor
          failures.push(`${donor.address}: ${this.fault}`)
        }
      } catch (error) {
        if (!(error instanceof UnreadableError)) throw error
        failures.push(`${donor.address}: ${error.message}`)
      }
      for (const held of table.byKey.values()) table.remove(held, 'moved', 'remote')
    }
    if (failures.length > 0) throw new UnreadableError(failures.join('; '))
    return undefined
  }

  receive(message: SessionMessage, from: Peer): void {
    const isResponse = !isChange(message)
    if (isResponse && from !== this.#donor) return
    this.#keptBytes += sizeOf(message)
    if (this.#keptBytes > this.#deps.maxBytes) this.#isFull = true
    else if (isResponse) this.#responses.push(message)
    else this.#changes.push({ message: detached(message), atMs: this.#deps.clock.monotonic() })
  }

  /** This member cannot give the sessions, so nobody waits for it. */
  fail(peer: Peer, why: string): void {
    this.#failures.set(peer, why)
  }

  /** Resolves with false if the member does not have the sessions. */
  async #fetch(donor: Peer): Promise<boolean> {
    const { clock, peers, context, timeoutMs } = this.#deps
    this.#responses = []
    this.#isBroken = false
    this.fault = undefined
    peers.lastLoss = undefined
    peers.ping(donor)
    let isAsked = false
    for (let waitedMs = 0; ;) {
      const failure = this.#isFull
        ? 'too much has arrived at once. Raise --max-old-space-size'
        : this.#failures.get(donor)
      if (failure !== undefined) throw new UnreadableError(failure)
      const response = this.#responses.shift()
      if (response?.kind === 'complete' && donor.node === undefined) await this.#checkWhole()
      // A Tomcat that is asking for the sessions itself drops our request.
      if (response !== undefined && response.kind !== 'state') return response.kind === 'complete'
      if (response !== undefined) {
        await this.#take(response)
        waitedMs = 0
        continue
      }
      if (donor.isGone) return false
      if (donor.isUnderstood && !isAsked) {
        donor.lane('state').send(requestForAll(context, clock.wall()))
        isAsked = true
      }
      if (waitedMs > timeoutMs)
        throw new UnreadableError(`it has not sent them within ${timeoutMs} ms (stateTransferTimeoutMs)`)
      if (waitedMs > MUTE_MS && !isAsked) {
        throw new UnreadableError(
          'it does not answer. It must reach our receiver, and have the same interceptors, key, domain and time. Its log may say more',
        )
      }
      await sleep(clock, POLL_MS)
      waitedMs += POLL_MS
    }
  }

  /** A Tomcat calls a transfer complete even if it could not send the sessions. */
  async #checkWhole(): Promise<void> {
    const { clock, peers } = this.#deps
    // The end of the broken connection may not have been read yet.
    await sleep(clock, POLL_MS)
    if (peers.lastLoss === undefined) return
    throw new UnreadableError(`${peers.lastLoss}. Raise that limit, or give Tomcat's Manager sendAllSessions="false"`)
  }

  async #take(message: SessionMessage): Promise<void> {
    const { clock, table, maxBytes, maxIdleSeconds } = this.#deps
    let count = 0
    try {
      for (const one of decodeState(dataOf(message), maxBytes / BYTES_PER_VALUE)) {
        if (one !== undefined) this.#add(one[0], Math.max(0, message.atMs - one[1]), one[2])
        if (++count % SESSIONS_PER_TURN === 0) await sleep(clock, 0)
      }
    } catch (error) {
      if (!(error instanceof BrokenStateError) || error.ids.length === 0) throw error
      this.#isBroken = true
      // Their visitors get status 503. With an unknown id they would get a new cookie, and be logged out in Java too.
      for (const id of error.ids)
        if (table.find(id) === undefined) this.#add(new JavaSession(id, 0, maxIdleSeconds), 0, error.message)
    }
    this.#keptBytes -= sizeOf(message)
  }

  #add(session: JavaSession, idleMs: number, fault: string | undefined): void {
    const { table } = this.#deps
    table.checkRoom()
    table.add(session, 'remote', idleMs).isUnreadable = fault !== undefined
    this.fault ??= fault
  }
}
