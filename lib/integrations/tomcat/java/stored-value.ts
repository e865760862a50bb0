import { Buffer } from 'node:buffer'
import { isPlainUtf } from './modified-utf8.js'
import { type JavaReader, readStream } from './stream-reader.js'
import { JavaWriter } from './stream-writer.js'
import type { JavaNode } from './tree.js'

const VALUE_BYTES_MAX = 64 * 2 ** 20
const STREAM_HEAD = '\xac\xed\x00\x05'
/** A stream with one string begins with this and its length. Such values are common, and need no copy. */
const STRING_HEAD = `${STREAM_HEAD}\x74`

/** A Java stream with one object. It is kept as Latin-1 string, which needs less memory than a Buffer and cannot change. */
export type StoredValue = string & { readonly isJavaStream: true }

/** Gives an object a stream of its own. */
export function store(node: JavaNode): StoredValue {
  return storeWithin(node, VALUE_BYTES_MAX)
}

/** As {@link store}. Throws an UnreadableError if an object needs more bytes. */
export function storeWithin(node: JavaNode, maxBytes: number): StoredValue {
  if (node?.kind === 'string' && isPlainUtf(node.text)) {
    const { text } = node
    return (STRING_HEAD + String.fromCharCode(text.length >> 8, text.length & 0xff) + text) as StoredValue
  }
  return new JavaWriter(Math.min(maxBytes, VALUE_BYTES_MAX)).write(node).done().toString('latin1') as StoredValue
}

/** As {@link store}, for the bytes of `JavaReader.wholeObject`. */
export function storeBytes(bytes: Buffer): StoredValue {
  return (STREAM_HEAD + bytes.toString('latin1')) as StoredValue
}

/** The reverse of {@link store}. The limit of values was checked when the object arrived. */
export function restore(value: StoredValue | undefined): JavaNode {
  const text = value?.startsWith(STRING_HEAD) ? value.slice(STRING_HEAD.length + 2) : undefined
  if (text !== undefined && isPlainUtf(text)) return { kind: 'string', text }
  return value === undefined ? null : readStream(Buffer.from(value, 'latin1'), onlyObject, Infinity)
}

function onlyObject(reader: JavaReader): JavaNode {
  const node = reader.object() ?? null
  if (!reader.isAtEnd) throw reader.failure('data follows the value')
  return node
}
