import type { Buffer } from 'node:buffer'
import type { Clock } from '../../base/runtime/runtime.js'
import { pollUntil, sleep, TimeLimit } from '../../base/runtime/time-limit.js'
import { warn } from '../../base/warnings.js'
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
import type { SessionState } from '../../sessions/contract/session-backend.js'
import type { SessionSummary } from '../../sessions/contract/session-index.js'
import { checkSize } from '../../sessions/contract/size-limits.js'
import { LOGIN, PRINCIPAL } from '../../sessions/session/principal.js'
import { CREATED, PUBLIC_ID } from '../../sessions/session/session.js'
import { WHY } from '../../sessions/session/session-invalidation.js'
import { readNumber } from '../../sessions/session/session-numbers.js'
import { SIGN_ON } from '../../sessions/users/user-records.js'
import type { GridClient } from './clients/redis-client.js'
import { GridReceipt } from './grid-receipt.js'
import type { GridRecord, Sent } from './grid-record.js'
import { GridWriter } from './grid-writer.js'
import type { GridLayout } from './layout.js'
import { GridLink, type GridResponse } from './link/grid-link.js'
import { READ } from './scripts.js'
import { keyOf, SessionCache } from './session-cache.js'
import { loginStamp, UserLists } from './user-lists.js'
import { isWriteTo, originOf, writerOf } from './write-name.js'

/** How long a request waits for a write that its client has seen and that is still on its way to the grid. */
const CATCH_UP_MS = 250
const FIRST_WAIT_MS = 5
const WATCH_MS = 1_000
/** How long the last writes may take when this member leaves. */
const CLOSE_MS = 2_000
/** A session that is missing has expired if no more than this was left. */
const EXPIRY_MS = 500
/** A write that has not arrived after this is lost. */
const COMING_MS = 60_000

/** What a GridStore needs from outside. */
export interface GridStoreDeps {
  readonly clock: Clock
  readonly client: GridClient
  readonly layout: GridLayout
  /** Whether the server reports which copies are old. Otherwise it is asked each time. */
  readonly tracking: boolean
  /** Sessions of another library that are taken over. */
  readonly former:
    | { keys(id: string): readonly string[]; read(id: string, text: Buffer): AttributeWrites | undefined }
    | undefined
  /** Names this member in the grid. */
  readonly writer: string
  /** Number of sessions in the cache, and bytes of writes that can wait for the grid. */
  readonly cachedSessions: number
  readonly queueBytes: number
  /** Whether writes fail while the grid does not respond. Otherwise they wait. */
  readonly failsFast: boolean
  /** Milliseconds on the group's common clock. */
  clusterMs(): number
  /** Whether another member with this name is in the group, so that its writes will arrive. */
  isPresent(writer: string): boolean
  changed(change: RecordChange): void
}

/** The sessions in the grid. A session must be loaded before it is used, unless this member has a current copy. */
export class GridStore implements RecordStore {
  readonly ready = true
  readonly link: GridLink
  readonly users: UserLists
  readonly #deps: GridStoreDeps
  readonly #cache: SessionCache
  readonly #writer: GridWriter
  readonly #reads = new Map<string, Promise<LoadOutcome>>()
  /** Reads that do not count as an access. */
  readonly #peeks = new Map<string, Promise<LoadOutcome>>()
  /** Sessions that others have changed while this member was reading them for the first time. */
  readonly #missed = new Set<string>()
  /** Number of the last write. It is also the time, so that others know how old a write is. */
  #seq = 0
  /** The time of the last write. It never steps back, because the grid compares it. */
  #wallMs = 0
  #isWatching = false
  #isClosed = false

