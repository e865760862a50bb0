import type { Channel } from '../channel/channel.js'
import type { MemberId } from '../channel/membership/member.js'
import { TABLE_TOPIC } from '../channel/transport/traffic.js'
import { type CopyState, decodeTableMessage, hasHead } from './table/messages.js'

/** What a member has said about its copy of a map. */
export type RemoteCopy = readonly [MemberId, Pick<CopyState, 'use' | 'folder'>]

/**
 * Knows which members have the maps that are not open here. A copy greets each member only once, so make this before the channel
 * starts.
 */
export class RemoteMaps {
  /** Called when a member has opened or closed such a map, or has gone. */
  onChange: () => void = () => {}
  readonly #copies = new Map<string, Map<MemberId, RemoteCopy[1]>>()
  readonly #changed = new Set<string>()

  constructor(channel: Channel) {
    channel.onUnknownTopic((topic, payload, { id }) => {
      if (!topic.startsWith(`${TABLE_TOPIC}map:`) || !hasHead(payload)) return
      const [name, message] = [topic.slice(TABLE_TOPIC.length), decodeTableMessage(payload)]
      if (message.kind === 'bye') this.#remove(name, id)
      else if (message.kind === 'ask') {
        const { use, folder } = message.state
        this.#copies.getOrInsertComputed(name, () => new Map()).set(id, { use, folder })
        this.#changed.add(name)
      }
      this.onChange()
    })
    channel.on('memberDisappeared', ({ id }) => {
      for (const name of this.#copies.keys()) this.#remove(name, id)
    })
  }

  /** Call it when a map closes here, with what its peers have said meanwhile. */
  reset(name: string, copies: readonly RemoteCopy[]): void {
    if (copies.length === 0) this.#copies.delete(name)
    else this.#copies.set(name, new Map(copies.map(([id, { use, folder }]) => [id, { use, folder }])))
  }

  /** The maps whose copies have changed since the last call. */
  takeChanged(): (readonly [string, readonly RemoteCopy[]])[] {
    const changed = Array.from(this.#changed, name => [name, [...(this.#copies.get(name) ?? [])]] as const)
    this.#changed.clear()
    return changed
  }

  #remove(name: string, id: MemberId): void {
    const copies = this.#copies.get(name)
    if (copies?.delete(id) !== true) return
    if (copies.size > 0) this.#changed.add(name)
    else for (const all of [this.#copies, this.#changed]) all.delete(name)
  }
}
