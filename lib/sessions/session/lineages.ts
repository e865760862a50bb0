import type { Clock } from '../../base/runtime/runtime.js'
import type { Channel } from '../../channel/channel.js'
import type { MemberId } from '../../channel/membership/member.js'
import type { SendReceipt, Topic } from '../../channel/topic.js'
import { unlessStopped } from '../../channel/unless-stopped.js'
import { decodeText, encodeText } from '../../channel/wire/text.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import { type AttributeWrites, MAX_INACTIVE, type RecordChange } from '../../replication/model/record-store.js'
import { StringIndex } from '../../replication/records/string-index.js'
import type { SessionState } from '../contract/session-backend.js'
import { Continuations } from './continuations.js'
import { CookieChanges } from './cookie-changes.js'
import type { CommitOptions } from './delta-manager-options.js'
import { digestOf, RECENT_MS, RecentTexts } from './former-ids.js'
import { PRINCIPAL } from './principal.js'
import { CREATED, idIn, PUBLIC_ID, type Session } from './session.js'
import type { SessionEnvironment } from './session-environment.js'
import { CONTINUED, invalidationWrites, REVOCATION_SECONDS, whyOf } from './session-invalidation.js'
import { readNumber, writeNumber } from './session-numbers.js'

/** Reserved attribute of a session that `regenerate` has made from another one: the lineage of that one. */
export const LINEAGE = '\u0000lineage'
/** Reserved attribute of a record without a session id: a lineage whose end some member may have missed. */
const ENDED = '\u0000endedLineage'

/** When the first session was created, in base 36, and a digest that names it. */
const FORM = /^[0-9a-z]{1,11}\.[\w-]{12}$/
const TOPIC = '~ended-lineages'
const NOTICE_MAX = 500
const RETRY_MS = 1_000
/** Allows for clocks that differ, and for the time until a cut is noticed. */
const MARGIN_MS = 600_000

interface LineagesDeps extends Pick<SessionEnvironment, 'store' | 'onChange'> {
  readonly clock: Clock
  /** See `StringIndex`. */
  readonly seed: number
  readonly channel: Channel
  /** The option of the sessions. */
  readonly ack: CommitOptions['ack']
  /** Whether a record has the same key on all members. Otherwise the id names a session, although it can change. */
  readonly hasSharedKeys: boolean
  keyOf(id: string): RecordKey | undefined
  /** See `SessionBackend`. */
  peek(id: string): Promise<SessionState> | undefined
}

/**
 * A lineage is a session together with those that `regenerate` makes from it with some of its attributes. A logout ends the whole
 * lineage, because a member that does not know of it yet can still regenerate the session.
 *
 * The member of the logout tells all others. If one may have missed that, it also writes a record, which anti-entropy delivers.
 */
export class Lineages {
  readonly continuations: Continuations
  readonly cookies: CookieChanges
  readonly #deps: LineagesDeps
  readonly #topic: Topic
  /** The regenerated sessions on this member, by lineage. */
  readonly #sessions: StringIndex
  /** The records of ended lineages. */
  readonly #ended: StringIndex
  /** The keys of these records, the oldest first. */
  readonly #endedKeys = new Set<RecordKey>()
  readonly #recent: RecentTexts
  /** By session id; see {@link expect}. */
  readonly #expected = new Map<string, Uint8Array>()
  /** The views whose end is no logout, because another session continues them. */
  readonly #continued = new WeakSet<Session>()
  /** Since when members may have missed notices, by the wall clock. */
  readonly #missingSinceMs = new Map<MemberId, number>()
  readonly #toTell = new Set<string>()
  readonly #toEnd = new Set<string>()
  #isDue = false
  #isStopped = false

