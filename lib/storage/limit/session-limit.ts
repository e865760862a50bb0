import { SessionUnavailableError } from '../../base/errors.js'
import type { Timer } from '../../base/runtime/runtime.js'
import { Scheduler } from '../../base/runtime/scheduler.js'
import { Warnings } from '../../base/warnings.js'
import type { Channel } from '../../channel/channel.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import type { AttributeWrites, RecordChange } from '../../replication/model/record-store.js'
import { attributeBytes, RECORD_BYTES_MAX } from '../../replication/records/limits.js'
import { withImage } from '../../sessions/contract/change-listeners.js'
import type { SessionBackend } from '../../sessions/contract/session-backend.js'
import { scopesIn } from '../../sessions/session/attribute-scope.js'
import type { DeltaManager } from '../../sessions/session/delta-manager.js'
import { idIn, type Session } from '../../sessions/session/session.js'
import type { SessionEnvironment } from '../../sessions/session/session-environment.js'
import { invalidationWrites } from '../../sessions/session/session-invalidation.js'
import type { SessionRoom } from '../../sessions/session/session-room.js'
import { type LimitStatus, limitStatus, NEARLY_FULL, usageOf } from '../../state/shared-status.js'
import { AnonymousSessions } from './anonymous-sessions.js'
import type { Limits, SessionLimitOptions } from './limit-options.js'
import { type Room, RoomNotices } from './room-notices.js'

/** A member at its limit repeats its notice this often. */
const REPEAT_MS = 1_000
/** Sessions also grow when none is created, so the memory is checked this often. */
const WATCH_MS = 2_000

interface SessionLimitDeps extends Pick<SessionEnvironment, 'clock' | 'onChange'> {
  readonly channel: Pick<Channel, 'topic' | 'local'>
  readonly backend: Pick<SessionBackend, 'store' | 'topology' | 'freshness' | 'memory'>
  readonly limits: Limits
  readonly isAnonymous: SessionLimitOptions['isAnonymous']
  /** Drops one record that is only kept for an absent member. Returns false if there is none. */
  forgetOne(): boolean
  sessions(): Pick<DeltaManager, 'size' | 'find'>
}

/**
 * Refuses a new session if one of its owners has no room. Sessions that arrive from a disk or from other members are always taken.
 * An anonymous session ends only in exchange for a new one.
 */
export class SessionLimit implements SessionRoom {
  readonly #deps: SessionLimitDeps
  readonly #notices: RoomNotices
  readonly #anonymous: AnonymousSessions | undefined
  readonly #warnings: Warnings
  readonly #unsubscribe: () => void
  readonly #watch: Timer
  #announced: Room = 'free'
  /** How many sessions of any size still fit. Until they have come, nothing is counted. */
  #spare = 0
  #isCheckDue = false
  #repeat: Timer | undefined
  #isClosed = false

