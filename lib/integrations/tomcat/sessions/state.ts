import { Buffer } from 'node:buffer'
import { UnreadableError } from '../bytes.js'
import { box, javaString, unbox } from '../java/classes.js'
import { FieldGuesses } from '../java/field-guesses.js'
import { restore, type StoredValue } from '../java/stored-value.js'
import { isMisread, JavaReader } from '../java/stream-reader.js'
import { JavaWriter } from '../java/stream-writer.js'
import { type JavaNode, textOf } from '../java/tree.js'
import { actionOf, storedValueMaker } from './delta.js'
import { JavaSession } from './java-session.js'
import { checkedId, checkedTime } from './messages.js'

/** A change reaches the members at different times. A transfer waits this long for those that are on their way to the donor. */
export const SETTLE_MS = 200

const NO = Buffer.of(0)
const YES = Buffer.of(1)

/** A string with a session id, and the length that stands before it. */
const ID_IN_STREAM = /t\0(.)[\dA-F]{16}/gs

/** A session in a state transfer. `usedAtMs` is by the sender's clock. `fault`: why it could not be read whole. */
export type SessionInState = readonly [session: JavaSession, usedAtMs: number, fault?: string]

/** A stream cannot be read from some session on. */
export class BrokenStateError extends UnreadableError {
  /** The texts in the rest of the stream that may be ids of sessions. */
  readonly ids: readonly string[]

  constructor(message: string, rest: Buffer) {
    super(message)
    const ids: string[] = []
    // In pieces, because a string cannot be as long as a stream. They overlap by the length of an id.
    for (let start = 0; start < rest.length; start += 2 ** 24) {
      const text = rest.toString('latin1', start, start + 2 ** 24 + 258)
      for (const { index, 1: length = '' } of text.matchAll(ID_IN_STREAM)) {
        const from = start + index + 3
        ids.push(rest.toString('latin1', from, from + length.charCodeAt(0)))
      }
    }
    this.ids = ids
  }
}

/** The data of a `state` message. */
export function encodeState(sessions: readonly SessionInState[]): Buffer {
  const writer = new JavaWriter().write(box('int', sessions.length))
  // A node that is written again becomes a reference, for which Java makes no object.
  const int = shared((value: number) => box('int', value))
  const flag = shared((value: boolean) => box('boolean', Number(value)))
  const nameOf = shared(javaString)
  const version = box('long', 0)
  for (const [session, usedAtMs] of sessions) {
    const { principal, expectedId, savedRequest, attributes, listeners = [] } = session
    const used = box('long', usedAtMs)
    writer.write(box('long', session.createdAtMs)).write(used).write(int(session.maxIdleSeconds))
    // It is valid, and has the version 0.
    writer.write(flag(session.isNew)).write(flag(true)).write(used).write(version)
    writer.write(principal === undefined ? NO : YES)
    if (principal !== undefined) writer.write(restore(principal))
    writer.write(javaString(session.fullId))
    // A Tomcat that does not know the notes would lose all sessions.
    if ((expectedId ?? savedRequest) !== undefined) writer.write(restore(expectedId)).write(restore(savedRequest))
    writer.write(int(attributes.size))
    for (const [name, value] of attributes) writer.write(nameOf(name)).write(restore(value))
    writer.write(int(listeners.length))
    for (const listener of listeners) writer.write(restore(listener))
  }
  return writer.done()
}

function shared<T>(make: (value: T) => JavaNode): (value: T) => JavaNode {
  const nodes = new Map<T, JavaNode>()
  return value => nodes.get(value) ?? (nodes.set(value, make(value)).get(value) as JavaNode)
}

/**
 * The reverse of {@link encodeState}, one session at a time. If it must read the stream again, it yields undefined for the sessions that
 * it has yielded before. Throws an UnreadableError.
 */
export function* decodeState(data: Buffer, valuesMax?: number): Generator<SessionInState | undefined> {
  let [yielded, restAt] = [0, 0]
  for (const guesses = new FieldGuesses(); ;) {
    const reader = new JavaReader(data, valuesMax, guesses)
    try {
      let count = 0
      for (const session of readSessions(reader, data.length)) {
        yield ++count > yielded ? session : undefined
        yielded = Math.max(yielded, count)
        restAt = Math.max(restAt, reader.at)
      }
      return
    } catch (error) {
      if (!isMisread(error)) throw error
      if (!guesses.next(reader.at)) throw new BrokenStateError(error.message, data.subarray(restAt))
    }
  }
}

function* readSessions(reader: JavaReader, length: number): Generator<SessionInState> {
  const storeValue = storedValueMaker(reader, length)
  let fault: string | undefined
  const keep = (node: JavaNode | undefined): StoredValue | undefined => {
    try {
      return fault === undefined ? storeValue(node) : undefined
    } catch (error) {
      if (!(error instanceof UnreadableError)) throw error
      return void (fault = error.message)
    }
  }
  const missing = (what: string): never => {
    throw reader.failure(`${what} of a session is missing`)
  }
  const numberIn = (node: JavaNode | undefined): number | bigint => {
    const value = unbox(node)?.value ?? missing('a number')
    reader.rememberBox(node)
    return value
  }
  const number = (): number | bigint => reader.boxedValue() ?? numberIn(reader.object())
  const int = (value = number()): number => Number(value) | 0
  for (let left = int(); left > 0; left--) {
    fault = undefined
    const [createdAt, , maxIdleSeconds, isNew, isValid, usedAt] = [
      number(),
      number(),
      int(),
      int(),
      int(),
      number(),
      number(),
    ]
    const principal = reader.block().byte() === 0 ? undefined : keep(reader.object())
    const session = new JavaSession(checkedId(textOf(reader.object())), checkedTime(createdAt), maxIdleSeconds)
    session.isNew = isNew !== 0
    session.principal = principal
    let next = reader.object()
    if (unbox(next) === undefined) {
      session.expectedId = keep(next)
      session.savedRequest = keep(reader.object())
      next = reader.object()
    }
    for (let count = int(numberIn(next)); count > 0; count--) {
      const name = textOf(reader.object()) ?? missing('an attribute')
      session.apply(actionOf('attribute', keep(reader.object()), name))
    }
    for (let count = int(); count > 0; count--) session.apply(actionOf('listener', keep(reader.object())))
    if (isValid !== 0)
      yield fault === undefined ? [session, checkedTime(usedAt)] : [session, checkedTime(usedAt), fault]
  }
}
