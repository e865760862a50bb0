import { ProtocolError } from '../errors.js'
import type { MemberId } from '../membership/member.js'
import { FieldReader, MessageFields, nestedFields, readId } from '../wire/protobuf-reader.js'
import { FieldWriter } from '../wire/protobuf-writer.js'
import type { Announcement, OpenPartition } from './announcements.js'
import { isNote } from './partition-topic.js'
import type { PlacementOptions } from './placement.js'

/** A message about partitions, from member to member. Its first byte differs from that of a replica's message. */
export type Note =
  | { readonly kind: 'announcements'; readonly all: readonly Announcement[] }
  /** Which announcements the sender knows: it wants newer ones. */
  | { readonly kind: 'versions'; readonly versions: readonly (readonly [MemberId, number])[] }
  /** For each partition that both hold: the sender's opening, and what its replica advertises. */
  | { readonly kind: 'hashes'; readonly hashes: readonly (readonly [number, number, Uint8Array])[] }

const TEXT_BYTES_MAX = 256
const ADVERTISED_BYTES_MAX = 64
/** The number of each kind of note, as field 1. */
const KINDS = ['', 'announcements', 'versions', 'hashes'] as const

/** Encodes a note. */
export function encodeNote(note: Note): Uint8Array {
  const writer = new FieldWriter()
  writer.uint(1, KINDS.indexOf(note.kind))
  if (note.kind === 'announcements') {
    for (const announcement of note.all) writer.nested(2, () => writeAnnouncement(writer, announcement))
  } else if (note.kind === 'versions') {
    for (const [id, version] of note.versions) {
      writer.nested(3, () => {
        writer.id(1, id)
        writer.uint(2, version)
      })
    }
  } else {
    for (const [partition, openedAtMs, bytes] of note.hashes) {
      writer.nested(4, () => {
        writer.uint(1, partition)
        writer.uint(2, openedAtMs)
        writer.bytes(3, bytes)
      })
    }
  }
  return writer.finish()
}

/** Decodes a note. Undefined for a kind that this version does not know. @throws {ProtocolError} */
export function decodeNote(bytes: Uint8Array): Note | undefined {
  const fields = new MessageFields(new FieldReader(bytes))
  const kind = KINDS[fields.number(1)]
  if (kind === 'announcements') return { kind, all: fields.list(2, readAnnouncement) }
  if (kind === 'versions') return { kind, versions: fields.list(3, readVersion) }
  return kind === 'hashes' ? { kind, hashes: fields.list(4, readHash) } : undefined
}

/** The options of the sender, if it says that it uses the partitions. */
export function optionsOf(from: MemberId, payload: Uint8Array): PlacementOptions | undefined {
  const note = isNote(payload) ? decodeNote(payload) : undefined
  const all = note?.kind === 'announcements' ? note.all : []
  return all.find(({ id, isUsing }) => id === from && isUsing)?.options
}

function writeAnnouncement(
  writer: FieldWriter,
  { id, place, options, version, isLeaving, isServing, isUsing, open, disk, orphans, awayMs }: Announcement,
): void {
  writer.id(1, id)
  writer.text(2, place.name)
  writer.uint(3, place.weight)
  writer.text(4, place.replicationGroup)
  if (place.backupGroup !== undefined) writer.text(5, place.backupGroup)
  writer.text(6, place.location)
  writer.uint(7, version)
  writer.flag(8, isLeaving)
  writer.flag(10, isServing)
  writer.flag(11, place.holdsAll === true)
  writer.uint(12, options.partitions)
  writer.uint(13, options.backupCopies)
  writer.flag(14, options.backupChoice === 'paired')
  writer.flag(15, isUsing)
  writer.flag(16, disk !== undefined)
  writer.flag(17, disk?.isOpen)
  if (disk?.formerName !== undefined) writer.text(18, disk.formerName)
  for (const partition of orphans) writer.nested(19, () => writer.uint(1, partition))
  writer.uint(20, awayMs)
  for (const [partition, { openedAtMs, isComplete, isRestored }] of open) {
    writer.nested(9, () => {
      writer.uint(1, partition)
      writer.uint(2, openedAtMs)
      writer.flag(3, isComplete)
      writer.flag(4, isRestored)
    })
  }
}

function readAnnouncement(reader: FieldReader): Announcement {
  const fields = nestedFields(reader)
  const text = (field: number): string | undefined => fields.optional(field, each => each.text(TEXT_BYTES_MAX))
  const name = text(2)
  if (name === undefined || name === '') throw new ProtocolError('An announcement without a name')
  return {
    id: fields.only(1, readId),
    place: {
      name,
      weight: fields.number(3),
      replicationGroup: text(4) ?? '',
      backupGroup: text(5),
      location: text(6) ?? '',
      holdsAll: fields.flag(11),
    },
    options: {
      partitions: fields.number(12),
      backupCopies: fields.number(13),
      backupChoice: fields.flag(14) ? 'paired' : 'spread',
    },
    version: fields.number(7),
    isLeaving: fields.flag(8),
    isServing: fields.flag(10),
    isUsing: fields.flag(15),
    open: new Map(fields.list(9, readOpen)),
    disk: fields.flag(16) ? { isOpen: fields.flag(17), formerName: text(18) } : undefined,
    orphans: new Set(fields.list(19, orphan => nestedFields(orphan).number(1))),
    awayMs: fields.number(20),
  }
}

function readOpen(reader: FieldReader): [number, OpenPartition] {
  const fields = nestedFields(reader)
  return [fields.number(1), { openedAtMs: fields.number(2), isComplete: fields.flag(3), isRestored: fields.flag(4) }]
}

function readVersion(reader: FieldReader): [MemberId, number] {
  const fields = nestedFields(reader)
  return [fields.only(1, readId), fields.number(2)]
}

function readHash(reader: FieldReader): [number, number, Uint8Array] {
  const fields = nestedFields(reader)
  return [fields.number(1), fields.number(2), fields.only(3, bytes => bytes.copy(ADVERTISED_BYTES_MAX))]
}
