import type { Channel } from '../channel/channel.js'
import type { MemberId } from '../channel/membership/member.js'
import { TABLE_TOPIC } from '../channel/transport/traffic.js'
import type { Peer } from './sync/peers.js'
import { decodeTableMessage } from './table/messages.js'

/**
 * Knows which members have the maps that are not open here. A copy greets each member only once, so make this before the channel
 * starts.
 */
export class RemoteMaps {
  /** Called when a member has opened or closed such a map, or has gone. */
  onChange: () => void = () => {}
  readonly #copies = new Map<string, Map<MemberId, Peer>>()
  readonly #changed = new Set<string>()

  constructor(channel: Channel) {
    channel.onUnknownTopic((topic, payload, member) => {
      if (!topic.startsWith(`${TABLE_TOPIC}map:`)) return
      const [name, message] = [topic.slice(TABLE_TOPIC.length), decodeTableMessage(payload)]
      if (message.kind === 'bye') this.#remove(name, member.id)
      else if (message.kind === 'ask') {
        this.#copies.getOrInsertComputed(name, () => new Map()).set(member.id, { member, state: message.state })
        this.#changed.add(name)
      }
      this.onChange()
    })
    channel.on('memberDisappeared', ({ id }) => {
      for (const name of this.#copies.keys()) this.#remove(name, id)
    })
  }

  /** Call it when a map closes here, with what its peers have said meanwhile. */
  reset(name: string, copies: readonly Peer[]): void {
    this.#copies.set(name, new Map(copies.map(peer => [peer.member.id, peer])))
    this.#noteChange(name)
  }

  /** The maps whose copies have changed since the last call. */
  takeChanged(): (readonly [string, readonly Peer[]])[] {
    const changed = Array.from(this.#changed, name => [name, [...(this.#copies.get(name)?.values() ?? [])]] as const)
    this.#changed.clear()
    return changed
  }

  #remove(name: string, id: MemberId): void {
    if (this.#copies.get(name)?.delete(id) === true) this.#noteChange(name)
  }

  #noteChange(name: string): void {
    if (this.#copies.get(name)?.size) this.#changed.add(name)
    else for (const all of [this.#copies, this.#changed]) all.delete(name)
  }
}
