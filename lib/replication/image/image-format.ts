import { ProtocolError } from '../../base/errors.js'

/** Increase it when a table changes what it saves. Releases never exchange images, so it only tells apart the builds between them. */
export const LAYOUT = 5

/**
 * An image is a stream of frames. The first byte of each names its section. The blocks of each arena are a section of their own,
 * from `arenas` on. The first arena has the records.
 */
export const Section = { known: 0, start: 1, values: 2, array: 3, end: 4, arenas: 5 } as const

/**
 * Adds a frame to the checksum of an image. No member parses all records, so only the checksum shows damage to them. It is a weighted sum,
 * because CRC-32 takes a tenth of a join with some builds of Node.
 */
export function checksumWith(checksum: number, section: number, bytes: Uint8Array): number {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  const words = bytes.length - (bytes.length % 4)
  let sum = (Math.imul(checksum, 31) + section + bytes.length) | 0
  for (let at = 0; at < words; at += 4) sum = ((sum << 5) - sum + view.getInt32(at, true)) | 0
  for (let at = words; at < bytes.length; at++) sum = ((sum << 5) - sum + bytes[at]!) | 0
  return sum >>> 0
}

/** The donor copies its indexes in one turn of the event loop. This size takes less than 100 ms. */
export const INDEX_BYTES_MAX: number = 192 * 2 ** 20

/** Why a member copies record by record. Each text follows "because" in a log record. */
export const OBSTACLES = {
  release: 'the donor has another release, or other replication options for expiry',
  empty: 'the donor has no records',
  stopping: 'the donor is shutting down',
  size: 'the tables of the donor are too large for an image',
  sparse: 'the donor has held many more sessions than it has now',
  writes: 'there were too many writes for an image',
  memory: 'an image would exceed sessions.maxMemoryBytes',
  partitions: 'the sessions are not fully replicated',
  passivation: 'a disk passivates or removes idle sessions',
  listener: 'sessions.isAnonymous, or another listener of the store, must see each session',
  shortfall: "sessions.onShortfall is 'throw', and a member confirms few writes while it waits for an image",
  records: 'this member has a copy already',
  clock: 'the clock of the donor is ahead',
  damaged: 'the image was damaged',
  interrupted: 'several images were interrupted',
} as const

/** See {@link OBSTACLES}. */
export type Obstacle = keyof typeof OBSTACLES

/** @throws {ProtocolError} unless the condition holds */
export function checkImage(isRight: boolean): asserts isRight {
  if (!isRight) throw new ProtocolError('The image is damaged')
}
