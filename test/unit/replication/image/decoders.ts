import assert from 'node:assert/strict'
import { ProtocolError } from '../../../../lib/base/errors.js'
import { PREFIX_BYTES } from '../../../../lib/channel/wire/frame.js'
import { checksumWith } from '../../../../lib/replication/image/image-format.js'
import { contentOf, ImageGroup, type Indexed } from './image-group.js'

const RECORDS = 3

/** The frames of an image, each with its length and its section. The last one may be incomplete. */
function framesOf(image: Buffer): Buffer[] {
  const frames: Buffer[] = []
  for (let at = 0; at + PREFIX_BYTES < image.length; at += frames.at(-1)!.length)
    frames.push(image.subarray(at, at + PREFIX_BYTES + image.readUInt32BE(at)))
  return frames
}

function sectionOf(frame: Buffer): number {
  return frame[PREFIX_BYTES] ?? 0
}

/** An image of these frames, and of an end with the right checksum. */
function sealed(frames: readonly Buffer[], end: Buffer): Buffer {
  const checksum = frames.reduce(
    (sum, frame) => checksumWith(sum, sectionOf(frame), frame.subarray(PREFIX_BYTES + 1)),
    0,
  )
  const last = Buffer.from(end.toString('latin1').replace(/\d+\]$/, `${checksum}]`), 'latin1')
  last.writeUInt32BE(last.length - PREFIX_BYTES)
  return Buffer.concat([...frames, last])
}

/** Gives bytes to a new member as its image. If it discards them, it must get a complete copy in another way. */
function load(bytes: Uint8Array, check: (member: Indexed, donor: Indexed) => void): void {
  const group = new ImageGroup(RECORDS)
  const member = group.addWith(bytes)
  if (member.replica.stats().reconciles === 1) return check(member, group.donor)
  assert.deepEqual(contentOf(member), contentOf(group.donor))
  throw new ProtocolError('The image was discarded')
}

/** A donor with damaged indexes sends a right checksum. The member may not notice, but no search may fail or run for ever. */
function useIndexes({ replica, index }: Indexed): void {
  for (const text of index.texts()) index.keys(text)
  for (const key of [...replica.keys()]) replica.invalidate(key)
  assert.ok(replica.has(replica.create(new Map([['user', Buffer.from('ann')]])).key))
}

const image = new ImageGroup(RECORDS).image()
const frames = framesOf(image)
/** The last large frame has the hashes of the buckets. The arrays of the index and all numbers follow. */
const indexAt = frames.findLastIndex(frame => frame.length > 8_000) + 1

/** For the fuzz test. */
export const IMAGE_DECODERS: readonly { name: string; samples: Uint8Array[]; decode(bytes: Uint8Array): void }[] = [
  {
    name: 'an image',
    samples: [image],
    decode: bytes => load(bytes, (member, donor) => assert.deepEqual(contentOf(member), contentOf(donor))),
  },
  {
    name: 'the indexes of an image, with the right checksum',
    samples: [Buffer.concat(frames.slice(indexAt, -1))],
    decode: bytes =>
      load(sealed([...frames.slice(0, indexAt), ...framesOf(Buffer.from(bytes))], frames.at(-1)!), useIndexes),
  },
]
