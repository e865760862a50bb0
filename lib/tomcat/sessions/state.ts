import { Buffer } from 'node:buffer'
import { box, javaString, unbox } from '../java/classes.js'
import { restore } from '../java/stored-value.js'
import { JavaReader } from '../java/stream-reader.js'
import { JavaWriter } from '../java/stream-writer.js'
import { type JavaNode, textOf } from '../java/tree.js'
import { actionOf, keeperFor } from './delta.js'
import { JavaSession } from './java-session.js'
import { checkedId, checkedTime } from './messages.js'

/** A change reaches the members at different times. A transfer waits this long for those that are on their way to the donor. */
export const SETTLE_MS = 200

/** A session in a state transfer. `usedAtMs` is by the sender's clock. */
export type SessionInState = readonly [session: JavaSession, usedAtMs: number]

/** The data of a `state` message. */
export function encodeState(sessions: readonly SessionInState[]): Buffer {
  const writer = new JavaWriter().write(box('int', sessions.length))
  for (const [session, usedAtMs] of sessions) {
    const { principal, expectedId, savedRequest, attributes, listeners = [] } = session
    const used = box('long', usedAtMs)
    writer.write(box('long', session.createdAtMs)).write(used).write(box('int', session.maxIdleSeconds))
    // It is valid, and has the version 0.
    writer
      .write(box('boolean', Number(session.isNew)))
      .write(box('boolean', 1))
      .write(used)
      .write(box('long', 0))
    writer.write(Buffer.of(Number(principal !== undefined)))
    if (principal !== undefined) writer.write(restore(principal))
    writer.write(javaString(session.fullId))
    // A Tomcat that does not know the notes would lose all sessions.
    if ((expectedId ?? savedRequest) !== undefined) writer.write(restore(expectedId)).write(restore(savedRequest))
    writer.write(box('int', attributes.size))
    for (const [name, value] of attributes) writer.write(javaString(name)).write(restore(value))
    writer.write(box('int', listeners.length))
    for (const listener of listeners) writer.write(restore(listener))
  }
  return writer.done()
}

/** The reverse of {@link encodeState}, one session at a time. Throws an UnreadableError. */
export function* decodeState(data: Buffer, valuesMax?: number): Generator<SessionInState> {
  const reader = new JavaReader(data, valuesMax)
  const keep = keeperFor(data)
  const missing = (what: string): never => {
    throw reader.failure(`${what} of a session is missing`)
  }
  const number = (node: JavaNode | undefined = reader.object()): number | bigint =>
    unbox(node)?.value ?? missing('a number')
  const int = (node?: JavaNode): number => Number(number(node)) | 0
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
    for (let count = int(next); count > 0; count--) {
      const name = textOf(reader.object()) ?? missing('an attribute')
      session.apply(actionOf('attribute', keep(reader.object()), name))
    }
    for (let count = int(); count > 0; count--) session.apply(actionOf('listener', keep(reader.object())))
    if (isValid !== 0) yield [session, checkedTime(usedAt)]
  }
}
