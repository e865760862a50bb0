import { MEMBER_ID_RANDOM_BYTES, memberId } from '../../../lib/channel/membership/member.js'
import type { TransferListener } from '../../../lib/replication/copy/local-copy.js'
import { encodeMessage } from '../../../lib/replication/messages/message-codec.js'
import type { ReplicationMessage } from '../../../lib/replication/messages/messages.js'
import type { ReplicaOptionsInput } from '../../../lib/replication/model/options.js'
import type { RecordChange } from '../../../lib/replication/model/record-store.js'
import { Replica } from '../../../lib/replication/replica.js'
import { receiveLent } from '../../helpers/lent.js'

/** The group's clock at the start of a test. */
const START_MS = 1_000_000

interface Member {
  readonly id: string
  readonly name: string
  readonly replica: Replica
  readonly changes: RecordChange[]
}

interface MemberHooks {
  /** Called before the member meets the others. */
  readonly created?: (replica: Replica) => void
  /** Replaces the list of changes. */
  readonly changed?: (change: RecordChange) => void
  readonly onTransfer?: TransferListener
  /** When the monotonic clock of the member shows 0. */
  readonly clockFromMs?: number
}

/** Replicas on a network without delay. It loses a message only if `filter` says so or a member is cut off. */
export class PerfectNetwork {
  now: number = 0
  skewMs: number = 0
  readonly skewsMs: Map<string, number> = new Map()
  readonly members: Member[] = []
  readonly sent: ReplicationMessage[] = []
  /** Whether a message arrives. */
  filter: (message: ReplicationMessage, from: string, to: string) => boolean = () => true
  readonly #cutOff = new Set<string>()
  #queue: (() => void)[] = []
  #started = 0

  add(options: ReplicaOptionsInput = {}, called?: string, hooks: MemberHooks = {}): Replica {
    const random = new Uint8Array(MEMBER_ID_RANDOM_BYTES).fill(++this.#started)
    const id = memberId(START_MS + this.now, random)
    const name = called ?? id
    const changes: RecordChange[] = []
    const replica = new Replica(
      {
        id,
        name,
        send: (to, message) => {
          this.sent.push(message)
          const raw = encodeMessage(message)
          for (const other of this.#reachable(id)) {
            if ((to !== 'all' && !to.includes(other.id)) || !this.filter(message, id, other.id)) continue
            this.#queue.push(() => receiveLent(other.replica, raw, id))
          }
        },
        ...(hooks.onTransfer && { onTransfer: hooks.onTransfer }),
        monotonic: () => this.now - (hooks.clockFromMs ?? 0),
        clusterTime: () => START_MS + this.now + this.skewMs + (this.skewsMs.get(id) ?? 0),
        random: { uint32: () => 0 },
      },
      options,
      { changed: hooks.changed ?? (change => changes.push(change)) },
    )
    hooks.created?.(replica)
    const member: Member = { id, name, replica, changes }
    this.members.push(member)
    this.#introduce(member)
    return replica
  }

  /** Cuts a member off from all others, later ones included. */
  cutOff({ id }: Replica): void {
    const others = this.#reachable(id)
    this.#cutOff.add(id)
    const { replica } = this.members.find(member => member.id === id)!
    for (const other of others) {
      other.replica.memberDisappeared({ id })
      replica.memberDisappeared(other)
    }
    this.flush()
  }

  /** Connects a member again that was cut off. */
  reconnect({ id }: Replica): void {
    this.#cutOff.delete(id)
    this.#introduce(this.members.find(member => member.id === id)!)
  }

  /** Ends a member's process. `reason`: what the others take it for. */
  end({ id }: Replica, reason: 'left' | 'dead' = 'dead'): void {
    const others = this.#reachable(id)
    this.members.splice(
      this.members.findIndex(member => member.id === id),
      1,
    )
    for (const { replica } of others) replica.memberDisappeared({ id }, reason)
    this.flush()
  }

  flush(): void {
    for (let next = this.#queue.shift(); next !== undefined; next = this.#queue.shift()) next()
  }

  run(ms: number): void {
    for (const end = this.now + ms; this.now < end; this.now += 100) {
      for (const { id, replica } of [...this.members]) {
        replica.tick()
        this.flush()
        if (this.now % 500 !== 0) continue
        for (const other of this.#reachable(id)) other.replica.advertised(replica.advertise(), id)
        this.flush()
      }
    }
  }

  #reachable(id: string): Member[] {
    if (this.#cutOff.has(id)) return []
    return this.members.filter(other => other.id !== id && !this.#cutOff.has(other.id))
  }

  #introduce({ id, name, replica }: Member): void {
    for (const other of this.#reachable(id)) {
      other.replica.memberAdded({ id, name, host: '', port: 0 })
      replica.memberAdded({ id: other.id, name: other.name, host: '', port: 0 })
    }
    this.flush()
  }
}

/** One ready member, and a second that has taken over its copy. */
export function pair(options: ReplicaOptionsInput = {}): { network: PerfectNetwork; a: Replica; b: Replica } {
  const network = new PerfectNetwork()
  const a = network.add(options)
  network.run(1_200)
  const b = network.add(options)
  network.run(100)
  return { network, a, b }
}
