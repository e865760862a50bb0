import { mapLimited } from '../../base/collections/map-limited.js'
import type { Clock } from '../../base/runtime/runtime.js'
import { pollUntil, sleep, TimeLimit } from '../../base/runtime/time-limit.js'
import { Warnings, warn } from '../../base/warnings.js'
import { decodeText } from '../../channel/wire/text.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import type {
  AttributeWrites,
  IssuedDelta,
  RecordChange,
  RecordStore,
  WriteOptions,
} from '../../replication/model/record-store.js'
import type { Dot, SeenDot, Stamp } from '../../replication/model/stamp.js'
import type { LoadOutcome } from '../../sessions/contract/absent-ids.js'
import type { SessionState, WriteWait } from '../../sessions/contract/session-backend.js'
import type { SessionSummary } from '../../sessions/contract/session-index.js'
import { checkSize } from '../../sessions/contract/size-limits.js'
import { LOGIN, PRINCIPAL } from '../../sessions/session/principal.js'
import { CREATED, PUBLIC_ID } from '../../sessions/session/session.js'
import { CONTINUED, endsLineage, WHY } from '../../sessions/session/session-invalidation.js'
import { readNumber } from '../../sessions/session/session-numbers.js'
import { SIGN_ON } from '../../sessions/users/user-records.js'
import { Activity } from './activity.js'
import type { ComingWrites } from './coming-writes.js'
import { DatabaseReceipt } from './database-receipt.js'
import type { DatabaseRecord, Sent } from './database-record.js'
import { DatabaseWriter } from './database-writer.js'
import type { FormerSession } from './former-session.js'
import { keyOf, SessionCache } from './session-cache.js'
import { CONTINUED_MARK, type DatabaseDeps, type Reply, type SessionDatabase, TIMEOUT_MS } from './session-database.js'
import { loginStamp } from './stored-session.js'
import { UnnamedWrites } from './unnamed-writes.js'
import { isWriteTo, originOf } from './write-name.js'

/** A timer of Node can run so much too early. */
const EARLY_MS = 2
/** The pauses between the reads of a request that waits for its client's write. */
const FIRST_WAIT_MS = 5
const WAIT_MAX_MS = 250
/** How many requests can wait for their client's write, and how many reads for a database that has fallen behind. */
const WAITING_MAX = 4_096
const WATCH_MS = 1_000
/** How long a watched copy is trusted. Nobody reads it, and there may be many. */
const WATCHED_TRUST_MS = 30_000
/** How long the last writes may take when this member leaves. */
const CLOSE_MS = 2_000
/** A session that is missing has expired if no more than this was left. */
const EXPIRY_MS = 500

/** What a DatabaseStore needs from outside. */
export interface DatabaseStoreDeps {
  readonly clock: Clock
  open(deps: DatabaseDeps): SessionDatabase
  /** Only if sessions of another library are taken over. */
  readonly readFormer: ((id: string, former: FormerSession) => AttributeWrites | undefined) | undefined
  /** Names this member in the database. */
  readonly writer: string
  /** Number of sessions in the cache. */
  readonly cachedSessions: number
  /** Only if the application has set it. */
  readonly ackTimeoutMs: number | undefined
  /** Milliseconds on the group's common clock. */
  clusterMs(): number
  readonly coming: ComingWrites
  changed(change: RecordChange): void
  /** The database has not confirmed the end of a session, so the session may go on. */
  endFailed(id: string): void
  /** There is a new connection. */
  connected?(): void
  /** See `BackendContext`. */
  readonly endedBefore?: ((key: RecordKey, attributes: AttributeWrites) => void) | undefined
  readonly endedById?: ((id: string) => void) | undefined
}

/** What a load needs; see `SessionBackend.load`. */
interface Load {
  readonly id: string
  readonly seen: readonly SeenDot[]
  readonly isAccess: boolean
  readonly wait: WriteWait | undefined
}

