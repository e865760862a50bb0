import type { Channel } from '../../channel/channel.js'
import type { Member } from '../../channel/membership/member.js'
import type { Topic } from '../../channel/topic.js'
import { unlessStopped } from '../../channel/unless-stopped.js'
import { decodeText, encodeText } from '../../channel/wire/text.js'
import type { Dot } from '../../replication/model/stamp.js'
import { writerIn, writerOf } from './write-name.js'

/** The message is a session id. The receiver rejects it if it expects the database to have that session. */
const TOPIC = '~missing-session'
/** A write that has not arrived after this is lost. */
const COMING_MS = 60_000

/**
 * Whether a write that a client has seen can still reach the database. If the database lacks the whole session, the write may be on its
 * way, or the session may have expired since. Only the member that made the write knows which.
 */
export class ComingWrites {
  readonly #channel: Channel
  readonly #topic: Topic

  /** `expects`: whether the database has a session or will get it, as far as this member knows. */
  constructor(channel: Channel, expects: (id: string) => boolean) {
    this.#channel = channel
    this.#topic = channel.topic(TOPIC, { receive: id => (expects(decodeText(id)) ? 'rejected' : 'applied') }, false)
  }

  /** Whether the write is recent, and another member of the group has made it. */
  isPossible(dot: Dot): boolean {
    return this.#channel.clusterTime() - dot.seq < COMING_MS && this.#writerOf(dot) !== undefined
  }

  /** Asks the member that made the write. Calls `isOver` if it does not expect the database to have the session. */
  ask(id: string, dot: Dot, isOver: () => void): void {
    const writer = this.#writerOf(dot)
    if (writer === undefined) return
    unlessStopped(() =>
      this.#topic.send(encodeText(id), { to: [writer.id], ack: 'applied' }, ({ outcome }) => {
        if (outcome === 'met') isOver()
      }),
    )
  }

  #writerOf(dot: Dot): Member | undefined {
    return this.#channel.members.find(({ id }) => writerIn(id) === writerOf(dot))
  }
}
