import { Buffer } from 'node:buffer'
import type { JavaNode } from './tree.js'

const BYTES_MAX = 4_096
/** A power of two. */
const SLOTS = 256

/** The description of a class at the start of a stream, and the handles that it has made. The class is the first. */
export interface FirstClass {
  readonly bytes: Buffer
  readonly handles: readonly JavaNode[]
}

/**
 * Every message and every value is a stream of its own, which begins with the description of its class. At the start of a stream,
 * equal bytes mean an equal class, so each is read once.
 */
const known: (FirstClass | undefined)[] = new Array(SLOTS).fill(undefined)

/** The class whose description begins at `start`, behind its tag, if it has been read before. */
export function knownFirstClass(source: Buffer, start: number): FirstClass | undefined {
  const first = known[slotOf(source, start)]
  const end = Math.min(source.length, start + (first?.bytes.length ?? 0))
  return first?.bytes.compare(source, start, end) === 0 ? first : undefined
}

/** Remembers a description. Annotations are views of their message, so a class with one is not kept. */
export function rememberFirstClass(bytes: Buffer, handles: readonly JavaNode[]): void {
  const isPlain = handles.every(node => node?.kind !== 'class' || node.annotation.length === 0)
  if (isPlain && bytes.length <= BYTES_MAX)
    known[slotOf(bytes, 0)] = { bytes: Buffer.from(bytes), handles: [...handles] }
}

/** From the length of the name, its last letter, and the last byte of the serialVersionUID. */
function slotOf(source: Buffer, start: number): number {
  const length = source[start + 1] ?? 0
  return (31 * length + (source[start + 1 + length] ?? 0) + (source[start + 9 + length] ?? 0)) & (SLOTS - 1)
}