  constructor(deps: GridStoreDeps) {
    const { clock, client, layout } = deps
    this.#deps = deps
    this.#cache = new SessionCache(clock, deps.cachedSessions, change => deps.changed(change))
    this.link = new GridLink({
      clock,
      client,
      probeKey: layout.probe,
      isTracked: deps.tracking,
      invalid: key => this.#outdate(key),
      // The grid itself may lose changes now, so that its versions say nothing.
      untracked: () => {
        for (const record of this.#cache.all()) record.known = ''
      },
      back: () => this.#writer?.resume(),
    })
    const { link } = this
    const clusterMs = (): number => deps.clusterMs()
    this.users = new UserLists({ clock, link, layout, clusterMs, keyOf: id => this.keyOf(id) })
    this.#writer = new GridWriter({
      ...deps,
      link,
      formerKeys: id => deps.former?.keys(id) ?? [],
      clusterMs,
      cache: this.#cache,
      users: this.users,
    })
  }

  get size(): number {
    return this.#cache.size
  }

  get pending(): number {
    return this.#writer.pending
  }

  get hasBacklog(): boolean {
    return this.#writer.hasBacklog
  }

  /** The sessions of a principal that have changes which the grid has not confirmed. */
  unsentOf(principal: string): Pick<SessionSummary, 'id' | 'signOn'>[] {
    return this.#writer.unsent.flatMap(({ id, attributes }) => {
      const [owner, signOn] = [attributes.get(PRINCIPAL), attributes.get(SIGN_ON)].map(
        bytes => bytes && decodeText(bytes),
      )
      return owner === principal ? [{ id, signOn }] : []
    })
  }

  /** The state of a session in the cache. Undefined if it is not there. */
  stateOf(id: string): SessionState | undefined {
    const record = this.#cache.find(id)
    if (record === undefined) return undefined
    return record.id !== id ? 'absent' : record.isCurrent(this.link.epoch) ? 'current' : 'stale'
  }

  /** The key under which this member knows a session, or will know it. */
  keyOf(id: string): RecordKey {
    return this.#cache.find(id)?.key ?? keyOf(id)
  }

  idOf(key: RecordKey): string | undefined {
    return this.#cache.get(key)?.id
  }

  /** Brings a session here; see `SessionBackend.load`. A current copy needs no request to the grid. */
  load(id: string, seen: readonly SeenDot[]): Promise<LoadOutcome> | undefined {
    const record = this.#cache.find(id)
    if (record?.isCurrent(this.link.epoch) && record.id === id && this.#deps.clock.monotonic() < record.expiresAtMs) {
      let hasAllWrites = true
      for (const dot of seen) hasAllWrites &&= record.covers(dot)
      if (hasAllWrites) {
        this.#cache.use(record.key)
        return undefined
      }
    }
    return this.#load(id, seen).then(outcome => {
      const lacks = (dot: SeenDot): boolean => dot.isDecisive === true && this.#cache.find(id)?.covers(dot) === false
      return outcome === 'old' && seen.some(lacks) ? 'busy' : outcome
    })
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

  /** The grid decides when a session expires, so this is never more than the session's interval. */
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
    if (record === undefined) return undefined
    const receipt = new GridReceipt(this.#deps.clock, send, this.#deps.failsFast)
    const stamp = this.#nextStamp(record.id)
    const issued = { key, dot: stamp, stamp, bytes: 0 }
    if (this.#isRefused(0)) {
      receipt.lost()
      return issued
    }
    const bytes = last?.get(WHY)
    const why = bytes === undefined ? undefined : decodeText(bytes)
    this.#writer.end(record, why ?? 'unknown', receipt)
    receipt.queued()
    this.#cache.end(record, 'local', why)
    return issued
  }

  /** Ends a session by its id, whether it is here or not. Resolves to the number of servers that have confirmed it. */
  end(id: string, why: string, send?: WriteOptions): Promise<number> {
    const { clock } = this.#deps
    const known = this.#cache.find(id)
    return new Promise(resolve => {
      const settled: WriteOptions['settled'] = ({ applied }) => resolve(applied)
      const receipt = new GridReceipt(clock, { ...send, ack: 'applied', settled })
      this.#writer.end(known ?? this.#cache.begin(id, clock.monotonic()), why, receipt)
      if (known !== undefined) this.#cache.end(known, 'local', why)
    })
  }

  touch(key: RecordKey): void {
    const record = this.#cache.get(key)
    if (record === undefined) return
    record.usedAtMs = this.#deps.clock.monotonic()
    if (record.usedAtMs < record.renewAtMs) return
    record.renewAtMs = Number.POSITIVE_INFINITY
    void this.#read(record.id)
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
      warn(
        'TRIBELINE_REDIS',
        `This member has left, and Redis has not confirmed the last changes of ${this.pending} sessions.`,
      )
    }
    this.#writer.close()
    this.users.close()
    this.link.close()
  }

  #write(record: GridRecord, writes: AttributeWrites, send: WriteOptions | undefined): IssuedDelta {
    const bytes = checkSize(writes, record.attributes)
    const stamp = this.#nextStamp(record.id)
    const receipt = new GridReceipt(this.#deps.clock, send, this.#deps.failsFast)
    if (this.#isRefused(bytes)) receipt.lost()
    else {
      // The caller may use the memory of its values again.
      const copy = new Map([...writes].map(([name, value]) => [name, value && new Uint8Array(value)] as const))
      record.write(
        { seq: stamp.seq, origin: `${Number(record.version)}:${stamp.wallMs}`, writes: copy, bytes, receipt },
        stamp,
      )
      this.#writer.send(record, bytes)
      receipt.queued()
    }
    return { key: record.key, dot: stamp, stamp, bytes }
  }

  #create(record: GridRecord, writes: AttributeWrites, send: WriteOptions | undefined): IssuedDelta {
    const issued = this.#write(record, writes, send)
    if (record.isBusy) this.#cache.add(record, 'local')
    return issued
  }

  #isRefused(bytes: number): boolean {
    return (this.#deps.failsFast && !this.link.isOpen) || !this.#writer.hasRoom(bytes)
  }

  #nextStamp(id: string): Stamp {
    const wallMs = Math.max(this.#wallMs, Math.floor(this.#deps.clusterMs()))
    this.#wallMs = wallMs
    this.#seq = Math.max(this.#seq + 1, wallMs)
    return { wallMs, counter: 0, origin: originOf(this.#deps.writer, id), seq: this.#seq }
  }

  async #load(id: string, seen: readonly Dot[]): Promise<LoadOutcome> {
    const { clock } = this.#deps
    let limit: TimeLimit | undefined
    for (let waitMs = FIRST_WAIT_MS; ; waitMs *= 2) {
      const outcome = await this.#read(id)
      if (outcome !== 'here' && outcome !== 'none') return outcome
      const record = this.#cache.find(id)
      const hasAllWrites = !seen.some(dot => isWriteTo(dot, id) && record?.covers(dot) !== true && this.#isComing(dot))
      if (hasAllWrites) return outcome
      limit ??= new TimeLimit(clock, CATCH_UP_MS)
      // Its client knows that the session exists.
      if (limit.leftMs === 0) return record === undefined ? 'busy' : 'old'
      await sleep(clock, waitMs)
    }
  }

  /** Whether a write that the grid does not have may still arrive. */
  #isComing(dot: Dot): boolean {
    return this.#deps.clusterMs() - dot.seq < COMING_MS && this.#deps.isPresent(writerOf(dot))
  }

  /** Asks the grid for what others have changed. `isAccess`: the session lives on. Concurrent calls share one request. */
  #read(id: string, isAccess = true): Promise<LoadOutcome> {
    const reads = isAccess ? this.#reads : this.#peeks
    let read = reads.get(id)
    if (read === undefined) {
      this.#missed.delete(id)
      read = this.#ask(id, isAccess).finally(() => {
        reads.delete(id)
        this.#missed.delete(id)
      })
      reads.set(id, read)
    }
    return read
  }

  async #ask(id: string, isAccess: boolean): Promise<LoadOutcome> {
    if (this.#writer.isInvalidating(id)) return 'gone'
    const { layout, clusterMs } = this.#deps
    const known = this.#cache.find(id)
    const { epoch } = this.link
    const sent = known?.sent(epoch)
    const stored = known?.storedId ?? id
    try {
      const time = isAccess ? String(Math.floor(clusterMs())) : ''
      const response = await this.link.run(layout.call(READ, stored, [known?.known ?? '', time]))
      // The copy has ended or was evicted meanwhile. Only the grid knows which, and its response has only the changes.
      if (known !== undefined && this.#cache.get(known.key) !== known) return await this.#ask(id, isAccess)
      if (known !== undefined && sent !== undefined) return this.#renewed(known, response, sent)
      return await this.#found(id, response, epoch, isAccess)
    } catch {
      return this.#cache.find(id)?.survivesOutage(this.#deps.clock.monotonic()) === true ? 'old' : 'busy'
    }
  }

  #found(id: string, response: GridResponse, epoch: number, isAccess: boolean): LoadOutcome | Promise<LoadOutcome> {
    const [kind] = response
    if (String(kind) === 'none') return this.#takeOver(id)
    if (String(kind) === 'ended' || this.#writer.isInvalidating(id)) return 'gone'
    if (this.#cache.find(id) !== undefined) return 'here'
    const nowMs = this.#deps.clock.monotonic()
    const record = this.#cache.begin(id, isAccess ? nowMs : Number.NEGATIVE_INFINITY)
    // Another member may have changed the session while the response was on its way.
    const isMissed = this.#missed.delete(id)
    record.confirm(response, record.sent(isMissed ? 0 : epoch), false, nowMs)
    // Of a session that never expires, the grid knows only when it began.
    const ageMs = this.#deps.clock.wall() - (readNumber(record.attributes.get(CREATED)) ?? 0)
    if (!Number.isFinite(record.usedAtMs)) record.usedAtMs = nowMs - Math.max(0, ageMs)
    this.#cache.add(record, 'remote')
    this.#relist(record)
    return 'here'
  }

  /** Takes over a session that another library has written. */
  async #takeOver(id: string): Promise<LoadOutcome> {
    const { former, clock } = this.#deps
    if (former === undefined) return 'none'
    const texts = await Promise.all(former.keys(id).map(key => this.link.send(['GET', key]) as Promise<Buffer | null>))
    const text = texts.find(one => one !== null)
    const writes = text && former.read(id, text)
    if (writes === undefined) return 'none'
    if (this.#cache.find(id) !== undefined) return 'here'
    const record = this.#cache.begin(id, clock.monotonic())
    record.isTakenOver = true
    this.#create(record, writes, { ack: 'applied' })
    return 'here'
  }

  /** A response about a session of which this member has a copy. */
  #renewed(record: GridRecord, response: GridResponse, sent: Sent): LoadOutcome {
    const [kind, why, to] = response
    const nowMs = this.#deps.clock.monotonic()
    this.#cache.use(record.key)
    if (String(kind) === 'none' && sent.version === '') return 'here'
    if (String(kind) === 'none')
      return this.#gone(record, nowMs >= record.expiresAtMs - EXPIRY_MS ? 'expired' : undefined)
    const before = [record.id, record.storedId]
    if (String(kind) !== 'ended') {
      this.#cache.changed(record, record.confirm(response, sent, false, nowMs), 'remote', before)
      this.#relist(record)
      return 'here'
    }
    if (String(why) !== 'moved') return this.#gone(record, String(why))
    record.rename(String(to))
    record.outdate()
    this.#cache.changed(record, [PUBLIC_ID], 'remote', before)
    return 'gone'
  }

  /** A read may have extended the lifetime of the session. If this fails, the next read or write tries again. */
  #relist(record: GridRecord): void {
    this.users.list(record)?.catch(() => {})
  }

  #gone(record: GridRecord, why: string | undefined): LoadOutcome {
    this.#writer.drop(record, why === undefined)
    this.#cache.end(record, 'remote', why)
    return 'gone'
  }

  /** Another client has changed this key. Undefined: any key may have changed. */
  #outdate(key: string | undefined): void {
    if (key === undefined) {
      for (const record of this.#cache.all()) record.outdate(true)
      for (const id of [...this.#reads.keys(), ...this.#peeks.keys()]) this.#missed.add(id)
      return
    }
    const id = this.#deps.layout.idOf(key)
    if (this.#reads.has(id) || this.#peeks.has(id)) this.#missed.add(id)
    const record = this.#cache.find(id)
    record?.outdate()
    if (record !== undefined && this.#cache.watched.has(record.key)) void this.#read(id, false)
  }

  /** Asks for the watched sessions that may have changed. */
  #poll(): void {
    if (this.#isWatching || this.#isClosed || this.#cache.watched.size === 0) return
    this.#isWatching = true
    this.#deps.clock.setTimer(WATCH_MS, () => {
      this.#isWatching = false
      for (const key of this.#cache.watched.keys()) {
        const record = this.#cache.get(key)
        if (record !== undefined && !record.isCurrent(this.link.epoch)) void this.#read(record.storedId, false)
      }
      this.#poll()
    })
  }
}
