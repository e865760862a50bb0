import { Buffer } from 'node:buffer'
import type { GroupView } from '../../channel/group-view.js'
import type { Member, MemberId } from '../../channel/membership/member.js'
import type { DisappearedReason } from '../../channel/membership/member-table-types.js'
import type { DeliveryOutcome, SendReceipt, Topic, TopicListener, TopicSendOptions } from '../../channel/topic.js'
import { decodeFields } from '../../replication/messages/entry-codec.js'
import { openingId } from './opening-id.js'

/** From `replication.proto`: the tag that begins each message, and the kinds `askDigest`, `digest` and `reconcileStart`. */
const KIND_TAG = 8
const REPEATED_KINDS: readonly (number | undefined)[] = [8, 9, 12]
const RECONCILE_CHUNK = 16
/** A message that is not acknowledged after this counts as lost. */
const LOST_MS = 5_000

/** A member, other than this one, that has the partition open. */
export interface Fellow {
  readonly member: Member
  readonly openedAtMs: number
  /** Whether its copy is complete, or comes from a disk. */
  readonly hasRecords?: boolean
}

/** Kind, partition, the sender's opening, the receiver's opening or 0 for any. */
const HEAD_BYTES = 15
/** The kind of a message between replicas. Notes begin with other bytes. */
export const TO_REPLICA = 1
/** A write by a member that does not own the partition. */
export const FROM_CLIENT = 2

/** Whether a message is a note, and not for the replica of a partition. */
export function isNote(payload: Uint8Array): boolean {
  return payload[0] !== TO_REPLICA && payload[0] !== FROM_CLIENT
}

/** Where a message for a replica comes from and goes to. */
interface Head {
  readonly partition: number
  readonly fromMs: number
  readonly toMs: number
}

/** The head of a message, to be sent before it. */
export function headOf(kind: number, { partition, fromMs, toMs }: Head): Buffer {
  const head = Buffer.alloc(HEAD_BYTES)
  head.writeUInt8(kind, 0)
  head.writeUInt16BE(partition, 1)
  head.writeUIntBE(fromMs, 3, 6)
  head.writeUIntBE(toMs, 9, 6)
  return head
}

/** Reads the head of a replica's message. Undefined if it is too short. */
export function readHead(payload: Uint8Array): Head | undefined {
  if (payload.length < HEAD_BYTES) return undefined
  return { partition: numberIn(payload, 1, 3), fromMs: numberIn(payload, 3, 9), toMs: numberIn(payload, 9, HEAD_BYTES) }
}

function numberIn(bytes: Uint8Array, start: number, end: number): number {
  let number = 0
  for (let at = start; at < end; at++) number = number * 256 + (bytes[at] as number)
  return number
}

/** What follows the head. */
export function bodyOf(payload: Uint8Array): Uint8Array {
  return payload.subarray(HEAD_BYTES)
}

/**
 * The topic of one partition. For its replica only the members exist that have the partition open, each under the id of
 * its opening. All partitions share one topic of the channel.
 */
export class PartitionTopic implements Topic {
  readonly name: string
  readonly local: Member
  readonly payloadBytesMax: number
  readonly clients: readonly Member[] = []
  readonly group: GroupView
  /** While this member asks whether it may close the copy, it acknowledges no write. It still merges them, because the copy may stay. */
  isSilent = false
  readonly #outer: Topic
  readonly #throttle: RepairThrottle
  readonly #partition: number
  readonly #openedAtMs: number
  #listener: TopicListener | undefined
  #fellows: readonly Fellow[] = []
  /** The same, as the replica knows them. */
  #members: readonly Member[] = []
  /** The receivers and the head of a message to all of them. */
  #all: readonly MemberId[] = []
  readonly #headToAll: Buffer

  constructor(outer: Topic, partition: number, openedAtMs: number) {
    this.#outer = outer
    this.group = outer.group
    this.#throttle = new RepairThrottle(outer)
    this.#partition = partition
    this.#openedAtMs = openedAtMs
    this.#headToAll = this.#head(0)
    this.name = `${outer.name}:${partition}`
    this.local = this.#known({ member: outer.local, openedAtMs })
    this.payloadBytesMax = outer.payloadBytesMax - HEAD_BYTES
  }

  get members(): readonly Member[] {
    return this.#members
  }

  opened(listener: TopicListener): this {
    this.#listener = listener
    return this
  }

  clusterTime(): number {
    return this.#outer.clusterTime()
  }

  /** Notifies the replica which other members have the partition open now. `why`: the reason why a member has it no more. */
  meet(fellows: readonly Fellow[], why: (fellow: Fellow) => DisappearedReason): void {
    const before = this.#fellows
    if (before.length === fellows.length && before.every(fellow => has(fellows, fellow))) return
    this.#fellows = fellows
    this.#members = fellows.map(fellow => this.#known(fellow))
    this.#all = fellows.map(({ member }) => member.id)
    for (const fellow of before) {
      if (!has(fellows, fellow)) this.#listener?.memberDisappeared?.(this.#known(fellow), why(fellow))
    }
    for (const fellow of fellows) {
      if (!has(before, fellow)) this.#listener?.memberAdded?.(this.#known(fellow))
    }
  }

