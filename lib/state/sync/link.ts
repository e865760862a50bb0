import type { Clock } from '../../base/runtime/runtime.js'
import type { MemberId } from '../../channel/membership/member.js'
import { NOTHING_WANTED } from '../../channel/receipt-rules.js'
import type { SendReceipt, Topic, TopicSendOptions } from '../../channel/topic.js'
import { unlessStopped } from '../../channel/unless-stopped.js'
import { Defragmenter } from '../../replication/messages/fragments.js'
import { sendInParts } from '../../replication/messages/send-in-parts.js'
import { decodeTableMessage, encodeTableMessage, type TableMessage } from '../table/messages.js'

const NOT_SENT: SendReceipt = { ...NOTHING_WANTED, outcome: 'short' }

/** Sends and decodes the messages of a table. Large ones go in parts, so that they pass whatever limits the channel has. */
export class Link {
  readonly topic: Topic
  isClosed = false
  readonly #clock: Clock
  readonly #defragmenter = new Defragmenter()
  #sent = 0

  constructor(topic: Topic, clock: Clock) {
    this.topic = topic
    this.#clock = clock
  }

  tell(to: MemberId, message: TableMessage): void {
    this.send(encodeTableMessage(message), { to: [to], bulk: message.kind === 'chunk' })
  }

  /** `settled` is called exactly once, also if the table is closed or the channel has stopped. */
  send(bytes: Uint8Array, options: TopicSendOptions, settled?: (receipt: SendReceipt) => void): void {
    let isSent = false
    if (!this.isClosed) {
      unlessStopped(() => {
        sendInParts(this.topic, bytes, this.#sent++, options, settled)
        isSent = true
      })
    }
    if (!isSent) settled?.(NOT_SENT)
  }

  /** @throws {ProtocolError} */
  read(payload: Uint8Array, from: MemberId): TableMessage | 'waiting' | 'incomplete' {
    const bytes = this.#defragmenter.take(payload, from, this.#clock.recent())
    return typeof bytes === 'string' ? bytes : decodeTableMessage(bytes)
  }

  forget(id: MemberId): void {
    this.#defragmenter.forget(id)
  }

  close(): void {
    this.isClosed = true
    this.topic.close()
  }
}
