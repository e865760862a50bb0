import type { Buffer } from 'node:buffer'
import { ID_LENGTH_MAX } from '../../../sessions/session/session-directory.js'
import { ByteWriter, UnreadableError } from '../bytes.js'
import { defineClass, javaBytes, javaObject, javaString } from '../java/classes.js'
import { JavaReader, readUtf } from '../java/stream-reader.js'
import { JavaWriter, writeUtf } from '../java/stream-writer.js'
import { bytesOf, isInstance, type JavaNode, ownValue, textOf } from '../java/tree.js'

const STRING = 'Ljava/lang/String;'
const MESSAGE = defineClass(
  'org.apache.catalina.ha.session.SessionMessageImpl',
  '2',
  {
    mEvtType: 'I',
    serializationTimestamp: 'J',
    timestampSet: 'Z',
    mContextName: STRING,
    mSession: '[B',
    mSessionID: STRING,
    uniqueId: STRING,
  },
  { parent: defineClass('org.apache.catalina.ha.ClusterMessageBase', '1', { timestamp: 'J' }) },
)
const EVENTS = {
  created: 1,
  expired: 2,
  accessed: 3,
  getAll: 4,
  state: 12,
  delta: 13,
  complete: 14,
  renamed: 15,
  noContext: 16,
} as const
const KINDS = new Map<unknown, SessionMessage['kind']>(
  Object.entries(EVENTS).map(([kind, number]) => [number, kind as never]),
)

/** A message of Tomcat's DeltaManager. */
export interface SessionMessage {
  readonly kind: keyof typeof EVENTS
  readonly context: string
  /** With the route. For `renamed`, the old id. */
  readonly fullId: string
  /** By the sender's clock. For `created`, the time of the creation. */
  readonly atMs: number
  /** Tomcat only logs it. Node members use it for what Tomcat's messages cannot say. */
  readonly label: string
  readonly data?: Buffer | undefined
}

/** Encodes a message as a Java stream. */
export function encodeMessage({ kind, context, fullId, atMs, label, data }: SessionMessage): Buffer {
  const values = [
    EVENTS[kind],
    atMs,
    1,
    javaString(context),
    data ? javaBytes(data) : null,
    javaString(fullId),
    javaString(label),
  ]
  return new JavaWriter().write(javaObject(MESSAGE, { values: [0] }, { values })).done()
}

/** The request for all sessions of a context. */
export function requestForAll(context: string, atMs: number): Buffer {
  return encodeMessage({ kind: 'getAll', context, fullId: 'GET-ALL', atMs, label: 'tribeline' })
}

/** Undefined for other objects, such as those of FarmWarDeployer, and for unknown events. */
export function readMessage(object: JavaNode): SessionMessage | undefined {
  if (!isInstance(object, MESSAGE.name)) return undefined
  const kind = KINDS.get(ownValue(object, 'mEvtType'))
  const context = textOf(ownValue(object, 'mContextName'))
  const atMs = ownValue(object, 'serializationTimestamp')
  if (kind === undefined || context === undefined) return undefined
  const label = textOf(ownValue(object, 'uniqueId')) ?? ''
  const fullId = checkedId(textOf(ownValue(object, 'mSessionID')))
  return { kind, context, fullId, atMs: checkedTime(atMs), label, data: bytesOf(ownValue(object, 'mSession')) }
}

/** Whether a message is about one session. The others belong to a state transfer. */
export function isChange({ kind }: SessionMessage): boolean {
  return kind !== 'getAll' && kind !== 'state' && kind !== 'complete' && kind !== 'noContext'
}

/** The data of `renamed`. */
export function encodeNewId(fullId: string): Buffer {
  return new JavaWriter().write(writeUtf(new ByteWriter(), fullId).done()).done()
}

/** The reverse of {@link encodeNewId}. */
export function readNewId(message: SessionMessage): string {
  return checkedId(readUtf(new JavaReader(dataOf(message)).block()))
}

/** Throws an UnreadableError if the message has none. */
export function dataOf({ data }: SessionMessage): Buffer {
  if (data === undefined) throw new UnreadableError('it has no data')
  return data
}

/** Throws an UnreadableError unless it is a session id. */
export function checkedId(text: string | undefined): string {
  if (text === undefined || text.length > 2 * ID_LENGTH_MAX || idOf(text) === '')
    throw new UnreadableError('it has no session id')
  return text
}

/** Throws an UnreadableError unless it is a `long` that can be a time. */
export function checkedTime(value: unknown): number {
  if (typeof value !== 'bigint' || value < -1n || value >= 2n ** 48n) throw new UnreadableError('it has a wrong time')
  return Number(value)
}

/** The id without the route. */
export function idOf(fullId: string): string {
  const dot = fullId.indexOf('.')
  return dot === -1 ? fullId : fullId.slice(0, dot)
}
