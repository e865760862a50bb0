import { Buffer } from 'node:buffer'
import { FieldReader, MessageFields } from '../wire/protobuf-reader.js'
import { FieldWriter } from '../wire/protobuf-writer.js'
import { decodeText } from '../wire/text.js'

/** What a member says of itself with every heartbeat. */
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

/** What one member tells another of clients, by the ids of their sessions. */
export interface ClientNote {
  /** The sender sent them to the receiver. */
  readonly sent: readonly string[]
  /** They came from the receiver to the sender, without having been sent. */
  readonly arrived: readonly string[]
}

/** Of each kind, a note can have so many clients. */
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
export function encodeStatus({ clients, weight, isReached, isOn, decidedAtMs }: Status): Uint8Array {
  const writer = new FieldWriter()
  writer.uint(1, clients)
  writer.uint(2, weight)
  writer.flag(3, isReached)
  writer.flag(4, !isOn)
  writer.uint(5, decidedAtMs)
  return writer.finish()
}

/** Decodes a status. @throws {ProtocolError} */
export function decodeStatus(bytes: Uint8Array): Status {
  const fields = new MessageFields(new FieldReader(bytes))
  return {
    clients: fields.number(1),
    weight: fields.number(2),
    isReached: fields.flag(3),
    isOn: !fields.flag(4),
    decidedAtMs: fields.number(5),
  }
}

/** Encodes a note. Ids that are too long are left out. */
export function encodeClientNote({ sent, arrived }: ClientNote): Uint8Array {
  const writer = new FieldWriter()
  for (const id of sent) if (isShort(id)) writer.text(1, id)
  for (const id of arrived) if (isShort(id)) writer.text(2, id)
  return writer.finish()
}

function isShort(id: string): boolean {
  return Buffer.byteLength(id) <= ID_BYTES_MAX
}

/** Decodes a note. @throws {ProtocolError} */
export function decodeClientNote(bytes: Uint8Array): ClientNote {
  const fields = new MessageFields(new FieldReader(bytes))
  const id = (reader: FieldReader): string => decodeText(reader.view(ID_BYTES_MAX))
  return { sent: fields.list(1, id, NOTED_MAX), arrived: fields.list(2, id, NOTED_MAX) }
}
