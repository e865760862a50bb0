import { Buffer } from 'node:buffer'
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
  return [
    ...new Set(
      text
        .split('\n')
        .filter(line => line !== '')
        .map(keyIn),
    ),
  ]
}

async function textOf(input: AsyncIterable<Uint8Array>): Promise<string> {
  const chunks = []
  let bytes = 0
  for await (const chunk of input) {
    chunks.push(chunk)
    bytes += chunk.length
    if (bytes > INPUT_BYTES_MAX) throw new UsageError('The input exceeds 500 MB. Split it, or use "clear --match"')
  }
  const text = fileText(Buffer.concat(chunks))
  // UTF-16 without a byte order mark can be valid UTF-8, but has NUL characters then.
  if (text === undefined || text.includes('\0')) throw new UsageError(NOT_TEXT)
  return text
}
