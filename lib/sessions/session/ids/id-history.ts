import type { Clock } from '../../../base/runtime/runtime.js'
import { warn } from '../../../base/warnings.js'
import type { Channel } from '../../../channel/channel.js'
import { decodeText, encodeText } from '../../../channel/wire/text.js'
import type { RecordKey } from '../../../replication/model/record-key.js'
import { type AttributeWrites, MAX_INACTIVE, type RecordChange } from '../../../replication/model/record-store.js'
import { StringIndex } from '../../../replication/records/string-index.js'
import type { SessionBackend } from '../../contract/session-backend.js'
import type { CommitOptions } from '../delta-manager-options.js'
import { PRINCIPAL } from '../principal.js'
import { CREATED, idIn, PUBLIC_ID, type Session } from '../session.js'
import type { SessionEnvironment } from '../session-environment.js'
import { CONTINUED, invalidationWrites, REVOCATION_SECONDS, whyOf } from '../session-invalidation.js'
import { readNumber, writeNumber } from '../session-numbers.js'
import { noteChange } from './cookie-rule.js'
import { type CookieChange, digestOf, HistoryTable, RECENT_MS, type Successors } from './history-table.js'
import { type Fact, Notices } from './notices.js'

/** Reserved attribute of a session that `regenerate` has made from another one: the lineage of that one. */
export const LINEAGE = '\u0000lineage'
/** Reserved attribute of a record without a session id: a lineage whose end some member may have missed. */
const ENDED = '\u0000endedLineage'

/** When the first session was created, in base 36, and a digest that names it. */
const FORM = /^[0-9a-z]{1,11}\.[\w-]{12}$/
const RETRY_MS = 1_000
/** Allows for clocks that differ, and for the time until a network partition is noticed. */
const MARGIN_MS = 600_000
/** How many of its last ids can end a lineage. */
const IDS_MAX = 4
const NO_SUCCESSORS: Successors = { formerIds: [], principal: '', newIds: [], isRenamed: false }
/** How long a response waits for a member that hangs. Only briefly if a user's parallel requests carry the old id meanwhile. */
const [LOGIN_WAIT_MS, OTHER_WAIT_MS] = [200, 20]
const SERIES_MAX = 10
const TOO_OFTEN =
  'A client gets a new session id again and again. If two responses overtake each other in the network, the browser keeps ' +
  'the older id, and the user is logged out. Change the id only at a login or when rights change'

interface HistoryDeps extends Pick<SessionEnvironment, 'store' | 'onChange'> {
  readonly clock: Clock
  /** See `StringIndex`. */
  readonly seed: number
  readonly channel: Channel
  readonly backend: Pick<SessionBackend, 'peek' | 'topology'>
  /** The option of the sessions. */
  readonly ack: CommitOptions['ack']
  keyOf(id: string): RecordKey | undefined
}

/** The history of session ids on all members. The README of this folder explains it. */
export class IdHistory {
  readonly table: HistoryTable
  readonly notices: Notices
  /** Responses that `mayChangeCookie` has refused. */
  withheldCookies = 0
  readonly #deps: HistoryDeps
  /** The regenerated sessions on this member, by lineage. */
  readonly #sessions: StringIndex
  /** The records of ended lineages. */
  readonly #ended: StringIndex
  /** The keys of these records, the oldest first. */
  readonly #endedKeys = new Set<RecordKey>()
  /** By session id; see {@link expect}. */
  readonly #expected = new Map<string, Uint8Array>()
  /** The views whose end is no logout, because another session continues them. */
  readonly #continued = new WeakSet<Session>()
  readonly #toEnd = new Set<string>()
  #isStopped = false

