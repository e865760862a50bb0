import { LRUCache } from 'lru-cache'
import { UNKNOWN_MEMBERS } from '../admin/report.js'
import { upTo } from '../base/collections/up-to.js'
import type { Clock } from '../base/runtime/runtime.js'
import type { Channel } from '../channel/channel.js'
import { readWriteToken } from '../sessions/session/write-token.js'
import { processOf } from '../storage/placement/opening-id.js'
import type { ClusterLog } from './cluster-log.js'

const MET_MAX = 4_096
/** So many different cookies within `WINDOW_MS` are a problem. */
const COOKIES = 5
const WINDOW_MS = 600_000
/** The clock of an earlier group may have been ahead of this one. */
const CLOCKS_MS = 2_000

/** Notices servers that share this member's visitors and cookie secret, but not its sessions. */
export class UnknownMembers {
  readonly #clock: Clock
  readonly #channel: Channel
  readonly #log: ClusterLog
  readonly #sinceMs: number
  readonly #met = new LRUCache<string, true>(upTo(MET_MAX))
  /** The last different writes whose sessions were not found, oldest first. */
  #lost: readonly { readonly write: string; readonly atMs: number }[] = []

  constructor(clock: Clock, channel: Channel, log: ClusterLog) {
    this.#clock = clock
    this.#channel = channel
    this.#log = log
    this.#sinceMs = clock.monotonic() + CLOCKS_MS
    for (const { id } of channel.hosts) this.#met.set(processOf(id), true)
    channel.on('memberAdded', ({ id, isGuest }) => void (isGuest !== true && this.#met.set(processOf(id), true)))
  }

  get isProblem(): boolean {
    return this.#lost.length === COOKIES && this.#clock.monotonic() - this.#lost[0]!.atMs < WINDOW_MS
  }

  /** Whether a member that this one has never met made this write while this one was running. */
  haveWritten(token: string, ageMs: number): boolean {
    const origin = readWriteToken(token)?.origin
    if (origin === undefined || this.#clock.monotonic() - Math.max(0, ageMs) < this.#sinceMs) return false
    const writer = processOf(origin)
    return writer !== processOf(this.#channel.local.id) && this.#met.get(writer) !== true
  }

  /** Call if the session of such a write was not found. */
  lost(token: string): void {
    // Not the token itself, which keeps the request's header in memory.
    const write = JSON.stringify(readWriteToken(token))
    if (this.#lost.some(one => one.write === write)) return
    this.#lost = [...this.#lost, { write, atMs: this.#clock.monotonic() }].slice(-COOKIES)
    if (this.isProblem) this.#log.warn('TRIBELINE_UNKNOWN_MEMBERS', UNKNOWN_MEMBERS)
  }
}
