import { mapLimited } from '../../../base/collections/map-limited.js'
import { SessionUnavailableError } from '../../../base/errors.js'
import type { Channel } from '../../../channel/channel.js'
import type { MemberId } from '../../../channel/membership/member.js'
import type { RpcChannel } from '../../../channel/rpc/rpc-channel.js'
import { decodeText, encodeText } from '../../../channel/wire/text.js'
import type { OldStores } from '../../../sessions/contract/old-stores.js'
import type { DeltaManager } from '../../../sessions/session/delta-manager.js'
import type { IdIndex } from '../../../sessions/session/id-index.js'
import type { SessionEnvironment } from '../../../sessions/session/session-environment.js'
import type { MigrateOptions } from './options.js'

const TOPIC = '~migrate'
/** Longer than the timeout of an old store, so that its error arrives. */
const RESPONSE_MS = 12_000
const ROOM_MS = 200

/** How far a member has got with the option `migrate`. */
export interface MigrationStatus {
  /** The option `prefix`. */
  readonly prefix: string
  readonly read: MigrateOptions['read']
  /** The last background pass that has checked all sessions. Only with `read: 'store'`. */
  readonly lastFullPass?:
    | {
        /** Milliseconds since the epoch, on the clock of the member's host. */
        readonly startedAtMs: number
        /** Whether idle sessions were copied too. Not if the list of ids was missing or incomplete, or if they did not fit. */
        readonly includesIdle: boolean
        /** Whether the list has had a session that requests use. */
        readonly isListConfirmed: boolean
        /** Idle sessions that were not copied, to leave room for active users. */
        readonly withoutRoom: number
        /** Sessions that cannot be copied, for example because they are too large. */
        readonly skipped: number
      }
    | undefined
  /** Undefined: all is well. */
  readonly problem?: string | undefined
}

/** What a member needs to know of each of its migrations. */
export interface RunningMigration {
  /** Names the application among the members. */
  readonly tag: string
  readonly options: MigrateOptions
  delete(id: string): Promise<unknown>
  status(): MigrationStatus
}

/** What migrations need from their cluster. */
export interface MigrationsDeps extends SessionEnvironment {
  readonly channel: Channel
  readonly ids: Pick<IdIndex, 'claimants' | 'id'>
  /** The share of its session limits that this member uses. */
  fullness(): number
}

/**
 * The migrations of a group. Session servers and scripts have no old store, but they end sessions too. So the members that migrate say
 * so in their heartbeats, and delete for the others.
 */
export class Migrations implements OldStores {
  readonly deps: MigrationsDeps
  /** Those of this member. */
  readonly running: RunningMigration[] = []
  readonly #rpc: RpcChannel
  readonly #roomRpc: RpcChannel
  #fullness: Promise<number> | undefined
  /** Of each migration, its step and its tag. */
  readonly #ofOthers = new Map<MemberId, readonly string[]>()

  constructor(deps: MigrationsDeps) {
    this.deps = deps
    this.#rpc = deps.channel.rpc(TOPIC, ids => this.#deleteHere(ids as string[]))
    this.#roomRpc = deps.channel.rpc(`${TOPIC}-room`, deps.fullness)
    deps.channel.topic(TOPIC, {
      receive: () => 'rejected',
      advertise: () => (this.running.length === 0 ? undefined : encodeText(this.#own.join(' '))),
      advertised: (bytes, { id }) => void this.#ofOthers.set(id, decodeText(bytes).split(' ')),
      needsAll: () => false,
      memberDisappeared: ({ id }) => void this.#ofOthers.delete(id),
    })
  }

  /** The session manager knows this class only by its interface. */
  static of(sessions: DeltaManager): Migrations {
    return sessions.oldStores as Migrations
  }

  get areWritten(): boolean {
    return this.running.length + this.#ofOthers.size > 0
  }

  get areRead(): boolean {
    return [this.#own, ...this.#ofOthers.values()].flat().some(entry => entry.startsWith('1'))
  }

  async delete(ids: readonly string[]): Promise<void> {
    if (ids.length === 0) return
    const byTag = new Map<string, MemberId[]>()
    for (const [member, entries] of this.#ofOthers)
      for (const tag of entries.map(entry => entry.slice(1))) byTag.set(tag, [...(byTag.get(tag) ?? []), member])
    for (const { tag } of this.running) byTag.delete(tag)
    await Promise.all([this.#deleteHere(ids), ...Array.from(byTag.values(), to => this.#deleteAt(to, ids))])
  }

  /** The `fullness` of the fullest member that responds. Calls that overlap share one request. */
  fullness(): Promise<number> {
    this.#fullness ??= this.#roomRpc
      .request(null, { timeoutMs: ROOM_MS })
      .then(({ replies }) => Math.max(this.deps.fullness(), ...replies.map(({ value }) => Number(value) || 0)))
      .finally(() => (this.#fullness = undefined))
    return this.#fullness
  }

  /** Undefined if this member does not migrate. */
  status(): MigrationStatus[] | undefined {
    return this.running.length === 0 ? undefined : this.running.map(migration => migration.status())
  }

  get #own(): string[] {
    return [...new Set(this.running.map(({ options, tag }) => (options.read === 'store' ? '1' : '2') + tag))]
  }

  async #deleteHere(ids: readonly string[]): Promise<void> {
    for (const migration of this.running) await mapLimited(ids, id => migration.delete(id))
  }

  async #deleteAt(to: readonly MemberId[], ids: readonly string[]): Promise<void> {
    const { complete, replies } = await this.#rpc.request(ids, { to, mode: 'first', timeoutMs: RESPONSE_MS })
    if (!complete) throw new SessionUnavailableError(replies[0]?.error ?? 'No member with the old store has responded')
  }
}
