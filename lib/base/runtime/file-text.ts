import { Buffer } from 'node:buffer'

/** The text of a file in UTF-8, or in UTF-16 as PowerShell writes it, with `\n` as line end. Undefined if the bytes are no text. */
export function fileText(bytes: Uint8Array): string | undefined {
  const [first, second] = bytes
  try {
    const isBigEndian = first === 0xfe && second === 0xff
    const encoding = isBigEndian || (first === 0xff && second === 0xfe) ? 'utf-16le' : 'utf-8'
    const text = new TextDecoder(encoding, { fatal: true }).decode(isBigEndian ? Buffer.from(bytes).swap16() : bytes)
    return /[^\P{Cc}\s]/u.test(text) ? undefined : text.replace(/\r\n?/g, '\n')
  } catch {
    return undefined
  }
}