  constructor(deps: SessionLimitDeps) {
    const { clock, channel, isAnonymous } = deps
    this.#deps = deps
    this.#warnings = new Warnings(clock)
    this.#notices = new RoomNotices(clock, channel, bytes => this.#evict(bytes))
    this.#anonymous =
      isAnonymous &&
      new AnonymousSessions({ clock, isAnonymous: session => this.#isAnonymous(session), view: key => this.#view(key) })
    const changed = (change: RecordChange): void => {
      this.#anonymous?.changed(change)
      if (change.kind === 'created') this.#spare--
      if (change.kind !== 'changed' && this.#spare <= 0) this.#checkSoon()
    }
    const recount = (): void => {
      this.#spare = 0
      this.#checkSoon()
    }
    this.#unsubscribe = deps.onChange(
      withImage(changed, { image: image => image.whenAccepted(recount), needsEach: () => isAnonymous !== undefined }),
    )
    const run = (): void => this.#warnIfNearlyFull()
    this.#watch = Scheduler.of(clock).add({ tickMs: WATCH_MS, sleepMs: WATCH_MS, isBusy: () => false, run })
  }

  /** Whether new sessions are refused because of this member. */
  get isFull(): boolean {
    return this.#deps.backend.topology.placement()?.held !== 0 && this.#room() === 'full'
  }

  /** The share of its limits that this member uses. */
  get fullness(): number {
    return Math.max(...this.status().map(usageOf))
  }

  /** The memory of the sessions, and each other limit that applies. */
  status(): LimitStatus[] {
    const { backend, limits } = this.#deps
    const { bytes, objectBytes } = backend.memory()
    const evicts = this.#anonymous !== undefined
    return [
      limitStatus('sessions', bytes, limits.bytes, evicts),
      limitStatus('session-heap', objectBytes, limits.objectBytes, evicts),
      limitStatus('session-count', this.#owned(), limits.sessions, evicts),
    ].filter(({ kind, max }) => kind === 'sessions' || max !== undefined)
  }

  hasRoom(id: string): boolean {
    return this.#crowdedOwners(id).length === 0
  }

  claim(id: string, writes: AttributeWrites): void {
    const crowded = this.#crowdedOwners(id)
    if (crowded.length === 0) return
    const { name } = this.#deps.channel.local
    const full = crowded.find(owner => (owner === name ? this.#room() : this.#notices.of(owner)) === 'full')
    if (full !== undefined) {
      this.#warn(full)
      throw new SessionUnavailableError('There is no room for a new session', 'full')
    }
    const bytes = Math.min(attributeBytes(writes), RECORD_BYTES_MAX)
    const relieved = crowded.includes(name) ? this.#evict(bytes) : []
    this.#notices.requestRoom(
      crowded.filter(owner => !relieved.includes(owner)),
      bytes,
    )
  }

  close(): void {
    this.#isClosed = true
    this.#unsubscribe()
    this.#watch.cancel()
    this.#repeat?.cancel()
    this.#notices.close()
  }

  /** The owners of a session with this id that have reached a limit. */
  #crowdedOwners(id: string): readonly string[] {
    const isCrowded = this.#reached() !== undefined
    if (!isCrowded && this.#notices.areAllFree) return []
    const { backend, channel } = this.#deps
    return backend.topology
      .owners(id)
      .filter(name => (name === channel.local.name && isCrowded) || this.#notices.of(name) !== 'free')
  }

  /** The limit that this member has reached. Those of the memory come first. */
  #reached(): keyof Limits | undefined {
    if (this.#spare > 0) return undefined
    const { backend, limits } = this.#deps
    let bytesLeft = this.#bytesLeft()
    // A visitor who is here comes before a member that may never return.
    while (bytesLeft <= 0 && this.#deps.forgetOne()) bytesLeft = this.#bytesLeft()
    const sessions = this.#owned()
    this.#spare = Math.min(limits.sessions - sessions, Math.floor(bytesLeft / RECORD_BYTES_MAX))
    if (bytesLeft <= 0) return backend.memory().bytes >= limits.bytes ? 'bytes' : 'objectBytes'
    return sessions >= limits.sessions ? 'sessions' : undefined
  }

  /** Counted only if there is a limit. */
  #owned(): number {
    const { backend, limits, sessions } = this.#deps
    return limits.sessions === Infinity ? 0 : sessions().size - (backend.topology.placement()?.cached ?? 0)
  }

  #bytesLeft(): number {
    const { backend, limits } = this.#deps
    const { bytes, objectBytes } = backend.memory()
    return Math.min(limits.bytes - bytes, limits.objectBytes - objectBytes)
  }

  #room(): Room {
    if (this.#reached() === undefined) return 'free'
    if (this.#anonymous?.oldest() !== undefined) return 'evicts'
    if (this.#anonymous?.isSearching !== true) return 'full'
    // A search through many logins takes several turns. Until it has failed once, it refuses nobody.
    this.#checkSoon()
    return this.#announced === 'full' ? 'full' : 'evicts'
  }

  /** Ends anonymous sessions to make room for one with so many bytes. Returns the owners of the last one. */
  #evict(bytes: number): readonly string[] {
    const { store, topology } = this.#deps.backend
    let owners: readonly string[] = []
    for (let missing = bytes, limit = this.#reached(); limit !== undefined && missing > 0; limit = this.#reached()) {
      const session = this.#anonymous?.oldest()
      if (session?.key === undefined) break
      owners = topology.owners(session.id)
      missing = limit === 'sessions' ? 0 : missing - attributeBytes(store.attributes(session.key))
      store.invalidate(session.key, {}, invalidationWrites('expired'))
    }
    return owners
  }

  /** The user may be logged in to any of the applications that share the session. */
  #isAnonymous({ id, key = '' }: Session): boolean {
    const { backend, isAnonymous, sessions } = this.#deps
    return scopesIn(backend.store.attributes(key)?.keys() ?? []).every(scope => {
      const view = sessions().find(id, { scope, readOnly: true })
      return view !== undefined && isAnonymous?.(view) === true
    })
  }

  #view(key: RecordKey): Session | 'later' | undefined {
    const { store, topology, freshness } = this.#deps.backend
    const ownership = topology.ownership(key)
    if (ownership === undefined) return undefined
    // An old copy may lack the login.
    if (!ownership.isInSync || !freshness.fresh) return 'later'
    const id = idIn(store.attributes(key))
    const session = id === undefined ? undefined : this.#deps.sessions().find(id, { readOnly: true })
    return session?.key === key ? session : undefined
  }

  /** Once for each turn, and not within a change of the store. */
  #checkSoon(): void {
    if (this.#isCheckDue) return
    this.#isCheckDue = true
    this.#deps.clock.soon(() => {
      this.#isCheckDue = false
      this.#check(false)
    })
  }

  #check(repeats: boolean): void {
    const { clock, channel } = this.#deps
    if (this.#isClosed) return
    const room = this.#room()
    if (room !== 'free') this.#warn(channel.local.name)
    if (room === this.#announced && !repeats) return
    this.#announced = room
    this.#notices.announce(room)
    this.#repeat?.cancel()
    if (room !== 'free') this.#repeat = clock.setTimer(REPEAT_MS, () => this.#check(true))
  }

  #warn(member: string): void {
    this.#warnings.emit('TRIBELINE_SESSION_LIMIT', () => this.#warningOf(member))
  }

  #warningOf(member: string): string {
    const reached = member === this.#deps.channel.local.name ? this.#reached() : undefined
    const limit =
      reached === undefined ? 'its sessions.maxActiveSessions or sessions.maxMemoryBytes' : this.#nameOf(reached)
    return `Member ${member} has reached ${limit}. New sessions ${this.#result}. Other sessions go on.`
  }