  /** The store must still be empty. */
  constructor(deps: HistoryDeps) {
    this.#deps = deps
    this.#sessions = new StringIndex(deps.seed)
    this.#ended = new StringIndex(deps.seed)
    this.table = new HistoryTable(() => deps.clock.monotonic())
    this.notices = new Notices({ ...deps, apply: fact => this.#apply(fact), missed: (...all) => this.#record(...all) })
    deps.onChange(change => this.#changed(change))
  }

  /** Call it if a response changes the cookie; without `next` it deletes it. The response must wait, because a kill may follow. */
  changeCookie(
    old: string,
    kind: CookieChange['kind'],
    next = '',
    ack: CommitOptions['ack'] = this.#deps.ack,
  ): Promise<void> | undefined {
    this.notices.tell('cookie', digestOf(old), kind, next && digestOf(next))
    if (ack === 'none') return void this.notices.send()
    return this.notices.sendWithin(kind === 'user' ? LOGIN_WAIT_MS : OTHER_WAIT_MS)
  }

  /** The lineage of a session. Undefined if it is new and not stored. */
  of(session: Session): string | undefined {
    return this.#lineage(session.key, session.id, name => session.reserved(name))
  }

  /** Call it before a session ends that another one continues. Returns {@link LINEAGE} for that one. */
  handOn(session: Session): Uint8Array | undefined {
    this.#continued.add(session)
    const lineage = this.of(session)
    if (lineage === undefined) return undefined
    // If the session has ended, a later one may be noted already.
    if (session.isValid && session.key !== undefined) this.#leaves(lineage, session.id, session.reserved(PRINCIPAL))
    return encodeText(lineage)
  }

  /** Undoes {@link handOn}, because no session continues this one after all. */
  takeBack(session: Session): void {
    this.#continued.delete(session)
    this.end(session)
  }

  /** Counts a session to a lineage, on this member only, although {@link LINEAGE} is not written yet. So it does not end with that. */
  expect(id: string, lineage: Uint8Array): void {
    this.#expected.set(id, lineage)
  }

  /** Returns false if {@link spare} has taken the session out of its lineage meanwhile. */
  stopExpecting(id: string): boolean {
    return this.#expected.delete(id)
  }

  /** Call it if {@link LINEAGE} cannot be written now. Then a logout with an old cookie finds the session by its id. */
  follow(id: string, lineage: Uint8Array): void {
    this.#announce('renamed', decodeText(lineage), id)
  }

  /** Whether a record ends in this turn, because its lineage has ended. That happens to a session that was just loaded. */
  isEnding(key: RecordKey): boolean {
    return this.#toEnd.size > 0 && this.#toEnd.has(this.#sessions.text(key) ?? '')
  }

  isContinued(session: Session): boolean {
    return this.#continued.has(session)
  }

  /** The principal that this member has stored for a session. A view shows the one from when it was loaded. */
  principalOf({ key }: Session): string | undefined {
    const stored = key === undefined ? undefined : this.#deps.store.attribute(key, PRINCIPAL)
    return stored && decodeText(stored)
  }

  /** Call it before a stored session gets another id, but not for a login. */
  renames(session: Session, newId: string): void {
    const lineage = this.of(session)
    if (lineage === undefined) return
    this.#leaves(lineage, session.id)
    this.#announce('renamed', lineage, newId)
  }

  /** Call it if a further login of the same user has changed the id. Only a logout that has loaded the session before ends that login. */
  loggedInAgain(formerId: string, newId: string): void {
    this.notices.tell('loggedInAgain', digestOf(formerId), newId)
  }

  /** Whether this member knows that the lineage of a session has ended. */
  hasEnded(session: Session): boolean {
    const lineage = this.table.isEmpty && this.#ended.size === 0 ? undefined : this.of(session)
    return lineage !== undefined && this.#hasEnded(lineage)
  }

  /** As {@link hasEnded}, also after {@link endOfId}. */
  isOver(session: Session): boolean {
    return this.hasEnded(session) || (!this.table.isEmpty && this.table.get(digestOf(session.id))?.hasEnded === true)
  }

  /** Tells all members that a session has ended of which this one knows only the id. */
  endOfId(id: string): void {
    this.notices.tell('gone', digestOf(id))
    this.#sendSoon()
  }

  /** For a logout that finds no session. Ends the one that continues it. */
  endAfterId(id: string): void {
    this.notices.tell('endAfterId', digestOf(id))
  }

  /** For `endAll`, which does not find a copy that is not stored yet. The `spared` lineages go on. */
  endAfterPrincipal(principal: string, spared: readonly string[]): void {
    for (const lineage of spared) this.notices.tell('spared', lineage)
    this.notices.tell('endAfterPrincipal', digestOf(principal))
    this.notices.send()
  }

  /** Ends the lineage of a stored session on all members, unless another session continues it. */
  end(session: Session): void {
    if (session.key === undefined || this.#continued.has(session)) return
    this.#end(this.of(session))
    // After an eviction from the cache, this member does not see that the session has got another id.
    if (this.#deps.store.has(session.key)) return
    this.endAfterId(session.id)
    this.notices.tell('endLoginsAfterId', digestOf(session.id))
  }

  /** As {@link end}, for a record that has ended with these attributes. */
  endOf(key: RecordKey, attributes: AttributeWrites | undefined): void {
    this.#end(this.#ofRecord(key, attributes))
    this.#sendSoon()
  }

  /** Takes a session out of its lineage at once, so that the end of another one does not end it. Returns the lineages that it can have. */
  spare(session: Session): string[] {
    const { key, id } = session
    const current = this.of(session)
    this.#expected.delete(id)
    const own = this.#lineage(key, id, name => (name === LINEAGE ? undefined : session.reserved(name)))
    if (session.isValid && session.reserved(LINEAGE) !== undefined) {
      if (!session.isReadOnly) session.setReserved(LINEAGE, undefined)
      if (key !== undefined) this.#deps.store.write(key, new Map([[LINEAGE, undefined]]))
    }
    return [current, own].filter(lineage => lineage !== undefined)
  }

  /** Drops the oldest record of an ended lineage, although an absent member may still need it. Returns false if there is none. */
  forgetOldest(): boolean {
    const [key] = this.#endedKeys
    if (key === undefined || this.#isStopped) return false
    this.#endedKeys.delete(key)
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

  #end(lineage: string | undefined): void {
    if (lineage !== undefined && !this.#hasEnded(lineage)) this.notices.tell('ended', lineage)
  }

  /** For facts that no response will send. */
  #sendSoon(): void {
    this.#deps.clock.soon(() => this.notices.send())
  }

  #hasEnded(lineage: string): boolean {
    return this.table.get(lineage)?.hasEnded === true || this.#ended.count(lineage) > 0
  }

  #ofRecord(key: RecordKey, attributes: AttributeWrites | undefined): string | undefined {
    const id = idIn(attributes)
    return id === undefined ? undefined : this.#lineage(key, id, name => attributes?.get(name))
  }

  #lineage(key: RecordKey | undefined, id: string, read: (name: string) => Uint8Array | undefined): string | undefined {
    const inherited = textOf(read(LINEAGE) ?? this.#expected.get(id))
    if (inherited !== undefined || key === undefined) return inherited
    const createdMs = Math.max(0, Math.round(readNumber(read(CREATED)) ?? 0))
    const { kind, foreign } = this.#deps.backend.topology
    // With a database or Tomcat, each member has its own key for a record. Then the id names it, although that can change.
    return textOf(encodeText(`${createdMs.toString(36)}.${digestOf(kind === 'external' || foreign ? id : key)}`))
  }

  #changed(change: RecordChange): void {
    const { key, kind, names } = change
    if (kind === 'removed') return this.#removed(change)
    if (names.includes(LINEAGE)) this.#joinedOrLeft(change)
    else if (kind === 'created' && names.includes(ENDED)) {
      const lineage = this.#file(this.#ended, change, ENDED)
      this.#endedKeys.add(key)
      if (lineage !== undefined) this.#endHere(lineage)
    }
    if (change.cause !== 'local' || this.#sessions.size === 0 || !names.includes(PRINCIPAL)) return
    const [lineage, principal] = [this.#sessions.text(key), this.#deps.store.attribute(key, PRINCIPAL)]
    const before = this.table.get(lineage ?? '')?.successors?.principal
    // A new login continues nothing.
    if (lineage && principal && before !== undefined && before !== digestOf(decodeText(principal)))
      this.notices.tell('spared', lineage)
  }

  #joinedOrLeft(change: RecordChange): void {
    const before = this.#sessions.text(change.key)
    const lineage = this.#file(this.#sessions, change, LINEAGE)
    if (lineage !== undefined && this.#hasEnded(lineage)) return this.#endHere(lineage)
    if (change.cause !== 'local' || lineage === before) return
    const id = this.#deps.store.attribute(change.key, PUBLIC_ID)
    if (lineage !== undefined && id !== undefined) this.#announce('copied', lineage, decodeText(id))
    // A cache on another member may still show the session in that lineage, and would end it.
    if (lineage === undefined && before !== undefined) this.notices.tell('spared', before)
  }

  #removed(change: RecordChange): void {
    const { key, cause, before } = change
    if (this.#sessions.size > 0) this.#sessions.file(key, undefined)
    if (this.#ended.size > 0) this.#ended.file(key, undefined)
    this.#endedKeys.delete(key)
    // `Users.endAll` ends records without their views.
    if (cause === 'local' && whyOf(change) === 'forced') this.endOf(key, before)
    // A running request must not copy a session that a newer login has displaced.
    if (cause === 'local' && whyOf(change) === 'limit') this.endOfId(idIn(before) ?? '')
    // The member that continues the session may be cut off before it hears of a logout.
    const lineage = cause === 'remote' && before?.has(CONTINUED) === true ? this.#ofRecord(key, before) : undefined
    if (lineage !== undefined) this.#leaves(lineage, idIn(before) ?? '', before?.get(PRINCIPAL))
  }

  #file(table: StringIndex, { key, record }: RecordChange, name: string): string | undefined {
    const lineage = textOf(record === undefined ? this.#deps.store.attribute(key, name) : record.value(name))
    table.file(key, lineage)
    return lineage
  }

  #apply(fact: Fact): void {
    const { table } = this
    const name = fact[1]
    if (fact[0] === 'replaced') table.noteReplaced(name)
    else if (fact[0] === 'gone') table.edit(name).hasEnded = true
    else if (fact[0] === 'ended') this.#endHere(name)
    else if (fact[0] === 'spared') table.edit(name).successors = undefined
    else if (fact[0] === 'loggedInAgain') table.edit(name).logins = latest(table.get(name)?.logins ?? [], [fact[2]])
    else if (fact[0] === 'endAfterId') this.#endAfter(name)
    else if (fact[0] === 'endLoginsAfterId') for (const id of table.get(name)?.logins ?? []) this.#endRenamed(id)
    else if (fact[0] === 'endAfterPrincipal') for (const lineage of table.lineagesOf(name)) this.#endSuccessors(lineage)
    else if (fact[0] === 'cookie') {
      const length = noteChange(table, name, { kind: fact[2], atMs: table.now(), next: fact[3] })
      if (length === SERIES_MAX) warn('TRIBELINE_ID_CHANGES', TOO_OFTEN)
    } else if (fact[0] === 'copied' || fact[0] === 'renamed') {
      const [how, , newId, principal, ...formerIds] = fact
      this.#extend(name, { formerIds, principal, newIds: [newId], isRenamed: how === 'renamed' })
      if (this.#hasEnded(name)) this.#endHere(name)
    }
  }

  #extend(lineage: string, { formerIds, principal, newIds, isRenamed }: Successors): void {
    const known = this.table.get(lineage)?.successors ?? NO_SUCCESSORS
    this.table.edit(lineage).successors = {
      formerIds: latest(known.formerIds, formerIds),
      principal,
      newIds: latest(known.newIds, newIds),
      isRenamed: known.isRenamed || isRenamed,
    }
    for (const digest of formerIds) this.table.edit(digest).lineage = lineage
  }

  /** Call it if a session is about to get another id. */
  #leaves(lineage: string, id: string, principal?: Uint8Array): void {
    const digests = { formerIds: [digestOf(id)], principal: principal ? digestOf(decodeText(principal)) : '' }
    this.#extend(lineage, { ...NO_SUCCESSORS, ...digests })
  }

  /** All members hear of each new id, because the one that has made it may die. */
  #announce(how: 'copied' | 'renamed', lineage: string, newId: string): void {
    const { formerIds, principal } = this.table.get(lineage)?.successors ?? NO_SUCCESSORS
    this.notices.tell(how, lineage, newId, principal, ...formerIds)
  }

  #endAfter(digest: string, steps = IDS_MAX): void {
    const { lineage = '' } = this.table.get(digest) ?? {}
    if (this.table.get(lineage)?.successors?.formerIds.includes(digest)) this.#endSuccessors(lineage, steps)
  }

  #endSuccessors(lineage: string, steps = IDS_MAX): void {
    const { newIds, isRenamed } = this.table.get(lineage)?.successors ?? NO_SUCCESSORS
    this.table.edit(lineage).successors = undefined
    this.#end(lineage)
    for (const id of newIds) isRenamed ? this.#endRenamed(id, steps) : this.#lookUp(id, false)
  }

  /** `steps`: how many new ids to follow. In a database, each new id of a session begins another lineage. */
  #endRenamed(id: string, steps = IDS_MAX): void {
    this.#lookUp(id, true)
    if (steps > 1) this.#endAfter(digestOf(id), steps - 1)
  }

