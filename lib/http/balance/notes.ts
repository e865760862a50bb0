import { Buffer } from 'node:buffer'
import { tribeline as proto } from '../../channel/wire/generated/schema.js'
import { atMost, decode, encode } from '../../channel/wire/protobuf.js'

/** What a member reports about itself with every heartbeat. */
export interface Status {
  readonly clients: number
  /** In percent of a member with weight 1. */
  readonly weight: number
  /** Whether clients reach it through the load balancer. */
  readonly isReached: boolean
  /** Whether clients should move at all. The newest decision of any member counts for all. */
  readonly isOn: boolean
  /** When that was decided, by the clock of the cluster. 0: never, so it is on. */
  readonly decidedAtMs: number
}

/** Session ids of clients that have moved between two members. */
interface ClientNote {
  /** The sender sent them to the receiver. */
  readonly sent: readonly string[]
  /** They came from the receiver to the sender, without having been sent. */
  readonly arrived: readonly string[]
}

/** How many clients each list of a note can have. */
export const NOTED_MAX = 1_000
/** Well below the tolerance of a plan. */
const NEWS_SHARE = 0.02
const ID_BYTES_MAX = 256

/** Whether a status differs enough from an earlier one to change the plans of other members. */
export function isNews(status: Status, before: Status): boolean {
  const differs = (key: 'clients' | 'weight'): boolean => Math.abs(status[key] - before[key]) > NEWS_SHARE * before[key]
  return (
    differs('clients') ||
    differs('weight') ||
    status.isReached !== before.isReached ||
    status.decidedAtMs !== before.decidedAtMs
  )
}

/** Encodes a status. */
export function encodeStatus(status: Status): Uint8Array {
  return encode(proto.balance.Status, { ...status, isOff: !status.isOn })
}

/** Decodes a status. @throws {ProtocolError} */
export function decodeStatus(bytes: Uint8Array): Status {
  const { clients, weight, isReached, isOff, decidedAtMs } = decode(proto.balance.Status, bytes)
  return { clients, weight, isReached, isOn: !isOff, decidedAtMs }
}

/** Encodes a note. Ids that are too long are left out. */
export function encodeClientNote({ sent, arrived }: ClientNote): Uint8Array {
  return encode(proto.balance.ClientNote, { sent: sent.filter(isShort), arrived: arrived.filter(isShort) })
}

function isShort(id: string): boolean {
  return Buffer.byteLength(id) <= ID_BYTES_MAX
}

/** Decodes a note. @throws {ProtocolError} */
export function decodeClientNote(bytes: Uint8Array): ClientNote {
  const { sent, arrived } = decode(proto.balance.ClientNote, bytes)
  const read = (ids: string[]): string[] => atMost(ids, NOTED_MAX).map(id => atMost(id, ID_BYTES_MAX))
  return { sent: read(sent), arrived: read(arrived) }
}
