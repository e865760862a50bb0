import type { Buffer } from 'node:buffer'
import type { Clock } from '../../../base/runtime/runtime.js'
import { addressText } from '../../../channel/membership/address-text.js'
import type { FaultyMember } from '../../../channel/topic.js'
import { printable } from '../bytes.js'
import { Lane, type LaneDeps } from './lane.js'
import type { TribesMember } from './member-package.js'
import { type NodeMark, readMark } from './node-mark.js'

/** Sessions are spread over this many connections, because each carries only one message in a turn of the event loop. */
const SESSION_LANES = 16

/** Messages in one lane keep their order. A number stands for a session. */
export type LaneName = number | 'control' | 'state'

/** Another member of the Tomcat cluster, and the connections to it. */
export class Peer {
  readonly address: string
  readonly knownSinceMs: number
  member!: TribesMember
  /** Undefined for a Tomcat. */
  node: NodeMark | undefined
  /** Whether a message of it could be read. */
  isUnderstood = false
  isGone = false
  /** When a Tomcat with StaticMembershipService took our first reply. Only since then does it send us its changes. */
  introducedAtMs: number | undefined
  readonly #clock: Clock
  readonly #lanes: readonly Lane[]
  #heardAtMs = 0

  constructor(member: TribesMember, deps: Omit<LaneDeps, 'to'>) {
    this.address = addressText(member)
    this.#clock = deps.runtime.clock
    this.knownSinceMs = this.#clock.monotonic()
    this.#lanes = Array.from({ length: SESSION_LANES + 2 }, () => new Lane({ ...deps, to: member }))
    this.heard(member)
  }

  get name(): string {
    return this.node === undefined ? this.address : printable(this.node.name)
  }

  /** Its entry in a receipt. */
  fault(reason: FaultyMember['reason']): FaultyMember {
    const { uniqueId: id, host, port } = this.member
    return { member: { id, name: this.name, host, port }, reason }
  }

  /** For how long it has sent nothing, or has owed an acknowledgement. A state transfer may take its time. */
  get silentMs(): number {
    return Math.max(this.#clock.monotonic() - this.#heardAtMs, ...this.#lanes.slice(0, -1).map(lane => lane.stuckMs))
  }

  get aliveMs(): number {
    return this.member.aliveMs + this.#clock.monotonic() - this.#heardAtMs
  }

  /** Of the messages about sessions. */
  get queuedBytes(): number {
    return this.#lanes.slice(0, SESSION_LANES).reduce((sum, lane) => sum + lane.queuedBytes, 0)
  }

  heard(member: TribesMember): void {
    if (member.payload !== this.member?.payload) this.node = readMark(member.payload)
    this.member = member
    this.#heardAtMs = this.#clock.monotonic()
  }

  lane(name: LaneName): Lane {
    const index = typeof name === 'number' ? name % SESSION_LANES : SESSION_LANES + Number(name === 'state')
    return this.#lanes[index] as Lane
  }

  /** Resolves with whether the member has applied the message. */
  deliver(name: LaneName, message: Buffer): Promise<boolean> {
    return new Promise(resolve => this.lane(name).send(message, resolve))
  }

  tick(): void {
    for (const lane of this.#lanes) lane.tick()
  }

  close(): void {
    this.isGone = true
    for (const lane of this.#lanes) lane.close()
  }
}