/** A request to the database that others can share. */
interface Read {
  readonly outcome: Promise<LoadOutcome>
  readonly startMs: number
}

/** The sessions in the database. A session must be loaded before it is used, unless this member has a current copy. */
export class DatabaseStore implements RecordStore {
  readonly ready = true
  readonly database: SessionDatabase
  readonly activity: Activity
  readonly unnamed: UnnamedWrites = new UnnamedWrites()
  readonly #timeoutMs: number
  readonly #deps: DatabaseStoreDeps
  readonly #cache: SessionCache
  readonly #writer: DatabaseWriter
  readonly #warnings = new Warnings()
  readonly #reads = new Map<string, Read>()
  /** Reads that do not count as an access. */
  readonly #peeks = new Map<string, Read>()
  /** Sessions that others have changed while this member was reading them for the first time. */
  readonly #missed = new Set<string>()
  /** Number of the last write. It is also the time, so that others know how old a write is. */
  #seq = 0
  /** The time of the last write. It never steps back, because the database compares it. */
  #wallMs = 0
  /** How many loads wait for a write. */
  #waiting = 0
  #isWatching = false
  #isClosed = false

  constructor(deps: DatabaseStoreDeps) {
    const { clock, writer, clusterMs } = deps
    this.#deps = deps
    this.#cache = new SessionCache(clock, deps.cachedSessions, change => deps.changed(change))
    this.#timeoutMs = Math.max(TIMEOUT_MS, deps.ackTimeoutMs ?? 0)
    this.database = deps.open({
      timeoutMs: this.#timeoutMs,
      clock,
      writer,
      clusterMs,
      keyOf: id => this.keyOf(id),
      changed: (id, version) => this.#outdate(id, version),
      untracked: () => {
        for (const record of this.#cache.all()) record.known = ''
      },
      back: () => deps.connected?.(),
    })
    this.#writer = new DatabaseWriter({ ...deps, database: this.database, cache: this.#cache })
    this.activity = new Activity({
      clock,
      database: this.database,
      isWriting: () => this.pending > 0,
      distrust: () => this.#outdate(undefined, undefined),
    })
  }

  get size(): number {
    return this.#cache.size
  }

  get pending(): number {
    return this.#writer.pending
  }

  /** The sessions of a principal in the database and on their way to it. Changes that the database has not confirmed are applied. */
  async sessionsOf(principal: string): Promise<Pick<SessionSummary, 'id' | 'signOn'>[]> {
    const unsent = new Map(
      this.#writer.unsent.map(({ id, storedId, attributes }) => {
        const [owner, signOn] = [PRINCIPAL, SIGN_ON]
          .map(name => attributes.get(name))
          .map(bytes => bytes && decodeText(bytes))
        return [storedId, { id, owner, signOn }]
      }),
    )
    const stored = await this.activity.during(database => database.sessionsOf(principal))
    return [
      ...[...unsent.values()].filter(({ owner }) => owner === principal),
      ...stored.map(one => unsent.get(one.id) ?? one),
    ]
  }

  /** The stored sessions of each principal, without those that this member has ended. The query can overtake such an end. */
  async loginsOf(principals: readonly string[]): Promise<SessionSummary[][]> {
    const ended = this.#writer.invalidating
    const stored = await Promise.all(
      principals.map(principal => this.activity.during(database => database.sessionsOf(principal))),
    )
    return stored.map(sessions => sessions.filter(({ id }) => !ended.has(id)))
  }

  /** The state of a session in the cache. Undefined if it is not there. */
  stateOf(id: string): SessionState | undefined {
    const record = this.#cache.find(id)
    if (record === undefined || record.isUnconfirmed) return undefined
    return record.id !== id ? 'absent' : record.isCurrent(this.database.epoch) ? 'current' : 'stale'
  }

  /** Whether a write of this member to a session, or its end, is on its way to the database. */
  isWriting(id: string): boolean {
    return this.#cache.find(id)?.isBusy === true || this.#writer.whenEnded(id) !== undefined
  }

  /** The key under which this member knows a session, or will know it. */
  keyOf(id: string): RecordKey {
    return this.#cache.find(id)?.key ?? keyOf(id)
  }

  idOf(key: RecordKey): string | undefined {
    return this.#cache.get(key)?.id
  }

  /** Brings a session here; see `SessionBackend.load`. A current copy needs no request to the database. */
  load(load: Load, isUncached: boolean): Promise<LoadOutcome> | undefined {
    const { id, seen } = load
    this.activity.use()
    if (isUncached || this.unnamed.areMissing(id, this.#cache.find(id))) return this.#load(load, true)
    if (!this.#isTrusted(id, seen)) return this.#load(load)
    return this.database.lease?.renew()?.then(
      () => (this.#isTrusted(id, seen) ? 'here' : this.#load(load)),
      () => this.#load(load),
    )
  }

  /** See `DatabaseRecord.expiresSoon`. */
  expiresSoon(key: RecordKey): boolean {
    return this.#cache.get(key)?.expiresSoon(this.#deps.clock.monotonic()) === true
  }

  /** See `SessionBackend.outlastCaches`. */
  outlastCaches(): Promise<void> | undefined {
    return this.#finalMs > 0 ? sleep(this.#deps.clock, this.#finalMs) : undefined
  }

  /** Brings a session here without counting an access. */
  peek(id: string): Promise<LoadOutcome> {
    return this.#read(id, false)
  }

  has(key: RecordKey): boolean {
    return this.#cache.get(key) !== undefined
  }

  attribute(key: RecordKey, name: string): Uint8Array | undefined {
    return this.#cache.get(key)?.attributes.get(name)
  }

  attributes(key: RecordKey): ReadonlyMap<string, Uint8Array> | undefined {
    return this.#cache.get(key)?.attributes
  }

  /** The stamps of logins are the same on every member, because they are compared. */
  stamp(key: RecordKey, name: string): Stamp | undefined {
    const record = this.#cache.get(key)
    if (record === undefined || (name !== LOGIN && name !== PRINCIPAL)) return record?.stamp(name)
    const { attributes, id } = record
    if (!attributes.has(name)) return undefined
    return loginStamp(id, attributes.get(LOGIN), readNumber(attributes.get(CREATED)) ?? 0)
  }

  keys(): IterableIterator<RecordKey> {
    return this.#cache.keys()
  }

  /** The database decides when a session expires, so this is never more than the session's interval. */
  idleMs(key: RecordKey): number | undefined {
    const record = this.#cache.get(key)
    if (record === undefined) return undefined
    return Math.min(record.intervalMs ?? Number.POSITIVE_INFINITY, this.#deps.clock.monotonic() - record.usedAtMs)
  }

  create(writes: AttributeWrites, send?: WriteOptions): IssuedDelta {
    const id = decodeText(writes.get(PUBLIC_ID) ?? new Uint8Array())
    return this.#create(this.#cache.begin(id, this.#deps.clock.monotonic()), writes, send)
  }

  write(key: RecordKey, writes: AttributeWrites, send?: WriteOptions): IssuedDelta | undefined {
    const record = this.#cache.get(key)
    if (record === undefined) return undefined
    const before = [record.id, record.storedId]
    const issued = this.#write(record, writes, send)
    const isWritten = record.waiting.at(-1)?.seq === issued.dot.seq
    if (isWritten) this.#cache.changed(record, [...writes.keys()], 'local', before)
    return issued
  }

  invalidate(key: RecordKey, send?: WriteOptions, last?: AttributeWrites): IssuedDelta | undefined {
    const record = this.#cache.get(key)
    if (record === undefined) return send?.settled && this.#repeatEnd(key, send)
    const receipt = this.#beginWrite(send)
    const stamp = this.#nextStamp(record.id)
    const issued = { key, dot: stamp, stamp, bytes: 0 }
    if (!this.database.isOpen) {
      receipt.lost()
      return issued
    }
    const bytes = last?.get(WHY)
    const why = bytes === undefined ? undefined : decodeText(bytes)
    const mark = last?.has(CONTINUED) === true ? CONTINUED_MARK : ''
    this.#writer.end(record, (why ?? 'unknown') + mark, receipt, this.#finalMs)
    receipt.sent()
    this.#cache.end(record, 'local', why)
    return issued
  }

  /** Ends sessions by their ids, whether they are here or not. Resolves to the number of servers that have confirmed each end. */
  async endAll(ids: Iterable<string>, why: string, send?: WriteOptions): Promise<number[]> {
    const copies = await mapLimited(ids, id => this.#end(id, why, send))
    await this.outlastCaches()
    return copies
  }

  touch(key: RecordKey): void {
    const record = this.#cache.get(key)
    if (record === undefined) return
    record.usedAtMs = this.#deps.clock.monotonic()
    if (record.usedAtMs < record.renewAtMs) return
    record.renewAtMs = Number.POSITIVE_INFINITY
    void this.#read(record.id).then(outcome => {
      // The next access tries again.
      if (outcome === 'busy') record.renewAtMs = 0
    })
  }

  /** From now on this member learns soon if the session ends. */
  watch(key: RecordKey): void {
    this.#cache.watched.set(key, true)
    this.#poll()
  }

  /** Waits for the pending writes, for a limited time, and closes the connections. */
  async close(): Promise<void> {
    this.#isClosed = true
    await pollUntil(this.#deps.clock, () => this.pending === 0, CLOSE_MS)
    if (this.pending > 0) {
      const { warning, product } = this.database
      warn(
        warning,
        `This member has left, and ${product} has not confirmed the last changes of ${this.pending} sessions.`,
      )
    }
    this.activity.close()
    this.#writer.close()
    this.database.close()
  }

  /** How long other members may still show a session whose end the database has. */
  get #finalMs(): number {
    const { lease } = this.database
    return lease === undefined ? 0 : lease.ms + EARLY_MS
  }

  /** A second logout must not succeed while the first one can still fail. */
  #repeatEnd(key: RecordKey, send: WriteOptions): IssuedDelta | undefined {
    const end = this.#writer.endOf(key)
    if (end === undefined) return undefined
    const receipt = this.#beginWrite(send)
    end.others.push(receipt)
    receipt.sent()
    const stamp = this.#nextStamp([...end.ids].at(-1) ?? '')
    return { key, dot: stamp, stamp, bytes: 0 }
  }

  #end(id: string, why: string, send?: WriteOptions): Promise<number> {
    const { clock } = this.#deps
    const known = this.#cache.find(id)
    this.#deps.endedById?.(id)
    return new Promise(resolve => {
      const settled: WriteOptions['settled'] = ({ applied }) => resolve(applied)
      const record = known ?? this.#cache.begin(id, clock.monotonic())
      this.#writer.end(record, why, this.#beginWrite({ ...send, ack: 'applied', settled }))
      if (known !== undefined) this.#cache.end(known, 'local', why)
    })
  }

  /** The default of `ackTimeoutMs` is meant for members. Without one of the application, the timeouts of the database end the wait. */
  #beginWrite(send: WriteOptions | undefined): DatabaseReceipt {
    const { clock, ackTimeoutMs } = this.#deps
    this.activity.use()
    return new DatabaseReceipt(clock, send, ackTimeoutMs !== undefined || send?.hasOwnTimeout === true)
  }

  #write(record: DatabaseRecord, writes: AttributeWrites, send: WriteOptions | undefined): IssuedDelta {
    const bytes = checkSize(writes, record.attributes)
    const stamp = this.#nextStamp(record.id)
    const receipt = this.#beginWrite(send)
    if (!this.database.isOpen || !this.#writer.hasRoom(bytes)) receipt.lost()
    else {
      // The caller may use the memory of its values again.
      const copy = new Map([...writes].map(([name, value]) => [name, value && new Uint8Array(value)] as const))
      record.write(
        { seq: stamp.seq, origin: `${Number(record.version)}:${stamp.wallMs}`, writes: copy, bytes, receipt },
        stamp,
      )
      this.#writer.send(record, bytes)
      receipt.sent()
    }
    return { key: record.key, dot: stamp, stamp, bytes }
  }

  #create(record: DatabaseRecord, writes: AttributeWrites, send: WriteOptions | undefined): IssuedDelta {
    const issued = this.#write(record, writes, send)
    if (record.isBusy) this.#cache.add(record, 'local')
    return issued
  }

  #nextStamp(id: string): Stamp {
    const wallMs = Math.max(this.#wallMs, Math.floor(this.#deps.clusterMs()))
    this.#wallMs = wallMs
    this.#seq = Math.max(this.#seq + 1, wallMs)
    return { wallMs, counter: 0, origin: originOf(this.#deps.writer, id), seq: this.#seq }
  }

  /** Whether the copy may be shown, as far as the notices so far say. If so, it counts as used. */
  #isTrusted(id: string, seen: readonly Dot[]): boolean {
    const { epoch, trustMs } = this.database
    const record = this.#cache.find(id)
    // An unconfirmed write can still fail. A request that repeats it would change nothing, and so report a success.
    if (record === undefined || !record.isCurrent(epoch) || record.isBusy || record.id !== id) return false
    const nowMs = this.#deps.clock.monotonic()
    if (nowMs >= record.checkedAtMs + trustMs || record.expiresSoon(nowMs)) return false
    for (const dot of seen) if (!record.covers(dot)) return false
    this.#cache.use(record.key)
    return true
  }

  /** `needsNewRead`: a read that is running may have begun before the client's last write. */
  #load(load: Load, needsNewRead = false): Promise<LoadOutcome> {
    const running = needsNewRead ? (load.isAccess ? this.#reads : this.#peeks).get(load.id)?.outcome : undefined
    return running?.then(() => this.#readSeen(load)) ?? this.#readSeen(load)
  }

  /** Reads until the session has the writes that its client has seen, or their writers say that they will not come. */
  async #readSeen({ id, seen, isAccess, wait }: Load): Promise<LoadOutcome> {
    const { clock, coming } = this.#deps
    let limit: TimeLimit | undefined
    let isOver = false
    // A read that is running may have begun before the write arrived.
    const reads = isAccess ? this.#reads : this.#peeks
    const noteOver = (): void => void Promise.resolve(reads.get(id)?.outcome).then(() => (isOver = true))
    try {
      for (let waitMs = FIRST_WAIT_MS; ; waitMs = Math.min(2 * waitMs, WAIT_MAX_MS)) {
        const wasOver = isOver
        const outcome = await this.#read(id, isAccess)
        if (outcome !== 'here' && outcome !== 'none') return outcome
        const record = this.#cache.find(id)
        const missing = seen.filter(dot => isWriteTo(dot, id) && record?.covers(dot) !== true && coming.isPossible(dot))
        if (missing.length === 0) return outcome
        if (wasOver && record === undefined) return outcome
        // Without a lost login or logout, the session would belong to the wrong user.
        const mayBeOld = record !== undefined && !missing.some(dot => dot.isDecisive)
        if (wasOver && mayBeOld) return 'old'
        const catchUpMs = mayBeOld ? wait?.catchUpMs : undefined
        const late = catchUpMs === undefined ? 'busy' : 'old'
        if (limit === undefined) {
          if (catchUpMs === 0 || this.#waiting >= WAITING_MAX) return late
          coming.ask(id, missing, noteOver)
          this.#waiting++
          // The database may be slow only for the writer, so by default a request fails no sooner than the write does.
          limit = new TimeLimit(clock, catchUpMs ?? this.#timeoutMs)
        }
        if (limit.leftMs === 0 || wait?.client.isGone === true) return late
        await sleep(clock, Math.min(waitMs, limit.leftMs))
      }
    } finally {
      if (limit !== undefined) this.#waiting--
      limit?.cancel()
    }
  }

  /** Asks the database for what others have changed. `isAccess`: the session lives on. Concurrent calls share one request. */
  #read(id: string, isAccess = true): Promise<LoadOutcome> {
    const reads = isAccess ? this.#reads : this.#peeks
    const startMs = this.#deps.clock.monotonic()
    const running = reads.get(id)
    if (running !== undefined) {
      // A logout may have been confirmed since a slow request began.
      const isOld = startMs - running.startMs > (this.database.lease?.ms ?? this.database.trustMs)
      return isOld ? running.outcome.then(() => this.#read(id, isAccess)) : running.outcome
    }
    const oldest = reads.size < WAITING_MAX ? undefined : reads.values().next().value
    if (oldest !== undefined && startMs - oldest.startMs > this.#timeoutMs) return Promise.resolve('busy')
    this.#missed.delete(id)
    const outcome = this.activity
      .during(() => this.#ask(id, isAccess))
      .finally(() => {
        reads.delete(id)
        this.#missed.delete(id)
      })
    reads.set(id, { outcome, startMs })
    return outcome
  }

  async #ask(id: string, isAccess: boolean, takesOver = true): Promise<LoadOutcome> {
    // A logout can still fail. Until then, a request that repeats it must not find the session missing.
    while (this.#writer.whenEnded(id) !== undefined) await this.#writer.whenEnded(id)
    const { clock, readFormer } = this.#deps
    const { database } = this
    const known = this.#cache.find(id)
    const [epoch, atMs] = [database.epoch, clock.monotonic()]
    const sent = known?.sent(epoch, atMs) ?? { epoch, atMs, marks: 0, version: '' }
    try {
      const reply = await database.read(known?.storedId ?? id, known?.known ?? '', isAccess)
      if (this.#writer.whenEnded(id) !== undefined) return await this.#ask(id, isAccess)
      // The copy has ended or was evicted meanwhile. Only the database knows which, and its response has only the changes.
      if (known !== undefined && this.#cache.get(known.key) !== known) return await this.#ask(id, isAccess)
      if (known !== undefined) return this.#renewed(known, reply, sent, isAccess)
      if (reply.kind !== 'none' || readFormer === undefined || !takesOver) return this.#found(id, reply, sent, isAccess)
      const former = await database.readFormer(id)
      const writes = former && this.#fitting(() => readFormer(id, former))
      // Another member may have taken the session over between the two requests.
      return writes === undefined ? await this.#ask(id, isAccess, false) : this.#takeOver(id, writes)
    } catch {
      return 'busy'
    }
  }

  #found(id: string, reply: Reply, sent: Sent, isAccess: boolean): LoadOutcome {
    if (reply.kind === 'none') return 'none'
    if (reply.kind !== 'found') return 'gone'
    const copy = this.#cache.find(id)
    // An old copy may have followed the session to this id while the response was on its way.
    if (copy?.version && Number(copy.version) < Number(reply.version))
      return this.#renewed(copy, reply, { ...sent, epoch: 0 }, isAccess)
    if (copy !== undefined) return 'here'
    const nowMs = this.#deps.clock.monotonic()
    const record = this.#cache.begin(id, isAccess ? nowMs : Number.NEGATIVE_INFINITY)
    // Another member may have changed the session while the response was on its way.
    const isMissed = this.#missed.delete(id)
    record.confirm(reply, isMissed ? { ...sent, epoch: 0 } : sent, false, nowMs)
    // Of a session that never expires, the database knows only when it began.
    const ageMs = this.#deps.clock.wall() - (readNumber(record.attributes.get(CREATED)) ?? 0)
    if (!Number.isFinite(record.usedAtMs)) record.usedAtMs = nowMs - Math.max(0, ageMs)
    this.#cache.add(record, 'remote')
    this.database.wasRead(record, isAccess)
    return 'here'
  }

  /** A session of another library that exceeds our limits counts as ended. Otherwise its visitor would get 503 for ever. */
  #fitting(read: () => AttributeWrites | undefined): AttributeWrites | undefined {
    try {
      const writes = read()
      if (writes !== undefined) checkSize(writes, new Map())
      return writes
    } catch (error) {
      const text = `A session of the old store cannot be taken over, so its visitor gets a new one: ${(error as Error).message}`
      this.#warnings.emit(this.database.warning, text)
      return undefined
    }
  }

  /** Takes over a session that another library has written. */
  #takeOver(id: string, writes: AttributeWrites): LoadOutcome {
    if (this.#cache.find(id) !== undefined) return 'here'
    const record = this.#cache.begin(id, this.#deps.clock.monotonic())
    record.isTakenOver = true
    this.#create(record, writes, { ack: 'applied' })
    return 'here'
  }

  /** A response about a session of which this member has a copy. */
  #renewed(record: DatabaseRecord, reply: Reply, sent: Sent, isAccess: boolean): LoadOutcome {
    const nowMs = this.#deps.clock.monotonic()
    this.#cache.use(record.key)
    if (reply.kind === 'none' && sent.version === '') return 'here'
    if (reply.kind === 'none')
      return this.#gone(record, nowMs >= record.expiresAtMs - EXPIRY_MS ? 'expired' : undefined)
    if (reply.kind === 'found') {
      const before = [record.id, record.storedId]
      this.#cache.changed(record, record.confirm(reply, sent, false, nowMs), 'remote', before)
      this.database.wasRead(record, isAccess)
      return 'here'
    }
    if (reply.kind === 'ended') {
      // The notice of the logout may not have come, and a running request could still regenerate its view of the session.
      if (endsLineage(reply.why)) this.#deps.endedBefore?.(record.key, record.attributes)
      return this.#gone(record, reply.why)
    }
    record.outdate()
    record.isUnconfirmed = true
    this.#cache.moved(record, reply.to)
    return 'gone'
  }

  #gone(record: DatabaseRecord, why: string | undefined): LoadOutcome {
    this.#writer.drop(record, why === undefined)
    this.#cache.end(record, 'remote', why)
    return 'gone'
  }

  /** See {@link DatabaseDeps.changed}. */
  #outdate(id: string | undefined, version: number | undefined): void {
    if (id === undefined) {
      for (const record of this.#cache.all()) record.outdate(true)
      for (const read of [...this.#reads.keys(), ...this.#peeks.keys()]) this.#missed.add(read)
      return
    }
    if (this.#reads.has(id) || this.#peeks.has(id)) this.#missed.add(id)
    const record = this.#cache.find(id)
    if (record === undefined) return
    if (version === undefined) record.outdate()
    else record.notice(version)
    if (this.#cache.watched.has(record.key) && !record.isCurrent(this.database.epoch)) void this.#read(id, false)
  }

  /** Asks for the watched sessions that may have changed. */
  #poll(): void {
    if (this.#isWatching || this.#isClosed || this.#cache.watched.size === 0) return
    this.#isWatching = true
    this.#deps.clock.setTimer(WATCH_MS, () => {
      this.#isWatching = false
      this.activity.use()
      this.database.lease?.renew()?.catch(() => {})
      const oldMs = this.#deps.clock.monotonic() - WATCHED_TRUST_MS
      for (const key of this.#cache.watched.keys()) {
        const record = this.#cache.get(key)
        if (record === undefined || (record.isCurrent(this.database.epoch) && record.checkedAtMs > oldMs)) continue
        void this.#read(record.storedId, false)
      }
      this.#poll()
    })
  }
}