  /** At the limit itself, the other warning says more. */
  #warnIfNearlyFull(): void {
    const [fullest] = this.status().sort((a, b) => usageOf(b) - usageOf(a)) as [LimitStatus]
    const usage = usageOf(fullest)
    if (usage < NEARLY_FULL || this.#announced !== 'free') return
    const text = (): string => {
      const limit = this.#nameOf(
        fullest.kind === 'sessions' ? 'bytes' : fullest.kind === 'session-heap' ? 'objectBytes' : 'sessions',
      )
      const state = `Member ${this.#deps.channel.local.name} uses ${Math.floor(usage * 100)} % of ${limit}`
      return `${state}. At 100 %, new sessions ${this.#result}. Raise the limit, or see "tribeline sessions --largest"`
    }
    this.#warnings.emit('TRIBELINE_NEARLY_FULL', text)
  }

  #nameOf(limit: keyof Limits): string {
    const { limits } = this.#deps
    return {
      sessions: `sessions.maxActiveSessions (${limits.sessions})`,
      bytes: `sessions.maxMemoryBytes (${limits.bytes})`,
      objectBytes: `the part of its heap that sessions.maxMemoryBytes 'auto' allows (${limits.objectBytes} bytes)`,
    }[limit]
  }

  get #result(): string {
    return this.#anonymous === undefined ? 'get status 503' : 'replace anonymous ones, or get status 503'
  }
}
