import { Buffer } from 'node:buffer'

/** Byte order marks, by their first two bytes. Windows PowerShell writes UTF-16. */
const MARKS: Readonly<Record<string, string>> = { efbb: 'utf-8', fffe: 'utf-16le', feff: 'utf-16be' }

/**
 * The text of a file, with `\n` as line end. `encoding` applies unless the file has a byte order mark. Undefined if the bytes are not
 * valid in that encoding, or the encoding is unknown.
 */
export function fileText(bytes: Uint8Array, encoding = 'utf-8'): string | undefined {
  const label = MARKS[Buffer.from(bytes.subarray(0, 2)).toString('hex')] ?? encoding
  try {
    return new TextDecoder(label, { fatal: true }).decode(bytes).replace(/\r\n?/g, '\n')
  } catch {
    return undefined
  }
}
