/**
 * The format of a journal file. It is a sequence of entries, each with the file's marker, the length and the CRC-32 of its content,
 * and the content. The marker is random, so no session value contains it, and a reader finds the next entry after a damaged one.
 */
import { Buffer } from 'node:buffer'
import { crc32 } from 'node:zlib'

/** The length of a marker. */
export const MARKER_BYTES = 8
const HEAD_BYTES = MARKER_BYTES + 8

/** What a journal file contains. */
export interface JournalContent {
  readonly entries: Buffer[]
  /** How many places are damaged. An incomplete last entry is not counted, because a crash leaves one behind. */
  readonly damaged: number
}

/** Makes one entry of these pieces. */
export function encodeEntry(marker: Buffer, pieces: readonly Uint8Array[]): Buffer {
  let length = 0
  let checksum = 0
  for (const piece of pieces) {
    length += piece.length
    checksum = crc32(piece, checksum)
  }
  const entry = Buffer.allocUnsafe(HEAD_BYTES + length)
  entry.set(marker)
  entry.writeUInt32LE(length, MARKER_BYTES)
  entry.writeUInt32LE(checksum, MARKER_BYTES + 4)
  let at = HEAD_BYTES
  for (const piece of pieces) {
    entry.set(piece, at)
    at += piece.length
  }
  return entry
}

/** Returns the intact entries of a file, as views of `bytes`. */
export function decodeEntries(marker: Buffer, bytes: Buffer): JournalContent {
  const entries: Buffer[] = []
  let damaged = 0
  for (let at = 0; at + HEAD_BYTES <= bytes.length;) {
    const hasMarker = marker.compare(bytes, at, at + MARKER_BYTES) === 0
    const end = at + HEAD_BYTES + bytes.readUInt32LE(at + MARKER_BYTES)
    const content = bytes.subarray(at + HEAD_BYTES, end)
    if (hasMarker && end <= bytes.length && crc32(content) === bytes.readUInt32LE(at + MARKER_BYTES + 4)) {
      entries.push(content)
      at = end
      continue
    }
    const next = bytes.indexOf(marker, at + 1)
    // After a power loss, some file systems show zeros in place of the last writes.
    const isTail = next === -1 && (hasMarker ? end > bytes.length : bytes.subarray(at).every(byte => byte === 0))
    if (!isTail) damaged++
    if (next === -1) break
    at = next
  }
  return { entries, damaged }
}
