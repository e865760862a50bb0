import { EagerStart } from '../base/eager-start.js'
import { watchExit } from '../base/exit-watch.js'
import { accepted, refuseUnknown } from '../base/options.js'
import { warn } from '../base/warnings.js'
import { NAME_RULE } from '../channel/application-topics.js'
import type { Channel } from '../channel/channel.js'
import { bufferLimitOfProcess } from '../channel/pubsub/buffer-limit.js'
import { JoinQueue } from '../channel/pubsub/join-queue.js'
import { PubSub } from '../channel/pubsub/pubsub.js'

const EFFECT = 'Pub/sub messages are neither sent nor received'

/** The pub/sub names of a `sharedCluster`. Those that are opened before its join get their channel afterwards. */
export class EarlyPubSubs {
  readonly #join: () => Promise<object>
  readonly #opened: { readonly name: string; readonly pubsub: PubSub }[] = []
  #start: EagerStart<object, object> | undefined
  #joining: Promise<unknown> | undefined
  #channel: Channel | undefined
  #unwatchExit: (() => void) | undefined

  /** `join` calls {@link joined} before it resolves. */
  constructor(join: () => Promise<object>) {
    this.#join = join
  }

  open(name: string, options: object | undefined, mayJoin: boolean): PubSub {
    refuseUnknown(options, [])
    accepted(NAME_RULE, name, 'name')
    const known = this.#opened.find(one => one.name === name && !one.pubsub.isClosed)
    if (known !== undefined) return known.pubsub
    if (this.#channel !== undefined) return this.#channel.pubsub(name)
    const pubsub = new PubSub(name, new JoinQueue(name, bufferLimitOfProcess(), () => this.#begin()))
    this.#opened.push({ name, pubsub })
    this.#unwatchExit ??= watchExit(() =>
      this.#opened.some(one => one.pubsub.stats().published > 0)
        ? 'before it has joined and sent its messages'
        : undefined,
    )
    if (mayJoin) void this.#begin()
    return pubsub
  }

  joined(channel: Channel): void {
    if (this.#channel !== undefined) return
    this.#channel = channel
    this.#unwatchExit?.()
    for (const { name, pubsub } of this.#opened) {
      try {
        channel.pubsubs.adopt(name, pubsub)
      } catch (error) {
        warn('TRIBELINE_START_FAILED', `${EFFECT} for ${name}: ${(error as Error).message}`)
      }
    }
  }

  /** A failure is a warning, so callers may ignore the result. */
  #begin(): Promise<unknown> {
    if (this.#joining !== undefined) return this.#joining
    this.#start ??= new EagerStart(this.#join, cluster => cluster, EFFECT)
    this.#joining = this.#start.get()
    this.#joining.catch(() => (this.#joining = undefined))
    return this.#joining
  }
}
