import { Buffer } from 'node:buffer'
import { LRUCache } from 'lru-cache'
import type { SessionBackend } from '../backend/session-backend.js'
import type { SendReceipt } from '../channel/topic.js'
import { InvalidOptionError, InvalidStateError, SessionUnavailableError } from '../errors.js'
import type { RecordKey } from '../replication/model/record-key.js'
import type { RecordChange } from '../replication/model/record-store.js'
import type { Freshness } from '../replication/repair/stall-fence.js'
import { AttributeScope } from './attribute-scope.js'
import type { CommitOptions } from './delta-manager-options.js'
import { checkOverride, type DeltaManagerOptions, resolveDeltaManagerOptions } from './delta-manager-options.js'
import { LocalAttributes } from './local-attributes.js'
import { LocalRule } from './local-rule.js'
import { CREATED, ENDS_AT, Session, type SessionBacking, sessionBehind } from './session.js'
import { OWN_CODEC, type SessionCodec } from './session-codec.js'
import { noCounts, type SessionCounters } from './session-counters.js'
import { ID_LENGTH_MAX, SessionDirectory } from './session-directory.js'
import { endingOf, type InvalidateOptions } from './session-ending.js'
import { clusterTimeOf, type SessionEnvironment } from './session-environment.js'
import type {
  CreateSessionOptions,
  SessionEvents,
  SessionManager,
  SessionStats,
  ViewOptions,
  WriteWhereabouts,
} from './session-manager.js'
import { isOverdue, writeNumber } from './session-numbers.js'
import { SessionSignals } from './session-signals.js'
import { SessionWriter } from './session-writer.js'
import { CATCH_UP_MS, readWriteToken } from './write-token.js'

const ID_BYTES = 24

/** How many sessions with an old copy are remembered. */
const OLD_MAX = 10_000

/** What a DeltaManager needs from its cluster. */
export interface DeltaManagerParts extends SessionEnvironment {
  /** Tells whether the store is up to date. Default: it always is. */
  readonly freshness?: Freshness
  /** Knows where sessions lie. Default: all are here. */
  readonly home?: Pick<SessionBackend, 'load' | 'placedId' | 'watch' | 'stored'>
  /** Called with the digest of a session id that this member has replaced. Other members pass it to `noteFormer`. */
  readonly replaced?: (digest: string) => void
  /** The highest value of the option `copies`. Default: there is none. */
  readonly copiesMax?: number
  /** Default: msgpackr with structured clone. All members must use the same codec. */
  readonly codec?: SessionCodec
}

/** The session manager of a cluster (Tomcat: DeltaManager). {@link SessionManager} describes its methods. */
export class DeltaManager implements SessionManager {
  readonly #parts: DeltaManagerParts
  readonly #options: Required<DeltaManagerOptions>
  readonly #codec: SessionCodec
  readonly #backing: SessionBacking
  readonly #count: SessionCounters = noCounts()
  readonly #directory: SessionDirectory
  readonly #local: LocalAttributes = new LocalAttributes(() => this.#count.localDropped++)
  readonly #rule: LocalRule | undefined
  readonly #writer: SessionWriter
  readonly #scope: AttributeScope
  readonly #clusterMs: () => number
  /**
   * Sessions of which this member has only an old copy, by their ids. `stale`: No member that holds the session has answered. So
   * requests can read the old copy, but not write to it. `gone`: Another member has ended the session, and the old copy does
   * not count any more.
   */
  readonly #old = new LRUCache<string, 'stale' | 'gone'>({ max: OLD_MAX })
  #unsubscribe: (() => void) | undefined

  readonly copiesMax: number | undefined

