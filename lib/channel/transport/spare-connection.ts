import type { Member } from '../membership/member.js'
import type { ConnectionPurpose } from '../wire/messages.js'
import { type DialContext, OutgoingConnection } from './outgoing-connection.js'

/** After so many ticks of silence another connection is tried, and after so many the old one is given up for it. */
const DIAL_TICKS = 2
const GIVE_UP_TICKS = 4
/**
 * A process that hangs accepts connections, and welcomes them when it goes on. But the new connection may have been
 * forgotten on the way as well, so it is given up after this.
 */
const WELCOME_WITHIN_MS = 5_000
/** Bulk may wait behind much that is on its way. */
const PATIENCE_BULK = 4
const PATIENCE_MAX = 16
/** Connections given up within so many ticks of each other were not dead but slow. */
const SLOW_TICKS = 300

/**
 * Another connection to a member that is silent on the present one. The present one stays until the new one is welcomed
 * and a tick has passed: if the process only hung, nothing is lost. If something on the way has forgotten the connection,
 * only a new one helps.
 */
export class SpareConnection {
  readonly #context: DialContext
  readonly #member: Member
  readonly #purpose: ConnectionPurpose
  readonly #gone: () => void
  #connection: OutgoingConnection | undefined
  #isReady = false
  /** Many times as long for a lane whose connections are given up again and again. */
  #patience: number
  #ticksSinceTaken = SLOW_TICKS

  /** `gone`: another process responds at the member's address. */
  constructor(context: DialContext, member: Member, purpose: ConnectionPurpose, gone: () => void) {
    this.#context = context
    this.#member = member
    this.#purpose = purpose
    this.#gone = gone
    this.#patience = this.#patienceMin
  }

  /** The member's system accepts connections, and its process does not respond: no fault of the present connection. */
  get hangs(): boolean {
    return this.#connection?.opened === true && this.#connection.welcome === undefined
  }

  /** To be called once a tick; returns the connection that takes over now. */
  tick(silentTicks: number): OutgoingConnection | undefined {
    this.#ticksSinceTaken++
    if (silentTicks === 0) this.drop()
    if (silentTicks < DIAL_TICKS * this.#patience * (this.#context.health?.slowdown ?? 1)) return undefined
    const connection = this.#connection
    if (connection === undefined) this.#dial()
    else if (connection.welcome === undefined) return undefined
    else if (!this.#isReady) this.#isReady = true
    else if (silentTicks >= GIVE_UP_TICKS * this.#patience) return this.#take()
    return undefined
  }

  drop(): void {
    const connection = this.#connection
    this.#connection = undefined
    connection?.destroy()
  }

  get #patienceMin(): number {
    return this.#purpose === 'bulk' ? PATIENCE_BULK : 1
  }

  #dial(): void {
    this.#isReady = false
    const connection = new OutgoingConnection(this.#context, this.#member, this.#purpose, WELCOME_WITHIN_MS, result => {
      if (this.#connection !== connection) return
      if (result.kind === 'welcome' && result.welcome.member.id === this.#member.id) {
        return connection.own({ frame() {}, drained() {}, closed: () => this.drop() })
      }
      this.drop()
      if (result.kind === 'welcome') this.#gone()
    })
    this.#connection = connection
  }

  #take(): OutgoingConnection | undefined {
    const isSlow = this.#ticksSinceTaken < SLOW_TICKS
    this.#patience = isSlow ? Math.min(PATIENCE_MAX, 2 * this.#patience) : this.#patienceMin
    this.#ticksSinceTaken = 0
    const connection = this.#connection
    this.#connection = undefined
    return connection
  }
}
