import type { Buffer } from 'node:buffer'
import type { Clock } from '../../../base/runtime/runtime.js'
import { TimeLimit } from '../../../base/runtime/time-limit.js'
import type { Peer } from '../tribes/peer.js'
import type { TribesChannel } from '../tribes/tribes-channel.js'
import { UNCHECKED } from './java-session.js'
import { CONTEXT_MISSING } from './label.js'
import { encodeMessage, type SessionMessage } from './messages.js'
import type { HeldSession, SessionTable } from './session-table.js'
import { encodeState, SETTLE_MS, type SessionInState } from './state.js'

/** The sessions go in messages of about this size, so that requests are served in between. */
const BLOCK_BYTES = 2 ** 20
/** Further requests at the same time are dropped. A Tomcat has one for each application that is starting. */
const REQUESTS_MAX = 256

interface StateDonorDeps {
  readonly clock: Clock
  readonly channel: Pick<TribesChannel, 'peers' | 'forward'>
  readonly table: SessionTable
  readonly context: string
  /** `doubtful`: this member may have missed changes. */
  state(): 'joining' | 'doubtful' | 'complete'
  /** Whether a member is known to have the sessions of our context. */
  holds(peer: Peer): boolean
  /** Whether Tomcats run, and none of them has our context. */
  isContextMissing(): boolean
}

/** Responds to the members that ask for all sessions. A Tomcat asks only the oldest member, and would wait a minute for a silent one. */
export class StateDonor {
  readonly #deps: StateDonorDeps
  /** The latest transfer to each member. */
  readonly #transfers = new WeakMap<Peer, HeldSession[]>()
  #requests = 0

  constructor(deps: StateDonorDeps) {
    this.#deps = deps
  }

  /** `body`: the request as it came. */
  async respond(context: string, asker: Peer, body: Buffer): Promise<void> {
    if (this.#requests >= REQUESTS_MAX) return
    this.#requests++
    await this.#respond(context, asker, body).finally(() => this.#requests--)
  }

  async #respond(context: string, asker: Peer, body: Buffer): Promise<unknown> {
    const { channel, state, holds } = this.#deps
    const has = context === this.#deps.context && state() !== 'joining'
    const isBetter = (peer: Peer): boolean => {
      // A Node member asks the next one itself.
      if (peer === asker || asker.node !== undefined || channel.peers.isSilent(peer)) return false
      if (has) return state() === 'doubtful' && peer.node === undefined && holds(peer)
      return peer.node === undefined || (peer.node.context === context && peer.node.isReady)
    }
    for (const peer of channel.peers.oldestFirst.filter(isBetter)) if (await channel.forward(body, peer)) return
    return await (has ? this.#transfer(asker) : asker.deliver('control', this.#message('noContext', { context })))
  }

  async #transfer(asker: Peer): Promise<void> {
    const { clock, table, channel } = this.#deps
    // A Tomcat drops the changes that arrive before its request. Those of a third member may not be here yet.
    if (asker.node === undefined && channel.peers.all.length > 1) {
      await new Promise<void>(resolve => new TimeLimit(clock, SETTLE_MS, resolve))
    }
    const rest = [...table.byKey.values()]
    this.#transfers.get(asker)?.splice(0)
    this.#transfers.set(asker, rest)
    let delivered: Promise<unknown> | undefined
    while (rest.length > 0) {
      const block: SessionInState[] = []
      for (let bytes = 0; bytes < BLOCK_BYTES && rest.length > 0;) {
        const held = rest.pop() as HeldSession
        // The change that could not be read may have been a logout.
        if (!table.byKey.has(held.key) || held.isUnreadable || table.hasExpired(held)) continue
        block.push([held.session, Math.max(0, clock.wall() - table.idleMs(held))])
        // If a Tomcat cannot read a session, it loses the rest of the message. So such a session comes last.
        bytes += asker.node === undefined && held.session.attributes.has(UNCHECKED) ? BLOCK_BYTES : held.session.bytes
      }
      // The next block is encoded while the asker reads this one.
      const before = delivered
      delivered = asker.deliver('state', this.#message('state', { data: encodeState(block) }))
      await before
      if (asker.isGone || this.#transfers.get(asker) !== rest) return
    }
    await delivered
    if (this.#transfers.get(asker) !== rest) return
    const label = this.#deps.isContextMissing() ? CONTEXT_MISSING : 'tribeline'
    // Tomcat drops the changes that it has kept if they are older than this time. With 0 it loses none, whatever the clocks say.
    await asker.deliver('state', this.#message('complete', { atMs: 0, label }))
  }

  #message(kind: SessionMessage['kind'], more: Partial<SessionMessage>): Buffer {
    const { clock, context } = this.#deps
    return encodeMessage({ kind, context, fullId: 'SESSION-STATE', atMs: clock.wall(), label: 'tribeline', ...more })
  }
}
