import type { Clock } from '../../base/runtime/runtime.js'
import type { Channel } from '../../channel/channel.js'
import type { MemberId } from '../../channel/membership/member.js'
import type { Topic, TopicListener } from '../../channel/topic.js'
import { unlessStopped } from '../../channel/unless-stopped.js'
import { decodeText, encodeText } from '../../channel/wire/text.js'

const TOPIC = '~room'
/** A notice ends by itself after this, in case the next one is lost. */
const VALID_MS = 5_000

/** `free`: a member is below its limits. `evicts`: it is not, but it can end an anonymous session. `full`: it cannot. */
export type Room = 'free' | 'evicts' | 'full'

/** Lets members know which of the others have no room, because a session often begins on a member that does not own it. */
export class RoomNotices {
  readonly #clock: Clock
  readonly #topic: Topic
  /** The members that have no room, by name. */
  readonly #others = new Map<string, { readonly id: MemberId; readonly room: Room; readonly untilMs: number }>()

  /** `evict`: another member asks for room for a session with so many bytes. */
  constructor(clock: Clock, channel: Pick<Channel, 'topic'>, evict: (bytes: number) => void) {
    this.#clock = clock
    const listener: TopicListener = {
      receive: (payload, { id, name }) => {
        const word = decodeText(payload)
        if (word === 'free') this.#others.delete(name)
        else if (word === 'evicts' || word === 'full')
          this.#others.set(name, { id, room: word, untilMs: clock.monotonic() + VALID_MS })
        else if (/^\d{1,7}$/.test(word)) evict(Number(word))
        else return 'rejected'
        return 'applied'
      },
      memberDisappeared: ({ name }) => void this.#others.delete(name),
    }
    this.#topic = channel.topic(TOPIC, listener, false)
  }

  get areAllFree(): boolean {
    return this.#others.size === 0
  }

  of(name: string): Room {
    const notice = this.#others.get(name)
    return notice === undefined || notice.untilMs < this.#clock.monotonic() ? 'free' : notice.room
  }

  announce(room: Room): void {
    unlessStopped(() => this.#topic.send(encodeText(room)))
  }

  requestRoom(names: readonly string[], bytes: number): void {
    const to = names.flatMap(name => this.#others.get(name)?.id ?? [])
    if (to.length > 0) this.#topic.send(encodeText(String(bytes)), { to })
  }

  close(): void {
    this.#topic.close()
  }
}
