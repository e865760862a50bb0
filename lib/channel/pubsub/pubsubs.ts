import type { Warnings } from '../../base/warnings.js'
import type { Member } from '../membership/member.js'
import type { DroppedMessage, Topic, TopicListener } from '../topic.js'
import type { BufferLimit } from './buffer-limit.js'
import { PubSub, type PubSubStats } from './pubsub.js'
import { Stream, type StreamDeps } from './stream.js'

interface PubSubsDeps extends Pick<StreamDeps, 'clock' | 'limit' | 'messageBytesMax'> {
  readonly warnings: Warnings
  /** @throws {InvalidStateError} if the channel has stopped, or is full */
  open(topic: string, listener: TopicListener): Topic
  dropped(message: DroppedMessage, warning: string): void
}

interface Name {
  readonly stream: Stream
  /** Usually one. A `sharedCluster` makes its own before the join, and a process can have several of those. */
  readonly pubsubs: Set<PubSub>
}

/** The pub/sub names of one channel. A stream stays until the channel stops, because members number their batches only once. */
export class PubSubs {
  readonly #deps: PubSubsDeps
  readonly #names = new Map<string, Name>()

  constructor(deps: PubSubsDeps) {
    this.#deps = deps
  }

  /** The limit of the buffers. Undefined until a name is opened. */
  get limit(): BufferLimit | undefined {
    return this.isEmpty ? undefined : this.#deps.limit
  }

  get isEmpty(): boolean {
    return this.#names.size === 0
  }

  get hasUnconfirmed(): boolean {
    return this.#streams().some(stream => stream.hasUnconfirmed)
  }

  open(name: string): PubSub {
    const { stream, pubsubs } = this.#nameOf(name)
    const [pubsub = this.adopt(name, new PubSub(name, stream))] = pubsubs
    return pubsub
  }

  /** Undefined unless the application has opened this name. */
  streamOf(name: string): Stream | undefined {
    return this.#names.get(name)?.stream
  }

  /** Connects a PubSub to the stream of this name, and returns it. */
  adopt(name: string, pubsub: PubSub): PubSub {
    const { stream, pubsubs } = this.#nameOf(name)
    pubsubs.add(pubsub)
    pubsub.attach(stream, () => pubsubs.delete(pubsub))
    return pubsub
  }

  stats(): (PubSubStats & { readonly name: string })[] {
    return Array.from(this.#names, ([name, { stream, pubsubs }]) => {
      const sum = (count: keyof PubSubStats): number => [...pubsubs].reduce((all, one) => all + one.stats()[count], 0)
      const counts = { published: sum('published'), delivered: sum('delivered'), gaps: sum('gaps') }
      return pubsubs.size === 0 ? [] : { name, ...counts, bufferedBytes: stream.bufferedBytes }
    }).flat()
  }

  /** See `Stream.flush`. */
  flush(timeoutMs: number): Promise<unknown> {
    return Promise.all(this.#streams().map(stream => stream.flush(timeoutMs)))
  }

  close(): void {
    for (const stream of this.#streams()) stream.close()
  }

  #streams(): Stream[] {
    return Array.from(this.#names.values(), ({ stream }) => stream)
  }

  #nameOf(name: string): Name {
    const known = this.#names.get(name)
    if (known !== undefined) return known
    const { open, dropped, warnings } = this.#deps
    const topic = `~pubsub:${name}`
    const stream = new Stream({
      ...this.#deps,
      open: listener => open(topic, listener),
      dropped: member => dropped({ topic, member, reason: 'disappeared' }, unconfirmedText(name, member)),
      overrun: (member, isStalled) =>
        warnings.emit('TRIBELINE_MESSAGE_DROPPED', () => overrunText(name, member, isStalled)),
    })
    const added = { stream, pubsubs: new Set<PubSub>() }
    this.#names.set(name, added)
    return added
  }
}

function unconfirmedText(name: string, member: Member): string {
  return `${member.name} may lack messages of the pub/sub ${name}, because it had not confirmed them when this member left`
}

function overrunText(name: string, member: Member, isStalled: boolean): string {
  const loss = `The buffer of the pub/sub ${name} has dropped messages that ${member.name} had not confirmed`
  return `${loss}. ${isStalled ? 'That member does not respond' : 'Await whenRoom() before each publish'}`
}
