import type { Channel } from '../../channel/channel.js'
import type { Member } from '../../channel/membership/member.js'
import type { Topic } from '../../channel/topic.js'
import { unlessStopped } from '../../channel/unless-stopped.js'
import { decodeText, encodeText } from '../../channel/wire/text.js'
import type { Dot } from '../../replication/model/stamp.js'
import { writerIn, writerOf } from './write-name.js'

/** The message is a session id. The receiver rejects it while it is still writing that session. */
const TOPIC = '~missing-session'
/** A write that has not arrived after this is lost. */
const COMING_MS = 60_000

/**
 * Whether a write that a client has seen can still reach the database. If the database lacks it, the write may be on its way. But it
 * may also be lost, or the session may have expired or been deleted since. Only the member that made the write knows which.
 */
export class ComingWrites {
  readonly #channel: Channel
  readonly #topic: Topic

  /** `isWriting`: whether a write of this member to a session is on its way to the database. */
  constructor(channel: Channel, isWriting: (id: string) => boolean) {
    this.#channel = channel
    this.#topic = channel.topic(TOPIC, { receive: id => (isWriting(decodeText(id)) ? 'rejected' : 'applied') }, false)
  }

  /** Whether the write is recent, and another member of the group has made it. */
  isPossible(dot: Dot): boolean {
    return this.#channel.clusterTime() - dot.seq < COMING_MS && this.#writerOf(dot) !== undefined
  }

  /** Asks the members that made the writes. Calls `isOver` if none of them is still writing the session. */
  ask(id: string, dots: readonly Dot[], isOver: () => void): void {
    const to = [...new Set(dots.flatMap(dot => this.#writerOf(dot)?.id ?? []))]
    unlessStopped(() =>
      this.#topic.send(encodeText(id), { to, ack: 'applied' }, ({ outcome }) => {
        if (outcome === 'met') isOver()
      }),
    )
  }

  #writerOf(dot: Dot): Member | undefined {
    return this.#channel.members.find(({ id }) => writerIn(id) === writerOf(dot))
  }
}
