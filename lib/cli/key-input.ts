import { Buffer, isUtf8 } from 'node:buffer'
import { fileText } from '../base/runtime/file-text.js'
import { type Surroundings, UsageError } from './command.js'
import { keyIn } from './key-text.js'
import { aborted } from './stopping.js'

const INPUT_BYTES_MAX = 500_000_000
const NOT_TEXT = 'The input must be text in UTF-8, or in UTF-16 with a byte order mark'

/**
 * Reads the keys that `keys --list` has printed. It reads all of them first, so that a command whose input is wrong changes nothing.
 * Undefined if the user interrupts.
 *
 * @throws {UsageError}
 */
export async function keysFromInput({ terminal, stop }: Surroundings): Promise<string[] | undefined> {
  const text = await Promise.race([textOf(terminal.input()), aborted(stop)])
  if (text === undefined) return undefined
  const lines = text.split(/\r?\n/)
  // The beginning of a key can be another key.
  if (lines.pop() !== '') throw new UsageError('The last line of the input has no line break, so it may be cut off')
  return [...new Set(lines.filter(line => line !== '').map(keyIn))]
}

async function textOf(input: AsyncIterable<Uint8Array>): Promise<string> {
  const chunks = []
  let bytes = 0
  for await (const chunk of input) {
    chunks.push(chunk)
    bytes += chunk.length
    if (bytes > INPUT_BYTES_MAX) throw new UsageError('The input exceeds 500 MB. Split it, or use "clear --match"')
  }
  const all = Buffer.concat(chunks)
  // In UTF-8, a script may write keys with control characters as they are. NUL is a sign of UTF-16 without a byte order mark.
  const text = isUtf8(all) && !all.includes(0) ? new TextDecoder().decode(all) : fileText(all)
  if (text === undefined) throw new UsageError(NOT_TEXT)
  return text
}
