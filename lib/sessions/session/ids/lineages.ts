import { forEachInTurns, PER_TURN } from '../../../base/runtime/in-turns.js'
import type { Clock } from '../../../base/runtime/runtime.js'
import { warn } from '../../../base/warnings.js'
import type { Channel } from '../../../channel/channel.js'
import { encodeText } from '../../../channel/wire/text.js'
import type { RecordKey } from '../../../replication/model/record-key.js'
import { MAX_INACTIVE } from '../../../replication/model/record-store.js'
import { StringIndex } from '../../../replication/records/string-index.js'
import type { SessionBackend } from '../../contract/session-backend.js'
import type { CommitOptions } from '../delta-manager-options.js'
import { CREATED } from '../session.js'
import { ID_LENGTH_MAX } from '../session-directory.js'
import type { SessionEnvironment } from '../session-environment.js'
import { invalidationWrites, REVOCATION_SECONDS } from '../session-invalidation.js'
import { readNumber, writeNumber } from '../session-numbers.js'
import { ignorable } from '../temporary.js'
import { readWriteToken } from '../write-token.js'
import { noteChange } from './cookie-rule.js'
import { digestOf, EVERYBODY, HistoryTable, RECENT_MS, type Successors } from './history-table.js'
import { type Fact, Notices } from './notices.js'
import { noteLogin } from './repeated-logins.js'

/** Reserved attribute of a record without a session id: a lineage whose end some member may have missed. */
export const ENDED = '\u0000endedLineage'
/** Reserved attribute beside {@link ENDED}: the id of a session that no running member had at its logout. */
export const ENDED_ID = '\u0000endedId'
/** Reserved attribute beside {@link ENDED_ID}: the time of that logout. */
const ENDED_AT = '\u0000endedAt'
/** Stands among the ended lineages for as long as a missing host may bring sessions back. */
const SET_ASIDE = '0.sessionsAway'
/** Visitors can cause these records, and must not fill the memory with them. */
const SET_ASIDE_ENDS_MAX = 20_000

const RETRY_MS = 1_000
/** Allows for clocks that differ, and for the time until a network partition is noticed. */
const MARGIN_MS = 600_000
/** How many of its last ids can end a lineage. */
const IDS_MAX = 4
/** Of a lineage that no session continues. */
export const NO_SUCCESSORS: Successors = { formerIds: [], principal: '', newIds: [], isRenamed: false }
const SERIES_MAX = 10
const TOO_OFTEN =
  'A client gets a new session id again and again. If two responses overtake each other in the network, the browser keeps ' +
  'the older id, and the user is logged out. Change the id only at a login or when rights change'

/** What the history needs from its cluster. */
export interface HistoryDeps extends Pick<SessionEnvironment, 'store' | 'onChange'> {
  readonly clock: Clock
  /** See `StringIndex`. */
  readonly seed: number
  readonly channel: Channel
  readonly backend: Pick<SessionBackend, 'peek' | 'topology' | 'noteWrite' | 'outlastCaches'>
  /** How the cluster acknowledges writes by default. */
  readonly send: Required<Pick<CommitOptions, 'ack' | 'copies' | 'ackTimeoutMs'>>
  readonly isStandalone?: boolean
  keyOf(id: string): RecordKey | undefined
}

/** Applies the facts of all members, and ends the sessions that a logout must reach. */
export class Lineages {
  readonly table: HistoryTable
  readonly notices: Notices
  /** The regenerated sessions on this member, by lineage. */
  readonly sessions: StringIndex
  /** The records of ended lineages, and their keys, the oldest first. */
  readonly ended: StringIndex
  readonly endedKeys: Set<RecordKey> = new Set()
  userLeft: (key: RecordKey, principal: string) => void = () => {}
  /** Resolves when the last logout of all users has ended its lineages here. */
  endingAll: Promise<void> | undefined
  readonly #deps: HistoryDeps
  readonly #toEnd = new Set<string>()
  #isStopped = false

