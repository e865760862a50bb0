import { Buffer } from 'node:buffer'
import { MessageTooLargeError } from '../../base/errors.js'
import { BACKLOG_BYTES } from './buffer-limit.js'

/** Room for the fields around a message. */
const FIELD_BYTES = 32

/** Takes what is published under one name. */
export interface Outlet {
  readonly hasEnded: boolean
  readonly bufferedBytes: number
  publish(subject: string, value: Uint8Array): void
  /** Undefined if there is room now. */
  whenRoom(): Promise<void> | undefined
  /** Passes its messages on, if it only keeps them until there is a stream. */
  moveTo?(stream: Pick<Outlet, 'publish'> & { skip(): void }): void
}

/** The largest message. */
export const PUBLISHED_BYTES_MAX: number = BACKLOG_BYTES / 2

/** The size of a message in a batch. @throws {MessageTooLargeError} */
export function checkedBytesOf(subject: string, value: Uint8Array, messageBytesMax: number = Infinity): number {
  const bytes = Buffer.byteLength(subject) + value.length + FIELD_BYTES
  const bytesMax = Math.min(messageBytesMax, PUBLISHED_BYTES_MAX)
  if (bytes > bytesMax) throw new MessageTooLargeError('The message', bytes, bytesMax)
  return bytes
}
