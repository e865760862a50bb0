import type { MemberId } from '../../../channel/membership/member.js'
import type { Topic } from '../../../channel/topic.js'
import { decodeFields } from '../../../replication/messages/entry-codec.js'

/** From `replication.proto`: the tag that begins each message, and the kinds `askDigest`, `digest` and `reconcileStart`. */
const KIND_TAG = 8
const REPEATED_KINDS: readonly (number | undefined)[] = [8, 9, 12]
/** A message that is not acknowledged after this counts as lost. */
const LOST_MS = 5_000

/** For a message that replicas repeat: a number that it shares with the messages that it makes needless. Otherwise undefined. */
export function repeatedKind(message: Uint8Array): number | undefined {
  if (message[0] !== KIND_TAG || !REPEATED_KINDS.includes(message[1])) return undefined
  const hasRound = decodeFields(message).round > 0
  return 2 * message[1]! + (hasRound ? 1 : 0)
}

/**
 * Lets one copy have only one repair message of each kind on its way to a member. Of those that follow, the latest waits. A
 * replica repeats them until it has a response, so a hundred replicas would send a busy member more than it can ever read.
 */
export class RepairThrottle {
  readonly #topic: Topic
  /** For each message on its way, the one that waits behind it. */
  readonly #waiting = new Map<string, Uint8Array | undefined>()

  constructor(topic: Topic) {
    this.#topic = topic
  }

  send(payload: Uint8Array, kind: number, to: MemberId): void {
    const slot = `${kind} ${to}`
    const isBusy = this.#waiting.has(slot)
    this.#waiting.set(slot, isBusy ? payload : undefined)
    if (isBusy) return
    this.#topic.send(payload, { to: [to], ack: 'received', timeoutMs: LOST_MS }, () => {
      const next = this.#waiting.get(slot)
      this.#waiting.delete(slot)
      if (next !== undefined) this.send(next, kind, to)
    })
  }

  /** Drops the messages that wait. */
  close(): void {
    this.#waiting.clear()
  }
}