  constructor(deps: HistoryDeps) {
    this.#deps = deps
    this.sessions = new StringIndex(deps.seed)
    this.ended = new StringIndex(deps.seed)
    this.table = new HistoryTable(() => deps.clock.monotonic())
    this.notices = new Notices({ ...deps, apply: fact => this.#apply(fact), missed: (...all) => this.#record(...all) })
  }

  /** Whether a record ends in this turn, because its lineage has ended. That happens to a session that was just loaded. */
  isEnding(key: RecordKey): boolean {
    return this.#toEnd.size > 0 && this.#toEnd.has(this.sessions.text(key) ?? '')
  }

  /** Drops the oldest record of an ended lineage, although an absent member may still need it. Returns false if there is none. */
  forgetOldest(): boolean {
    const [key] = this.endedKeys
    if (key === undefined || this.#isStopped) return false
    this.endedKeys.delete(key)
    this.#deps.store.invalidate(key)
    return true
  }

  /** Calls `run` in a second, unless the monotonic clock has passed `untilMs`. */
  retry(untilMs: number, run: () => void): void {
    const { clock } = this.#deps
    if (!this.#isStopped && clock.monotonic() < untilMs) clock.setTimer(RETRY_MS, () => run())
  }

  /** Sends the last notices. */
  stop(): void {
    this.#endCopies()
    this.notices.send()
    this.#isStopped = true
  }

  end(lineage: string | undefined): void {
    if (lineage !== undefined && !this.hasEnded(lineage)) this.notices.tell('ended', lineage)
  }

  hasEnded(lineage: string): boolean {
    return this.table.get(lineage)?.hasEnded === true || this.ended.count(lineage) > 0
  }

  /** Call it if this member has set its sessions aside. For a day, all members then record the logouts that find no session. */
  noteSetAside(): void {
    this.#write(SET_ASIDE)
  }

  /** For a logout that finds no session. Ends that session if a missing host brings it back. */
  endSetAside(id: string): void {
    const { ended } = this
    if (ended.count(SET_ASIDE) === 0 || ended.size >= SET_ASIDE_ENDS_MAX || id.length > ID_LENGTH_MAX) return
    if (this.#deps.keyOf(id) !== undefined || ended.count(lineageOfId(id)) > 0) return
    this.#write(lineageOfId(id), [
      [ENDED_ID, encodeText(id)],
      [ENDED_AT, writeNumber(Math.floor(this.#deps.clock.wall()))],
    ])
  }

  /** Call it when a session arrives, or the record of its logout. Either can be first. */
  endIfRecorded(id: string): void {
    const { clock, store, keyOf } = this.#deps
    const timeOf = (key: RecordKey | undefined, name: string): number =>
      readNumber(key === undefined ? undefined : store.attribute(key, name)) ?? Number.NaN
    for (const record of this.ended.keys(lineageOfId(id))) {
      clock.soon(() => {
        // An application that chooses the ids may use this one again.
        if (!this.#isStopped && timeOf(keyOf(id), CREATED) < timeOf(record, ENDED_AT)) this.#logOut(keyOf(id))
      })
    }
  }

  #apply(fact: Fact): void {
    const { table } = this
    const name = fact[1]
    if (fact[0] === 'replaced') table.noteReplaced(name)
    else if (fact[0] === 'gone') table.edit(name).hasEnded = true
    else if (fact[0] === 'ended') this.endHere(name)
    else if (fact[0] === 'spared') table.setSuccessors(name, undefined)
    else if (fact[0] === 'loggedInAgain') table.edit(name).logins = latest(table.get(name)?.logins ?? [], [fact[2]])
    else if (fact[0] === 'loggedInAnew')
      noteLogin(table, name, {
        call: fact[2],
        id: fact[3],
        token: fact[4],
        atMs: Number(fact[5]),
        followsEnd: !!fact[6],
      })
    else if (fact[0] === 'endAfterId') this.#endAfter(name)
    else if (fact[0] === 'endLoginsAfterId') for (const id of table.get(name)?.logins ?? []) this.#endRenamed(id)
    else if (fact[0] === 'endAfterPrincipal') this.#endAfterPrincipal(name)
    else if (fact[0] === 'userLeft') this.userLeft(name, fact[2])
    else if (fact[0] === 'written') this.#noteWrite(name)
    else if (fact[0] === 'cookie') {
      const length = noteChange(table, name, { kind: fact[2], atMs: table.now(), next: fact[3] })
      if (length === SERIES_MAX) warn('TRIBELINE_ID_CHANGES', TOO_OFTEN)
    } else if (fact[0] === 'copied' || fact[0] === 'renamed') {
      const [how, , newId, principal, ...formerIds] = fact
      this.extend(name, { formerIds, principal, newIds: [newId], isRenamed: how === 'renamed' })
      if (how === 'renamed') table.edit(digestOf(newId)).renamedFrom = name
      if (this.hasEnded(name)) this.endHere(name)
    }
  }

  #noteWrite(token: string): void {
    const dot = readWriteToken(token)
    if (dot !== undefined) this.#deps.backend.noteWrite?.(dot)
  }

  extend(lineage: string, { formerIds, principal, newIds, isRenamed }: Successors): void {
    const known = this.table.get(lineage)?.successors ?? NO_SUCCESSORS
    this.table.setSuccessors(lineage, {
      formerIds: latest(known.formerIds, formerIds),
      principal: principal || known.principal,
      newIds: latest(known.newIds, newIds),
      isRenamed: known.isRenamed || isRenamed,
    })
    for (const digest of formerIds) this.table.edit(digest).lineage = lineage
  }

  #endAfter(digest: string, steps = IDS_MAX): void {
    const { lineage = '' } = this.table.get(digest) ?? {}
    if (this.table.get(lineage)?.successors?.formerIds.includes(digest)) this.#endSuccessors(lineage, steps)
  }

  #endAfterPrincipal(principal: string): void {
    const lineages = this.table.lineagesOf(principal)
    if (principal === EVERYBODY) this.endingAll = ignorable(this.#endInTurns(lineages))
    else for (const lineage of lineages) this.#endSuccessors(lineage)
  }

  #endInTurns(lineages: readonly string[]): Promise<void> {
    const all = lineages.map(lineage => ({ lineage, before: this.table.get(lineage)?.successors }))
    return forEachInTurns(this.#deps.clock, all, PER_TURN.sessions, ({ lineage, before }) => {
      if (this.#isStopped) return
      // If another member has ended the lineage meanwhile, the table has lost its new ids.
      if (before?.isRenamed === true && this.table.get(lineage)?.successors !== before)
        for (const id of before.newIds) this.#endRenamed(id)
      this.#endSuccessors(lineage)
    })
  }

  #endSuccessors(lineage: string, steps = IDS_MAX): void {
    const { newIds, isRenamed } = this.table.get(lineage)?.successors ?? NO_SUCCESSORS
    this.table.setSuccessors(lineage, undefined)
    this.end(lineage)
    for (const id of newIds) isRenamed ? this.#endRenamed(id, steps) : this.#lookUp(id, false)
  }

  /** `steps`: how many new ids to follow. In a database, each new id of a session begins another lineage. */
  #endRenamed(id: string, steps = IDS_MAX): void {
    this.#lookUp(id, true)
    if (steps > 1) this.#endAfter(digestOf(id), steps - 1)
  }

  /** The work waits for the end of the turn, because a listener of the store must not write. */
  endHere(lineage: string): void {
    const chain = new Set([lineage])
    // In a database, each new id begins a lineage that is named after it. A slow request can still hold the session under an earlier id.
    for (const name of chain) {
      const entry = this.table.edit(name)
      entry.hasEnded = true
      chain.add(this.table.get(name.slice(name.indexOf('.') + 1))?.renamedFrom ?? name)
      // Most lineages have no copy. One that arrives or is announced later leads here again.
      if (entry.successors === undefined && this.sessions.count(name) === 0) continue
      if (this.#toEnd.size === 0) this.#deps.clock.soon(() => this.#endCopies())
      this.#toEnd.add(name)
    }
  }

  #endCopies(): void {
    const lineages = this.#isStopped ? [] : [...this.#toEnd]
    this.#toEnd.clear()
    for (const lineage of lineages) {
      for (const key of this.sessions.keys(lineage)) this.#logOut(key)
      const known = this.table.get(lineage)?.successors
      if (known === undefined) continue
      this.table.setSuccessors(lineage, { ...known, newIds: [] })
      for (const id of known.newIds) this.#lookUp(id, false)
      // In a database, each new id begins another lineage, which a copy may continue.
      if (known.isRenamed && this.#deps.backend.topology.kind === 'external')
        for (const id of known.newIds) this.#endAfter(digestOf(id))
    }
  }

  /** Loads a session that this member owns. It ends if its lineage has ended, or if `isToEnd`. Retries if nobody responds. */
  #lookUp(id: string, isToEnd: boolean, untilMs = this.table.now() + RECENT_MS): void {
    const { backend, channel, keyOf } = this.#deps
    const isDone = (): boolean => this.#isStopped || (isToEnd && this.#logOut(keyOf(id)))
    const isOwner = backend.topology.kind === 'external' || backend.topology.owners(id).includes(channel.local.name)
    if (isDone() || !isOwner) return
    void backend.peek(id)?.then(state => {
      if (!isDone() && state !== 'current' && state !== 'absent')
        this.retry(untilMs, () => this.#lookUp(id, isToEnd, untilMs))
    })
  }

  /** Returns whether this member has had the record. */
  #logOut(key: RecordKey | undefined): boolean {
    return key !== undefined && this.#deps.store.invalidate(key, undefined, invalidationWrites('logout')) !== undefined
  }

  #record(facts: readonly Fact[], sinceMs: number): void {
    for (const [kind, lineage] of facts) {
      // A member cannot have a session that began after it was isolated. So visitors cannot make these records without end.
      if (kind !== 'ended' || Number.parseInt(lineage, 36) > sinceMs + MARGIN_MS || this.ended.count(lineage) > 0)
        continue
      this.#write(lineage)
    }
  }

  #write(lineage: string, more: readonly (readonly [string, Uint8Array])[] = []): void {
    const writes = new Map([[ENDED, encodeText(lineage)], [MAX_INACTIVE, writeNumber(REVOCATION_SECONDS)], ...more])
    if (!this.#isStopped) this.#deps.store.create(writes)
  }
}

/** The name of a lineage of which only an id is known. */
function lineageOfId(id: string): string {
  return `0.${digestOf(id)}`
}

function latest(known: readonly string[], added: readonly string[]): string[] {
  return [...new Set([...known, ...added])].slice(-IDS_MAX)
}
