import type { SendReceipt, Topic, TopicSendOptions } from '../../channel/topic.js'
import { fragments } from './fragments.js'

/**
 * Sends a message, in parts if it does not fit into one frame. `number` tells its parts from those of the sender's other messages.
 *
 * @throws {MessageTooLargeError}
 */
export function sendInParts(
  topic: Topic,
  message: Uint8Array,
  number: number,
  options: TopicSendOptions,
  settled: ((receipt: SendReceipt) => void) | undefined,
): void {
  const parts = fragments(message, number)
  const last = parts?.pop() ?? message
  // Only the last part is acknowledged: a member that has it also has all parts before it.
  for (const part of parts ?? []) topic.send(part, { ...options, ack: 'none' })
  topic.send(last, options, settled)
}
