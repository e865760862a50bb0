import { ProtocolError } from '../../base/errors.js'
import { tribeline as proto } from '../../channel/wire/generated/schema.js'
import { atMost, type Decoded, decode, encode, given, readId } from '../../channel/wire/protobuf.js'
import { idBytes } from '../../channel/wire/protobuf-writer.js'
import { creationDot, type RecordKey } from '../model/record-key.js'
import { type DigestEntry, type MissingDots, SEEN_RANGES_MAX, SeenSet } from '../model/seen-set.js'
import { type Dot, isTime, NEVER } from '../model/stamp.js'
import { checkedKey } from '../records/field-codec.js'
import type { CheckEntry, FolderState, Known, KnownMember, TouchEntry } from './messages.js'

const MISSING_RANGES_MAX = 8_192
const NAME_BYTES_MAX = 256

/** The fields of a message in `replication.proto`. */
export type Fields = proto.replication.ReplicationMessage.$Properties
type DotFields = proto.replication.Dot.$Properties
type DotsFields = proto.replication.Dots.$Properties
type MemberFields = proto.replication.Member.$Properties

/** Encodes a message; see `encode`. */
export function encodeFields(...parts: Fields[]): Uint8Array {
  return encode(proto.replication.ReplicationMessage, ...parts)
}

/** Decodes a message. @throws {ProtocolError} */
export function decodeFields(bytes: Uint8Array): Decoded<Fields> {
  return decode(proto.replication.ReplicationMessage, bytes)
}

function dotFields({ origin, seq }: Dot): DotFields {
  return { origin: idBytes(origin), seq }
}

function readDot(fields: Decoded<DotFields> | null): Dot {
  const { origin, seq } = given(fields)
  if (seq === 0) throw new ProtocolError('A dot is incomplete')
  return { origin: readId(origin), seq }
}

/** The key of a record, to be encoded. */
export function keyFields(key: RecordKey): DotFields {
  return dotFields(creationDot(key))
}

/** Reads the key of a record. */
export function readKey(fields: Decoded<DotFields> | null): RecordKey {
  const { origin, seq } = readDot(fields)
  return checkedKey(origin, seq)
}

/** The last access of a record, to be encoded. */
export function touchFields({
  key,
  access,
  ageMs = 0,
}: CheckEntry & Partial<TouchEntry>): proto.replication.Touch.$Properties {
  const { origin, wallMs, counter } = access
  return { key: keyFields(key), access: { ...(origin !== '' && { origin: idBytes(origin) }), wallMs, counter }, ageMs }
}

/** Reads the last accesses of records. */
export function readTouches({ touches }: Decoded<Fields>): TouchEntry[] {
  return atMost(touches).map(({ key, access, ageMs }) => {
    if (access === null) return { key: readKey(key), access: NEVER, ageMs }
    const { origin, wallMs, counter } = access
    if (!isTime(wallMs, counter)) throw new ProtocolError('A stamp is out of range')
    return { key: readKey(key), access: { wallMs, counter, origin: origin.length === 0 ? '' : readId(origin) }, ageMs }
  })
}

/** Which delta invalidated a record, to be encoded. */
export function tombstoneFields(key: RecordKey, dot: Dot): proto.replication.Tombstone.$Properties {
  return { key: keyFields(key), dot: dotFields(dot) }
}

/** Reads which delta invalidated a record. */
export function readTombstone(fields: Decoded<Fields>['tombstone']): [RecordKey, Dot] {
  const { key, dot } = given(fields)
  return [readKey(key), readDot(dot)]
}

/** Some deltas of one origin, to be encoded: an entry of a digest, or a request for missing deltas. */
export function dotsFields({ origin, base = 0, ranges }: MissingDots & Partial<DigestEntry>): DotsFields {
  return { origin: idBytes(origin), base, ranges: ranges.map(([from, to]) => ({ from, to })) }
}

/** Reads which deltas of one origin a member asks for. */
export function readMissing(fields: Decoded<DotsFields>): MissingDots {
  const { origin, ranges } = readDots(fields, MISSING_RANGES_MAX)
  return { origin, ranges }
}

function readDots({ origin, base, ranges }: Decoded<DotsFields>, rangesMax: number): DigestEntry {
  if (atMost(ranges, rangesMax).some(({ from, to }) => from === 0 || to < from))
    throw new ProtocolError('A range is empty')
  return { origin: readId(origin), base, ranges: ranges.map(({ from, to }) => [from, to]) }
}

/** Reads what a member says about its shared folder. */
export function readFolder({ id, isHolder, hasStarted, hasCheckedTables }: FolderState): FolderState {
  return { id: atMost(id, NAME_BYTES_MAX), isHolder, hasStarted, hasCheckedTables }
}

/** A known member, to be encoded. */
export function memberFields(member: KnownMember): MemberFields {
  return { ...member, id: idBytes(member.id) }
}

/** Reads a known member. */
export function readMember({ id, name, awayMs, gone, folder }: Decoded<MemberFields>): KnownMember {
  return { id: readId(id), name: atMost(name, NAME_BYTES_MAX), awayMs, gone, ...(folder !== '' && { folder }) }
}

/** What a member knows in addition to its records, to be encoded. */
export function knownFields({ digest, members, ended = [], lost = [], open = [] }: Known): Fields[] {
  return [
    { digest: digest.map(dotsFields), closedBeforeMs: digest.closedBeforeMs ?? 0 },
    {
      members: members.map(memberFields),
      ended: ended.map(({ origin, ageMs }) => ({ origin: idBytes(origin), ageMs })),
      open: open.map(idBytes),
      lost: lost.map(({ origin, ageMs }) => ({ origin: idBytes(origin), ageMs })),
    },
  ]
}

/** Reads what a member knows in addition to its records. The digest gets its normal form, in which equal ones have equal hashes. */
export function readKnown({ digest, closedBeforeMs, members, ended, lost, open }: Decoded<Fields>): Known {
  if (closedBeforeMs >= 2 ** 48) throw new ProtocolError('A time is out of range')
  const entries = atMost(digest).map(dots => readDots(dots, SEEN_RANGES_MAX))
  return {
    digest: SeenSet.from(closedBeforeMs === 0 ? entries : Object.assign(entries, { closedBeforeMs })).digest(),
    members: atMost(members).map(readMember),
    ...(ended.length > 0 && { ended: atMost(ended).map(({ origin, ageMs }) => ({ origin: readId(origin), ageMs })) }),
    ...(lost.length > 0 && { lost: atMost(lost).map(({ origin, ageMs }) => ({ origin: readId(origin), ageMs })) }),
    ...(open.length > 0 && { open: atMost(open).map(readId) }),
  }
}
