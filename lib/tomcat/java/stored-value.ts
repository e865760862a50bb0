import { Buffer } from 'node:buffer'
import { JavaReader } from './stream-reader.js'
import { JavaWriter } from './stream-writer.js'
import type { JavaNode } from './tree.js'

const VALUE_BYTES_MAX = 64 * 2 ** 20

/** A Java stream with one object. It is kept as Latin-1 text, which needs less memory than a Buffer and cannot change. */
export type StoredValue = string & { readonly isJavaStream: true }

/** Gives an object a stream of its own. */
export function store(node: JavaNode): StoredValue {
  return new JavaWriter(VALUE_BYTES_MAX).write(node).done().toString('latin1') as StoredValue
}

/** The reverse of {@link store}. The limit of values was checked when the object arrived. */
export function restore(value: StoredValue | undefined): JavaNode {
  return value === undefined ? null : (new JavaReader(Buffer.from(value, 'latin1'), Infinity).object() ?? null)
}