  /** The work waits for the end of the turn, because a listener of the store must not write. */
  #endHere(lineage: string): void {
    this.table.edit(lineage).hasEnded = true
    if (this.#toEnd.size === 0) this.#deps.clock.soon(() => this.#endCopies())
    this.#toEnd.add(lineage)
  }

  #endCopies(): void {
    const lineages = this.#isStopped ? [] : [...this.#toEnd]
    this.#toEnd.clear()
    for (const lineage of lineages) {
      for (const key of this.#sessions.keys(lineage)) this.#logOut(key)
      const known = this.table.get(lineage)?.successors
      if (known === undefined) continue
      this.table.edit(lineage).successors = { ...known, newIds: [] }
      for (const id of known.newIds) this.#lookUp(id, false)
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
    for (const [kind, lineage] of this.#isStopped ? [] : facts) {
      // A member cannot have a session that began after it was isolated. So visitors cannot make these records without end.
      if (kind !== 'ended' || Number.parseInt(lineage, 36) > sinceMs + MARGIN_MS || this.#ended.count(lineage) > 0)
        continue
      const writes = new Map([[ENDED, encodeText(lineage)]]).set(MAX_INACTIVE, writeNumber(REVOCATION_SECONDS))
      this.#deps.store.create(writes)
    }
  }
}

function latest(known: readonly string[], added: readonly string[]): string[] {
  return [...new Set([...known, ...added])].slice(-IDS_MAX)
}

function textOf(bytes: Uint8Array | undefined): string | undefined {
  const text = bytes === undefined || bytes.length > 24 ? '' : decodeText(bytes)
  return FORM.test(text) ? text : undefined
}
