import type { Buffer } from 'node:buffer'
import { ByteWriter, UnreadableError } from '../bytes.js'
import { restore, type StoredValue, storeBytes, storeWithin } from '../java/stored-value.js'
import { type JavaReader, readStream, readUtf } from '../java/stream-reader.js'
import { JavaWriter, writeUtf } from '../java/stream-writer.js'
import { isFlat, type JavaNode } from '../java/tree.js'

/** In the order of their numbers. */
const TYPES = ['attribute', 'principal', 'isNew', 'maxInterval', 'authType', 'listener', 'note'] as const
const ACTIONS_MAX = 100_000
/** Each value gets its own copy of the classes and objects that a stream shares. This limits the growth. */
const GROWTH_MAX = 32
const GROWTH_BYTES_FREE = 16 * 2 ** 20
/** Larger values get only half of that room, so that they cannot take it from the others. */
const USUAL_VALUE_BYTES = 2 ** 16

/** One change of a session. */
export interface Action {
  readonly type: (typeof TYPES)[number]
  readonly name: string
  readonly isRemoval: boolean
  /** A removal has one only for a listener. */
  readonly value: StoredValue | undefined
}

/** Sets something, or removes it if there is no value. Only attributes and notes need a name. */
export function actionOf(
  type: Action['type'],
  value: StoredValue | undefined,
  name: string = `__SET__${type.toUpperCase()}__`,
): Action {
  return { type, name, isRemoval: value === undefined, value }
}

/** The data of a `delta` message. */
export function encodeDelta(fullId: string, actions: readonly Action[]): Buffer {
  const writer = new JavaWriter()
  let block = writeUtf(new ByteWriter(), fullId).byte(0).int(actions.length)
  for (const { type, name, isRemoval, value } of actions) {
    writeUtf(block.int(TYPES.indexOf(type)).int(Number(isRemoval)), name).byte(Number(value !== undefined))
    if (value === undefined) continue
    writer.write(block.done()).write(restore(value))
    block = new ByteWriter()
  }
  return (block.length > 0 ? writer.write(block.done()) : writer).done()
}

/** The reverse of {@link encodeDelta}. Throws an UnreadableError. */
export function decodeDelta(data: Buffer): Action[] {
  return readStream(data, reader => readActions(reader, data.length))
}

function readActions(reader: JavaReader, length: number): Action[] {
  const keep = storedValueMaker(reader, length)
  const actions: Action[] = []
  let block = reader.block()
  readUtf(block)
  block.skip(1)
  const count = block.int()
  if (count > ACTIONS_MAX) throw new UnreadableError(`it has more than ${ACTIONS_MAX} changes`)
  for (let left = count; left > 0; left--) {
    if (block.left === 0) block = reader.block()
    if (block.left === 0) throw reader.failure('a change is missing')
    const [type, isRemoval, name] = [TYPES[block.int()], block.int() !== 0, readUtf(block)]
    const value = block.byte() === 0 ? undefined : keep(reader.object())
    if (type !== undefined) actions.push({ type, name, isRemoval: isRemoval || value === undefined, value })
  }
  if (!reader.isAtEnd) throw reader.failure('data follows the last change')
  return actions
}

/** Returns a function that stores the object that was just read from a stream of `length` bytes, or throws an UnreadableError. */
export function storedValueMaker(
  reader: JavaReader,
  length: number,
): (node: JavaNode | undefined) => StoredValue | undefined {
  let bytesLeft = length * GROWTH_MAX + GROWTH_BYTES_FREE
  const reserveBytes = bytesLeft / 2
  return node => {
    // Most deltas have one value. Its bytes need not be written again.
    const { wholeObject } = reader
    if (node && wholeObject !== undefined) return storeBytes(wholeObject)
    const value = node ? storeWithin(node, Math.max(bytesLeft - reserveBytes, USUAL_VALUE_BYTES)) : undefined
    bytesLeft -= value?.length ?? 0
    if (bytesLeft < 0) throw new UnreadableError('too many of its values share large objects')
    // The objects of a stream can refer to each other in ways that cannot stand alone. Nothing may fail when it is read later.
    if (node?.kind !== 'string' && !isFlat(node)) restore(value)
    return value
  }
}