  /** @throws {InvalidOptionError} for an unknown name or a value that is not allowed */
  constructor(parts: DeltaManagerParts, options: DeltaManagerOptions = {}) {
    const resolved = resolveDeltaManagerOptions(options)
    this.#parts = parts
    this.#options = resolved
    this.#codec = parts.codec ?? OWN_CODEC
    this.#clusterMs = clusterTimeOf(parts)
    this.#scope = resolved.application === '' ? AttributeScope.whole : new AttributeScope(resolved)
    this.#rule = LocalRule.of(resolved.exclude, resolved.maxAttributeBytes)
    const { store } = parts
    this.#directory = new SessionDirectory({
      store,
      codec: this.#codec,
      scope: this.#scope,
      local: this.#local,
      count: this.#count,
      nowMs: () => parts.clock.monotonic(),
      idSeed: parts.random.uint32(),
      replaced: parts.replaced,
      tellsRemote: resolved.notifyListenersOnReplication,
    })
    const { index } = this.#directory
    this.#writer = new SessionWriter({
      store,
      freshness: parts.freshness,
      codec: this.#codec,
      options: resolved,
      copiesMax: parts.copiesMax,
      stored: parts.home?.stored,
      directory: this.#directory,
      count: this.#count,
      rule: this.#rule,
      local: this.#local,
      checkStarted: () => this.#checkStarted(),
    })
    this.#backing = {
      codec: this.#codec,
      clusterMs: this.#clusterMs,
      idleMs: key => store.idleMs(key),
      holds: key => store.has(key),
      idOf: key => (index.shows(key) ? index.id(key) : undefined),
      touch: key => store.touch(key),
      invalidate: (session, how) => this.invalidate(session, how),
      changeId: (session, options = {}) => this.#writer.changeId(session, this.#newId(session.key), options),
      newId: key => this.#newId(key),
      signals: new SessionSignals(parts.onChange, key => parts.home?.watch(key)),
    }
    this.copiesMax = parts.copiesMax
  }

  get load(): SessionManager['load'] {
    return this.#parts.home?.load === undefined ? undefined : this.#load
  }

  get size(): number {
    return this.#directory.index.size
  }

  /** The record that is shown for a session id. */
  keyOf(id: string): RecordKey | undefined {
    return this.#directory.index.key(id)
  }

  get ready(): boolean {
    return this.#parts.store.ready
  }

  get fresh(): boolean {
    return this.#parts.freshness?.fresh ?? true
  }

  whenFresh(): Promise<void> | undefined {
    return this.#parts.freshness?.whenFresh()
  }

  whenCaughtUp(token: string, timeoutMs: number = CATCH_UP_MS): Promise<boolean> | undefined {
    const { store } = this.#parts
    const dot = readWriteToken(token)
    if (dot === undefined || store.seen(dot.origin, dot.seq)) return undefined
    return new Promise(resolve => store.catchUp(dot, timeoutMs, resolve))
  }

  whereabouts(token: string): WriteWhereabouts {
    const { store } = this.#parts
    const dot = readWriteToken(token)
    if (dot === undefined || store.seen(dot.origin, dot.seq)) return 'here'
    return store.present(dot.origin) ? 'coming' : 'missing'
  }

  start(): void {
    if (this.#unsubscribe !== undefined) return
    this.#directory.fill()
    this.#unsubscribe = this.#parts.onChange((change: RecordChange) => this.#directory.changed(change))
  }

  /** Stops the events. With `expireSessionsOnShutdown`, ends all sessions first and waits for the acknowledgements. */
  async stop(): Promise<void> {
    if (this.#unsubscribe === undefined) return
    if (this.#options.expireSessionsOnShutdown) {
      const sessions = [...this.#directory.index.ids()]
        .map(id => this.#view(id))
        .filter(session => session !== undefined)
      await Promise.allSettled(sessions.map(session => this.invalidate(session)))
    }
    this.#unsubscribe?.()
    this.#unsubscribe = undefined
  }

  create(options: CreateSessionOptions = {}): Session {
    this.#checkStarted()
    if (options.id !== undefined && (options.id === '' || Buffer.byteLength(options.id) > ID_LENGTH_MAX)) {
      throw new InvalidOptionError('id', `1 to ${ID_LENGTH_MAX} bytes`, Buffer.byteLength(options.id))
    }
    if (options.id !== undefined && this.#directory.index.key(options.id) !== undefined) {
      throw new InvalidStateError('an unused id', 'already the id of a session')
    }
    checkOverride('maxLifetime', options.maxLifetime)
    const { maxLifetime = this.#options.maxLifetime } = options
    if (options.id !== undefined) this.#old.delete(options.id)
    const session = this.#open(options.id ?? this.#newId(), undefined, [], options)
    session.setReserved(CREATED, writeNumber(Math.round(this.wallMs())))
    if (maxLifetime !== 0) {
      session.setReserved(ENDS_AT, writeNumber(Math.ceil(this.#clusterMs()) + maxLifetime * 1000))
    }
    session.maxInactiveInterval = options.maxInactiveInterval ?? this.#options.maxInactiveInterval
    for (const [name, value] of options.attributes ?? []) session.set(name, value)
    if (options.readOnly === true) session.freeze()
    else if (options.deferred !== true) this.commit(session, { storeEmpty: true })
    return session
  }

  find(id: string, options?: ViewOptions): Session | undefined {
    const old = this.#old.size === 0 ? undefined : this.#old.get(id)
    const session = old === 'gone' ? undefined : this.#view(id, options)
    if (session === undefined || isOverdue(session.idleMs, session.maxInactiveInterval)) return undefined
    if (session.endsInMs === 0) {
      if (session.key !== undefined && this.#unsubscribe !== undefined) this.#end(session.key)
      return undefined
    }
    if (options?.readOnly === true || old === 'stale') session.freeze()
    return session
  }

  getOrCreate(id: string | undefined, options?: CreateSessionOptions): Session {
    return (id === undefined ? undefined : this.find(id, options)) ?? this.create(options)
  }

  *ids(): IterableIterator<string> {
    for (const session of this) yield session.id
  }

  *[Symbol.iterator](): IterableIterator<Session> {
    for (const id of [...this.#directory.index.ids()]) {
      const session = this.find(id)
      if (session !== undefined) yield session
    }
  }

  commit(view: Session, options: CommitOptions = {}): Promise<SendReceipt> | undefined {
    return this.#writer.commit(sessionBehind(view), options)
  }

  invalidate(view: Session, options: InvalidateOptions = {}): Promise<SendReceipt> | undefined {
    return this.#writer.invalidate(sessionBehind(view), options)
  }

  isOld({ key }: Session): boolean {
    return key !== undefined && this.#parts.store.isOld?.(key) === true
  }

  isFormerId(id: string): boolean {
    return this.#directory.former.has(id)
  }

  /** Notes that another member has replaced a session id. Needed if this member does not hold the session. */
  noteFormer(digest: string): void {
    this.#directory.former.add(digest)
  }

  discard(session: Session): void {
    this.#writer.discard(session)
  }

  wallMs(): number {
    return this.#parts.clock.wall()
  }

  clusterMs(): number {
    return this.#clusterMs()
  }

  stats(): SessionStats {
    return { sessions: this.#directory.index.size, local: this.#local.size, ...this.#count }
  }

  on<K extends keyof SessionEvents>(event: K, listener: (...args: SessionEvents[K]) => void): this {
    this.#directory.emitter.on(event, listener)
    return this
  }

  once<K extends keyof SessionEvents>(event: K, listener: (...args: SessionEvents[K]) => void): this {
    this.#directory.emitter.once(event, listener)
    return this
  }

  off<K extends keyof SessionEvents>(event: K, listener: (...args: SessionEvents[K]) => void): this {
    this.#directory.emitter.off(event, listener)
    return this
  }

  readonly #load = (id: string, tokens: readonly string[] = []): Promise<'current' | 'stale'> | undefined => {
    const seen = tokens.map(readWriteToken).filter(dot => dot !== undefined)
    return this.#parts.home?.load?.(id, seen)?.then(outcome => {
      const isOld = outcome === 'stale' || outcome === 'old'
      if (outcome === 'busy' || (isOld && this.#mayHaveBeenUsed(id))) throw new SessionUnavailableError()
      if (outcome === 'stale' || outcome === 'gone') this.#old.set(id, outcome)
      else this.#old.delete(id)
      return isOld ? 'stale' : 'current'
    })
  }

  /** Whether the session seems to have expired, but only as far as this member's old state tells. */
  #mayHaveBeenUsed(id: string): boolean {
    const session = this.#view(id)
    return session === undefined || (isOverdue(session.idleMs, session.maxInactiveInterval) && session.endsInMs !== 0)
  }

  #checkStarted(): void {
    if (this.#unsubscribe === undefined) throw new InvalidStateError('a started session manager', 'stopped')
  }

  /** `key`: the record that gets the id, if it is stored. */
  #newId(key?: RecordKey): string {
    const id = Buffer.from(this.#parts.random.bytes(ID_BYTES)).toString('base64url')
    return this.#parts.home?.placedId(id, key) ?? id
  }

  #view(id: string, options?: ViewOptions): Session | undefined {
    const key = this.#directory.index.key(id)
    const base = key === undefined ? undefined : this.#parts.store.attributes(key)
    return base === undefined ? undefined : this.#open(id, key, base, options)
  }

  #open(
    id: string,
    key: RecordKey | undefined,
    base: Iterable<readonly [string, Uint8Array]>,
    options: ViewOptions | undefined,
  ): Session {
    const epoch = this.#parts.freshness?.epoch ?? 0
    const scope = options?.scope ?? this.#scope
    if (scope === AttributeScope.whole && this.#rule === undefined) {
      return new Session(this.#backing, { id, key, base, epoch })
    }
    const terms = { scope, rule: this.#rule, local: key === undefined ? undefined : this.#local.of(key) }
    return new Session(this.#backing, { id, key, base, epoch, terms })
  }

  /** Ends a session that has reached its `maxLifetime`. */
  #end(key: RecordKey): void {
    this.#parts.store.invalidate(key, {}, endingOf('expired'))
    this.#count.committed++
  }
}