  /** A message for this replica. `isWrite`: it would be acknowledged as merged. */
  receive(body: Uint8Array, from: Member, { fromMs, toMs }: Head, isWrite: boolean): DeliveryOutcome {
    if (this.#listener === undefined || (toMs !== 0 && toMs !== this.#openedAtMs)) return 'rejected'
    const at = this.#fellows.findIndex(({ member, openedAtMs }) => member.id === from.id && openedAtMs === fromMs)
    if (at === -1) return 'deferred'
    const outcome = this.#listener.receive(body, this.#members[at] as Member)
    return isWrite && this.isSilent ? 'deferred' : outcome
  }

  /** A write by a member that does not own the partition. */
  receiveFromClient(body: Uint8Array, from: Member): DeliveryOutcome {
    if (this.#listener === undefined) return 'rejected'
    const outcome = this.#listener.receive(body, from)
    return this.isSilent ? 'deferred' : outcome
  }

  advertise(): Uint8Array | undefined {
    return this.#listener?.advertise?.()
  }

  advertised(bytes: Uint8Array, from: Member, openedAtMs: number): void {
    const fellow = { member: from, openedAtMs }
    if (has(this.#fellows, fellow)) this.#listener?.advertised?.(bytes, this.#known(fellow))
  }

  refill(member: Member, keys: ReadonlySet<string>, lost: boolean): void {
    for (const fellow of this.#fellows) {
      if (fellow.member.id === member.id) this.#listener?.refill?.(this.#known(fellow), keys, lost)
    }
  }

  send(payload: Uint8Array, options: TopicSendOptions = {}, settled?: (receipt: SendReceipt) => void): void {
    const { to, rest = [], ack, copies, timeoutMs, key, bulk } = options
    const chosen = to && this.#fellows.filter(fellow => to.includes(this.idOf(fellow)))
    const head = chosen?.length === 1 ? this.#head((chosen[0] as Fellow).openedAtMs) : this.#headToAll
    const ids = chosen?.map(({ member }) => member.id) ?? this.#all
    const message = Buffer.concat([head, payload, ...rest])
    const kind = rest.length === 0 ? repeatedKind(payload) : undefined
    if (kind === undefined) this.#outer.send(message, { to: ids, ack, copies, timeoutMs, key, bulk }, settled)
    else for (const id of ids) this.#throttle.send(message, kind, id)
  }

  #head(toMs: number): Buffer {
    return headOf(TO_REPLICA, { partition: this.#partition, fromMs: this.#openedAtMs, toMs })
  }

  close(): void {
    this.#listener = undefined
    this.#throttle.close()
  }

  idOf({ member, openedAtMs }: Fellow): MemberId {
    return openingId(member.id, this.#partition, openedAtMs)
  }

  #known(fellow: Fellow): Member {
    return { ...fellow.member, id: this.idOf(fellow) }
  }
}

function has(fellows: readonly Fellow[], { member, openedAtMs }: Fellow): boolean {
  return fellows.some(other => other.member.id === member.id && other.openedAtMs === openedAtMs)
}

/** Whether a replica's message is a piece of a state transfer. */
export function isPiece(message: Uint8Array): boolean {
  return message[0] === KIND_TAG && message[1] === RECONCILE_CHUNK
}

/** For a message that replicas repeat: a number that it shares with the messages that it makes needless. Otherwise undefined. */
function repeatedKind(message: Uint8Array): number | undefined {
  if (message[0] !== KIND_TAG || !REPEATED_KINDS.includes(message[1])) return undefined
  const hasRound = decodeFields(message).round > 0
  return 2 * message[1]! + (hasRound ? 1 : 0)
}

/**
 * Lets one copy have only one repair message of each kind on its way to a member. Of those that follow, the latest waits. A
 * replica repeats them until it has a response, so a hundred replicas would send a busy member more than it can ever read.
 */
class RepairThrottle {
  readonly #topic: Topic
  /** For each message on its way, the one that waits behind it. */
  readonly #waiting = new Map<string, Uint8Array | undefined>()

  constructor(topic: Topic) {
    this.#topic = topic
  }

  send(payload: Uint8Array, kind: number, to: MemberId): void {
    const slot = `${kind} ${to}`
    const isBusy = this.#waiting.has(slot)
    this.#waiting.set(slot, isBusy ? payload : undefined)
    if (isBusy) return
    this.#topic.send(payload, { to: [to], ack: 'received', timeoutMs: LOST_MS }, () => {
      const next = this.#waiting.get(slot)
      this.#waiting.delete(slot)
      if (next !== undefined) this.send(next, kind, to)
    })
  }

  close(): void {
    this.#waiting.clear()
  }
}
