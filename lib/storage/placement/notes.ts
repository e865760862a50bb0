import { ProtocolError } from '../../base/errors.js'
import type { MemberId } from '../../channel/membership/member.js'
import { tribeline as proto } from '../../channel/wire/generated/schema.js'
import { atMost, type Decoded, decode, encode, readId } from '../../channel/wire/protobuf.js'
import { idBytes } from '../../channel/wire/protobuf-writer.js'
import type { Announcement, OpenPartition } from './announcements.js'
import { isNote } from './partition-topic.js'
import type { PlacementOptions } from './placement.js'

/** A message about partitions, from member to member. Its first byte differs from that of a replica's message. */
export type Note =
  | { readonly kind: 'announcements'; readonly all: readonly Announcement[] }
  /** Which announcements the sender knows: it wants newer ones. */
  | { readonly kind: 'versions'; readonly versions: readonly (readonly [MemberId, number])[] }
  /** For each partition that both own: the sender's opening, and what its replica advertises. */
  | { readonly kind: 'hashes'; readonly hashes: readonly (readonly [number, number, Uint8Array])[] }

const TEXT_BYTES_MAX = 256
const ADVERTISED_BYTES_MAX = 64
/** The number of each kind of note, as field 1. */
const KINDS = ['', 'announcements', 'versions', 'hashes'] as const

/** Encodes a note. */
export function encodeNote(note: Note): Uint8Array {
  return encode(proto.placement.Note, {
    kind: KINDS.indexOf(note.kind),
    ...(note.kind === 'announcements' && { all: note.all.map(announcementFields) }),
    ...(note.kind === 'versions' && { versions: note.versions.map(([id, version]) => ({ id: idBytes(id), version })) }),
    ...(note.kind === 'hashes' && {
      hashes: note.hashes.map(([partition, openedAtMs, advertised]) => ({ partition, openedAtMs, advertised })),
    }),
  })
}

/** Decodes a note. Undefined for a kind that this version does not know. @throws {ProtocolError} */
export function decodeNote(bytes: Uint8Array): Note | undefined {
  const { kind: number, all, versions, hashes } = decode(proto.placement.Note, bytes)
  const kind = KINDS[number]
  if (kind === 'announcements') return { kind, all: atMost(all).map(readAnnouncement) }
  if (kind === 'versions') return { kind, versions: atMost(versions).map(({ id, version }) => [readId(id), version]) }
  if (kind !== 'hashes') return undefined
  const copyOf = (advertised: Uint8Array): Uint8Array => new Uint8Array(atMost(advertised, ADVERTISED_BYTES_MAX))
  return { kind, hashes: atMost(hashes).map(one => [one.partition, one.openedAtMs, copyOf(one.advertised)]) }
}

/** The options of the sender, if it says that it uses the partitions. */
export function optionsOf(from: MemberId, payload: Uint8Array): PlacementOptions | undefined {
  const note = isNote(payload) ? decodeNote(payload) : undefined
  const all = note?.kind === 'announcements' ? note.all : []
  return all.find(({ id, isUsing }) => id === from && isUsing)?.options
}

type AnnouncementFields = proto.placement.Announcement.$Properties

function announcementFields({ id, place, options, open, disk, orphans, ...rest }: Announcement): AnnouncementFields {
  return {
    ...rest,
    ...place,
    partitions: options.partitions,
    backupCopies: options.backupCopies,
    id: idBytes(id),
    backupGroup: place.backupGroup ?? null,
    holdsAll: place.holdsAll === true,
    isPaired: options.backupChoice === 'paired',
    open: Array.from(open, ([partition, copy]) => ({ partition, ...copy })),
    hasDisk: disk !== undefined,
    isDiskOpen: disk?.isOpen === true,
    formerName: disk?.formerName ?? null,
    orphans: Array.from(orphans, partition => ({ partition })),
  }
}

function readAnnouncement(fields: Decoded<AnnouncementFields>): Announcement {
  const { name, weight, replicationGroup, backupGroup, location, holdsAll, formerName } = fields
  const { partitions, backupCopies, version, isLeaving, isServing, isUsing, awayMs } = fields
  if (name === '') throw new ProtocolError('An announcement without a name')
  for (const text of [name, replicationGroup, backupGroup, location, formerName]) atMost(text ?? '', TEXT_BYTES_MAX)
  const open = new Map<number, OpenPartition>()
  for (const { partition, openedAtMs, isComplete, isRestored } of atMost(fields.open))
    open.set(partition, { openedAtMs, isComplete, isRestored })
  return {
    id: readId(fields.id),
    place: { name, weight, replicationGroup, backupGroup: backupGroup ?? undefined, location, holdsAll },
    options: { partitions, backupCopies, backupChoice: fields.isPaired ? 'paired' : 'spread' },
    ...{ version, isLeaving, isServing, isUsing, open, awayMs },
    ...(fields.isStarting && { isStarting: true }),
    disk: fields.hasDisk ? { isOpen: fields.isDiskOpen, formerName: formerName ?? undefined } : undefined,
    orphans: new Set(atMost(fields.orphans).map(({ partition }) => partition)),
  }
}
