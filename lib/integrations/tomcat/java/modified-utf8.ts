import { Buffer, isAscii } from 'node:buffer'
import { UnreadableError } from '../bytes.js'

/** Encodes a string as Java does: each UTF-16 unit by itself, and NUL as two bytes. */
export function encodeUtf(text: string): Buffer {
  if (!/[\0\ud800-\udfff]/.test(text)) return Buffer.from(text)
  const bytes: number[] = []
  for (let at = 0; at < text.length; at++) {
    const unit = text.charCodeAt(at)
    if (unit > 0 && unit < 0x80) bytes.push(unit)
    else if (unit < 0x800) bytes.push(0xc0 | (unit >> 6), 0x80 | (unit & 63))
    else bytes.push(0xe0 | (unit >> 12), 0x80 | ((unit >> 6) & 63), 0x80 | (unit & 63))
  }
  return Buffer.from(bytes)
}

/** Whether Java writes each character of a string as one byte, behind a length of two bytes. */
export function isPlainUtf(text: string): boolean {
  return text.length <= 0xffff && Buffer.byteLength(text) === text.length && !text.includes('\0')
}

/** The reverse of {@link encodeUtf}. */
export function decodeUtf(bytes: Buffer): string {
  if (isAscii(bytes)) return bytes.toString('latin1')
  const units = Buffer.allocUnsafe(bytes.length * 2)
  let length = 0
  for (let at = 0; at < bytes.length;) {
    const first = bytes[at++] as number
    const more = first < 0x80 ? 0 : first >> 5 === 6 ? 1 : first >> 4 === 14 ? 2 : Infinity
    if (at + more > bytes.length) throw new UnreadableError('a text has a wrong encoding')
    let unit = more === 0 ? first : first & 31
    for (let n = 0; n < more; n++) unit = (unit << 6) | ((bytes[at++] as number) & 63)
    length = units.writeUInt16LE(unit, length)
  }
  return units.toString('utf16le', 0, length)
}

/** A faster {@link decodeUtf} for names, of which each message has twenty. Undefined if the string is long or not ASCII. */
export function shortAscii(bytes: Buffer, start: number, length: number): string | undefined {
  if (length > 100) return undefined
  for (let at = start; at < start + length; at++) if ((bytes[at] as number) >= 0x80) return undefined
  return bytes.toString('latin1', start, start + length)
}