  /** The store must still be empty. */
  constructor(deps: LineagesDeps) {
    const { clock, seed, channel } = deps
    this.#deps = deps
    this.#sessions = new StringIndex(seed)
    this.#ended = new StringIndex(seed)
    this.#recent = new RecentTexts(() => clock.monotonic())
    this.continuations = new Continuations({
      clock,
      channel,
      end: lineage => this.#end(lineage),
      fetch: (id, isToEnd) => this.#fetch(id, isToEnd, clock.monotonic() + RECENT_MS),
      continued: lineage => void (this.#hasEnded(lineage) && this.#endHere(lineage)),
    })
    this.cookies = new CookieChanges(clock, channel, deps.ack)
    this.#topic = channel.topic(
      TOPIC,
      {
        receive: payload => {
          const lineages = decodeText(payload).split(' ', NOTICE_MAX)
          if (!lineages.every(one => FORM.test(one))) return 'rejected'
          for (const lineage of lineages) this.#endHere(lineage)
          return 'applied'
        },
        memberAdded: ({ id }) => void this.#missingSinceMs.delete(id),
        memberDisappeared: ({ id }, reason) => {
          if (reason === 'dead') this.#miss(id)
          else this.#missingSinceMs.delete(id)
          this.#forgetEnded()
        },
      },
      false,
    )
    deps.onChange(change => this.#changed(change))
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
    const principal = session.reserved(PRINCIPAL)
    // If the session has ended, a later one may be noted already.
    if (session.isValid && session.key !== undefined)
      this.continuations.add(lineage, { id: session.id, principal: principal && decodeText(principal) })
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
    this.continuations.announce(decodeText(lineage), 'renamed', id)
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
    this.continuations.add(lineage, { id: session.id })
    this.continuations.announce(lineage, 'renamed', newId)
  }

  /** Call it if a further login of the same user has changed the id. Only a logout that has loaded the session before ends that login. */
  loggedInAgain(formerId: string, newId: string): void {
    // No cookie has this form of the id.
    const hidden = ofId(formerId)
    this.continuations.add(hidden, { id: hidden })
    this.continuations.announce(hidden, 'renamed', newId)
  }

  /** Whether this member knows that the lineage of a session has ended. */
  hasEnded(session: Session): boolean {
    const lineage = this.#recent.isEmpty && this.#ended.size === 0 ? undefined : this.of(session)
    return lineage !== undefined && this.#hasEnded(lineage)
  }

  /** As {@link hasEnded}, also after {@link endOfId}. */
  isOver(session: Session): boolean {
    return this.hasEnded(session) || (!this.#recent.isEmpty && this.#recent.has(ofId(session.id)))
  }

  /** Tells all members that a session has ended of which this one knows only the id. */
  endOfId(id: string): void {
    this.#end(ofId(id))
  }

  /** Ends the lineage of a stored session on all members, unless another session continues it. */
  end(session: Session): void {
    if (session.key === undefined || this.#continued.has(session)) return
    this.#end(this.of(session))
    // After an eviction from the cache, this member does not see that the session has got another id.
    if (this.#deps.store.has(session.key)) return
    for (const id of [session.id, ofId(session.id)]) this.continuations.endAfterId(id)
  }

  /** As {@link end}, for a record that has ended with these attributes. */
  endOf(key: RecordKey, attributes: AttributeWrites | undefined): void {
    this.#end(this.#ofRecord(key, attributes))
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
    this.#flush()
    this.#isStopped = true
  }

  #end(lineage: string | undefined): void {
    if (lineage === undefined) return
    this.#toTell.add(lineage)
    this.#endHere(lineage)
  }

  #hasEnded(lineage: string): boolean {
    return this.#recent.has(lineage) || this.#ended.count(lineage) > 0
  }

  #ofRecord(key: RecordKey, attributes: AttributeWrites | undefined): string | undefined {
    const id = idIn(attributes)
    return id === undefined ? undefined : this.#lineage(key, id, name => attributes?.get(name))
  }

  #lineage(key: RecordKey | undefined, id: string, read: (name: string) => Uint8Array | undefined): string | undefined {
    const inherited = textOf(read(LINEAGE) ?? this.#expected.get(id))
    if (inherited !== undefined || key === undefined) return inherited
    const createdMs = Math.max(0, Math.round(readNumber(read(CREATED)) ?? 0))
    return textOf(encodeText(`${createdMs.toString(36)}.${digestOf(this.#deps.hasSharedKeys ? key : id)}`))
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
    if (lineage !== undefined && principal !== undefined) this.continuations.loggedIn(lineage, decodeText(principal))
  }

  #joinedOrLeft(change: RecordChange): void {
    const before = this.#sessions.text(change.key)
    const lineage = this.#file(this.#sessions, change, LINEAGE)
    if (lineage !== undefined && this.#hasEnded(lineage)) return this.#endHere(lineage)
    if (change.cause !== 'local' || lineage === before) return
    const id = this.#deps.store.attribute(change.key, PUBLIC_ID)
    if (lineage !== undefined && id !== undefined) this.continuations.announce(lineage, 'copied', decodeText(id))
    // A cache on another member may still show the session in that lineage, and would end it.
    if (lineage === undefined && before !== undefined) this.continuations.forget(before)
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
    if (lineage === undefined) return
    const principal = before?.get(PRINCIPAL)
    this.continuations.add(lineage, { id: idIn(before) ?? '', principal: principal && decodeText(principal) })
  }

  #file(table: StringIndex, { key, record }: RecordChange, name: string): string | undefined {
    const lineage = textOf(record === undefined ? this.#deps.store.attribute(key, name) : record.value(name))
    table.file(key, lineage)
    return lineage
  }

  /** The work waits for the end of the turn, because a listener of the store must not write. */
  #endHere(lineage: string): void {
    this.#recent.add(lineage)
    this.#toEnd.add(lineage)
    if (!this.#isDue) this.#deps.clock.soon(() => this.#flush())
    this.#isDue = true
  }

  #flush(): void {
    const [toEnd, toTell] = [[...this.#toEnd], [...this.#toTell]]
    this.#toEnd.clear()
    this.#toTell.clear()
    this.#isDue = false
    if (this.#isStopped) return
    for (const key of toEnd.flatMap(lineage => this.#sessions.keys(lineage))) this.#logOut(key)
    for (const lineage of toEnd) this.continuations.ended(lineage)
    for (let at = 0; at < toTell.length; at += NOTICE_MAX) {
      const some = toTell.slice(at, at + NOTICE_MAX)
      const settled = (receipt: SendReceipt): void => this.#recordIfMissed(some, receipt)
      unlessStopped(() => this.#topic.send(encodeText(some.join(' ')), { ack: 'received' }, settled))
    }
  }

  /** See `ContinuationsDeps`. If nobody responds, this member tries again until `untilMs`. */
  #fetch(id: string, isToEnd: boolean, untilMs: number): void {
    const { keyOf, peek } = this.#deps
    if (this.#isStopped || (isToEnd && this.#logOut(keyOf(id)))) return
    void peek(id)?.then(state => {
      if (this.#isStopped || (isToEnd && this.#logOut(keyOf(id)))) return
      const isKnown = state === 'current' || state === 'absent'
      if (!isKnown) this.retry(untilMs, () => this.#fetch(id, isToEnd, untilMs))
    })
  }

  /** Returns whether this member has had the record. */
  #logOut(key: RecordKey | undefined): boolean {
    return key !== undefined && this.#deps.store.invalidate(key, undefined, invalidationWrites('logout')) !== undefined
  }

  #recordIfMissed(lineages: readonly string[], { faulty }: SendReceipt): void {
    // A member of an earlier release rejects the notice. It would not read the record either.
    const silent = new Set(faulty.filter(({ reason }) => reason !== 'rejected').map(({ member }) => member.id))
    for (const id of silent) this.#miss(id)
    if (this.#missingSinceMs.size === 0 || this.#isStopped) return
    for (const { id } of this.#topic.members) if (!silent.has(id)) this.#missingSinceMs.delete(id)
    this.#forgetEnded()
    // A member cannot have a session that began after its cut. So visitors cannot make these records without end.
    const untilMs = Math.max(...this.#missingSinceMs.values()) + MARGIN_MS
    for (const lineage of lineages) {
      if (Number.parseInt(lineage, 36) > untilMs || this.#ended.count(lineage) > 0) continue
      this.#deps.store.create(
        new Map([
          [ENDED, encodeText(lineage)],
          [MAX_INACTIVE, writeNumber(REVOCATION_SECONDS)],
        ]),
      )
    }
  }

  #miss(id: MemberId): void {
    if (!this.#missingSinceMs.has(id)) this.#missingSinceMs.set(id, this.#deps.clock.wall())
  }

  #forgetEnded(): void {
    const { channel, clock } = this.#deps
    for (const [id, sinceMs] of this.#missingSinceMs)
      if (channel.hasEnded(id) || clock.wall() - sinceMs > REVOCATION_SECONDS * 1_000) this.#missingSinceMs.delete(id)
  }
}

/** No session continues such a lineage. Its time is the latest possible one, so that no record is written for it. */
function ofId(id: string): string {
  return `zzzzzzzzzzz.${digestOf(id)}`
}

function textOf(bytes: Uint8Array | undefined): string | undefined {
  const text = bytes === undefined || bytes.length > 24 ? '' : decodeText(bytes)
  return FORM.test(text) ? text : undefined
}
