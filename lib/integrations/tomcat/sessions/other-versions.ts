import { LRUCache } from 'lru-cache'
import { upTo } from '../../../base/collections/up-to.js'
import type { Clock } from '../../../base/runtime/runtime.js'
import { idOf, isChange, readNewId, type SessionMessage } from './messages.js'

const IDS_MAX = 100_000

/**
 * The sessions of other versions of our application, which Tomcat's parallel deployment runs under the same path and cookie. Node
 * does not have them. It must not replace their cookies, because that would log their users out of Java too.
 */
export class OtherVersions {
  readonly #context: string
  readonly #clock: Clock
  readonly #keptMs: number
  /** When each was last heard of. */
  readonly #ids = new LRUCache<string, number>(upTo(IDS_MAX))

  /** Tomcat does not say when it ends an old version. So an id is forgotten after an idle limit. */
  constructor(clock: Clock, context: string, maxIdleSeconds: number) {
    this.#clock = clock
    this.#keptMs = (maxIdleSeconds > 0 ? maxIdleSeconds : 1_800) * 1_000
    this.#context = context
  }

  has(id: string): boolean {
    return this.#clock.monotonic() - (this.#ids.peek(id) ?? -Infinity) < this.#keptMs
  }

  /** Call it for each message about another context. Returns whether that is a version of ours. May throw an UnreadableError. */
  note(message: SessionMessage): boolean {
    if (pathOf(message.context) !== pathOf(this.#context) || message.kind === 'noContext') return false
    if (message.kind === 'expired' || message.kind === 'renamed') this.#ids.delete(idOf(message.fullId))
    else if (isChange(message)) this.#ids.set(idOf(message.fullId), this.#clock.monotonic())
    if (message.kind === 'renamed') this.#ids.set(idOf(readNewId(message)), this.#clock.monotonic())
    return true
  }
}

/** In the Engine, the name of the root context with a version has three number signs. */
function pathOf(context: string): string {
  return context.replace(/##[^#]*$/, '')
}
