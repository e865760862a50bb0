import { Buffer } from 'node:buffer'
import { box, javaString, unbox } from '../java/classes.js'
import { restore } from '../java/stored-value.js'
import { JavaReader } from '../java/stream-reader.js'
import { JavaWriter } from '../java/stream-writer.js'
import { type JavaNode, textOf } from '../java/tree.js'
import { actionOf, storedValueMaker } from './delta.js'
import { JavaSession } from './java-session.js'
import { checkedId, checkedTime } from './messages.js'

/** A change reaches the members at different times. A transfer waits this long for those that are on their way to the donor. */
export const SETTLE_MS = 200

const NO = Buffer.of(0)
const YES = Buffer.of(1)

/** A session in a state transfer. `usedAtMs` is by the sender's clock. */
export type SessionInState = readonly [session: JavaSession, usedAtMs: number]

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

/** The reverse of {@link encodeState}, one session at a time. Throws an UnreadableError. */
export function* decodeState(data: Buffer, valuesMax?: number): Generator<SessionInState> {
  const reader = new JavaReader(data, valuesMax)
  const keep = storedValueMaker(reader, data.length)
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
    if (isValid !== 0) yield [session, checkedTime(usedAt)]
  }
}
