import type { Endpoint, Random } from '../../base/runtime/runtime.js'
import type { Heartbeat } from '../wire/messages.js'
import { DialBook, type HintSource, jitter } from './dial-book.js'
import { compareMembers, type Member, type MemberId } from './member.js'
import type {
  DialOutcome,
  DisappearedReason,
  HeardVia,
  MemberEffect,
  MemberStanding,
  MemberTableOptions,
  RememberedMember,
  SuspicionVerdict,
  SuspicionWhy,
} from './member-table-types.js'
import { hasEnded, RememberedMembers } from './remembered-members.js'

/** A suspect is asked again this often, so that one lost response does not decide. */
const VERIFY_AGAIN_MS = 500
/** Absent members dialled in one round. Fewer than `dialsMax`, because a dial to a dead host holds its place until its time-out. */
const REDIALS_MAX = 2

/**
 * Who is in the group, as this member sees it. Takes `nowMs` (monotonic) and returns effects through `emit`.
 *
 * Only a handshake that this member dialled makes a member, never a datagram or the word of a third one. A process that left
 * or was superseded does not return while it is remembered. The order of facts follows SWIM (Das, Gupta, Motivala 2002),
 * verification before death JGroups' VERIFY_SUSPECT and Tribes' TcpFailureDetector.
 */
export class MemberTable {
  readonly counts = {
    oldHeartbeats: 0,
    ghostHeartbeats: 0,
    verifications: 0,
    falseSuspicions: 0,
    membersRefused: 0,
  }

  readonly #local: Member
  readonly #random: Random
  readonly #options: MemberTableOptions
  readonly #emit: (effect: MemberEffect) => void
  readonly #entries = new Map<MemberId, MemberEntry>()
  readonly remembered: RememberedMembers
  readonly dials: DialBook
  #redialMs: number
  #token = 0
  #sorted: readonly Member[] | undefined
  #watched: readonly Member[] | undefined

  constructor(
    local: Member,
    random: Random,
    options: MemberTableOptions,
    emit: (effect: MemberEffect) => void,
    nowMs: number,
  ) {
    this.#local = local
    this.#random = random
    this.#options = options
    this.#emit = emit
    this.remembered = new RememberedMembers(options.rememberedMax, options.forgetMemberAfterMs)
    this.dials = new DialBook(random, {
      atOnceMax: options.dialsMax,
      entriesMax: options.membersMax,
      backOffMinMs: options.backOffMinMs,
      backOffMaxMs: options.backOffMaxMs,
    })
    this.#redialMs = this.#nextRedialMs(nowMs)
  }

  get members(): readonly Member[] {
    this.#sorted ??= [...this.#entries.values()].map(entry => entry.member).sort(compareMembers)
    return this.#sorted
  }

  get(id: MemberId): Member | undefined {
    return this.#entries.get(id)?.member
  }

  standing(id: MemberId): MemberStanding {
    const entry = this.#entries.get(id)
    if (entry) return entry.deadlineMs === undefined ? 'alive' : 'suspect'
    return this.remembered.get(id)?.standing ?? 'unknown'
  }

  /** Whether the process of a member that is gone has certainly ended. Otherwise it may only be isolated. */
  hasEnded(id: MemberId): boolean {
    const former = this.remembered.get(id)
    return former !== undefined && hasEnded(former)
  }

  /** Whether no datagram of a live member came for `dropTime`: multicast is broken between us, or not in use. */
  datagramsMissing(id: MemberId, nowMs: number): boolean {
    const entry = this.#entries.get(id)
    return entry !== undefined && nowMs - entry.datagramMs >= this.#options.dropTimeMs
  }

  /** The number of the last heartbeat that came from a live member. */
  lastHeartbeat(id: MemberId): number | undefined {
    return this.#entries.get(id)?.count
  }

  /** For how long a sign of life has been expected in vain. */
  silentMs(id: MemberId, nowMs: number): number {
    return nowMs - (this.#entries.get(id)?.heardMs ?? nowMs)
  }

  /** How long ago the last sign of life came, even if none is expected. */
  unheardMs(id: MemberId, nowMs: number): number {
    return nowMs - (this.#entries.get(id)?.aliveMs ?? nowMs)
  }

  /** Whether the next tick can wait: nothing is dialled or in doubt, and no member has been silent for `lateMs`. */
  isCalm(nowMs: number, lateMs: number): boolean {
    for (const { isExpected, token, deadlineMs, heardMs } of this.#entries.values())
      if (isExpected || token !== 0 || deadlineMs !== undefined || nowMs - heardMs >= lateMs) return false
    return this.dials.isIdle
  }

  /** From now on, only the silence of these members means something. Undefined: that of all. */
  watchOnly(members: readonly Member[] | undefined): void {
    this.#watched = members
  }

  /** Watches a member until its next sign of life, as if it had been silent since `sinceMs`. Returns it if it was not watched. */
  expect(id: MemberId, sinceMs: number): Member | undefined {
    const entry = this.#entries.get(id)
    if (!entry || this.#watched?.includes(entry.member) !== false) return undefined
    entry.heardMs = Math.min(entry.heardMs, sinceMs)
    if (entry.isExpected) return undefined
    entry.isExpected = true
    return entry.member
  }

  /** A heartbeat came. True when it is a live member's newest: its contents count. */
  heard(heartbeat: Heartbeat, via: HeardVia, nowMs: number): boolean {
    const { member, incarnation, count } = heartbeat
    if (member.id === this.#local.id) return false
    const entry = this.#entries.get(member.id)
    const known = entry ?? this.remembered.get(member.id)
    if (known && (incarnation < known.incarnation || count <= known.count)) {
      if (entry && via === 'datagram' && count === entry.count) entry.datagramMs = nowMs
      else this.counts.oldHeartbeats++
      return false
    }
    if (heartbeat.leaving) {
      // Whoever can send a datagram can forge or repeat this one; a connection has shaken hands.
      if (via === 'connection') this.goodbye(member, nowMs)
      else if (entry) this.#saidToLeave(entry, nowMs)
      return false
    }
    if (!entry) {
      this.hint(member, nowMs, 'heard')
      return false
    }
    entry.incarnation = incarnation
    entry.count = count
    if (via === 'datagram') entry.datagramMs = nowMs
    this.#alive(entry, nowMs)
    return true
  }

  /** Another member has named this process, or the process has dialled us. That is at most a reason to dial. */
  hint(member: Member, nowMs: number, source?: HintSource): void {
    if (member.id === this.#local.id || sameEndpoint(this.#local, member) || this.#entries.has(member.id)) return
    const former = this.remembered.get(member.id)
    if (former && former.standing !== 'absent') {
      this.counts.ghostHeartbeats++
      return
    }
    this.dials.want(member, member.id, nowMs, source)
    // An earlier process of this name has moved to another address or is gone, so it is verified now.
    for (const other of this.#entries.values()) {
      if (other.member.name === member.name) this.#verify(other, 'ended', nowMs)
    }
    this.#dial(nowMs)
  }

  /** A sign of life other than a heartbeat, for instance a hello or an echo reply. */
  seen(id: MemberId, nowMs: number): void {
    const entry = this.#entries.get(id)
    if (entry) this.#alive(entry, nowMs)
  }

  /** A dial is over. Returns true if the process that responded is a member now. */
  dialled(endpoint: Endpoint, outcome: DialOutcome, nowMs: number): boolean {
    const self = outcome.kind === 'refused' && outcome.self
    this.dials.finished(endpoint, outcome.kind === 'welcome' || self, nowMs)
    if (outcome.kind === 'failed' && outcome.isRefused) this.remembered.vacate(endpoint.host, endpoint.port)
    const accepted =
      outcome.kind === 'welcome' && outcome.member.id !== this.#local.id && this.#welcomed(endpoint, outcome, nowMs)
    this.#dial(nowMs)
    return accepted
  }

  /** The result of a `verify` effect. Results of cancelled verifications are ignored. */
  verified(id: MemberId, token: number, verdict: SuspicionVerdict, nowMs: number): void {
    const entry = this.#entries.get(id)
    if (!entry || entry.token !== token) return
    const { why, excused } = entry
    entry.token = 0
    if (verdict === 'alive') this.#alive(entry, nowMs)
    else if (verdict === 'refused') this.#remove(entry, why === 'leaving' ? 'left' : 'dead', nowMs, 'absent', true)
    else if (excused && why === 'ended') this.#verify(entry, why, nowMs)
    else if (!excused && why !== 'leaving') {
      const { suspicionMs, hungGraceMs } = this.#options
      const deadlineMs = verdict === 'hung' ? entry.heardMs + hungGraceMs : nowMs + suspicionMs
      // The first `silent` verdict sets the deadline, and later ones do not move it. A hung process gets `hungGraceMs`.
      if (entry.deadlineMs === undefined || verdict === 'hung') entry.deadlineMs = Math.max(nowMs, deadlineMs)
    }
  }

  /** A connection with the member ended without a goodbye, or was refused: verified at once. */
  connectionEnded(id: MemberId, nowMs: number, isRefused = false): void {
    const entry = this.#entries.get(id)
    if (!entry) return
    entry.isRefused ||= isRefused
    this.#verify(entry, 'ended', nowMs)
  }

  goodbye(member: Member, nowMs: number): void {
    const entry = this.#entries.get(member.id)
    if (entry) this.#remove(entry, 'left', nowMs)
    else if (member.id !== this.#local.id) {
      this.remembered.put({ member, standing: 'left', incarnation: 0, count: 0, sinceMs: nowMs, isRefused: false })
    }
  }

  /** This process stalled, so it could not hear the others. Each gets a full `dropTime` again. */
  forgive(nowMs: number): void {
    for (const entry of this.#entries.values()) {
      entry.heardMs = nowMs
      entry.aliveMs = nowMs
      entry.datagramMs = nowMs
      entry.excused = true
      if (entry.deadlineMs !== undefined) this.#alive(entry, nowMs)
    }
  }

  tick(nowMs: number, slowdown = 1): void {
    for (const entry of [...this.#entries.values()]) {
      if (entry.deadlineMs !== undefined && nowMs >= entry.deadlineMs) this.#remove(entry, 'dead', nowMs)
      else if (entry.deadlineMs !== undefined) {
        if (nowMs - entry.verifiedMs >= VERIFY_AGAIN_MS) this.#verify(entry, 'silence', nowMs)
      } else if (!this.#isWatched(entry)) entry.heardMs = nowMs
      else if (nowMs - entry.heardMs >= slowdown * this.#options.dropTimeMs) this.#verify(entry, 'silence', nowMs)
    }
    this.remembered.sweep(nowMs)
    this.dials.sweep(nowMs)
    if (nowMs >= this.#redialMs) {
      this.#redialMs = this.#nextRedialMs(nowMs)
      for (const member of this.remembered.rotate(REDIALS_MAX)) this.dials.want(member, undefined, nowMs)
    }
    this.#dial(nowMs)
  }

  #welcomed(endpoint: Endpoint, welcome: Extract<DialOutcome, { kind: 'welcome' }>, nowMs: number): boolean {
    const { member, incarnation } = welcome
    const former = this.remembered.get(member.id)
    if (former && former.standing !== 'absent') {
      this.counts.membersRefused++
      return false
    }
    // An address has one process: the one that responds there. Start times never decide this.
    for (const other of [...this.#entries.values()]) {
      if (other.member.id === member.id) continue
      if (sameEndpoint(other.member, member) || sameEndpoint(other.member, endpoint))
        this.#remove(other, 'superseded', nowMs)
    }
    this.remembered.supersede(member.host, member.port, member.id)
    this.remembered.supersede(endpoint.host, endpoint.port, member.id)
    const entry = this.#entries.get(member.id)
    if (entry) {
      entry.incarnation = Math.max(entry.incarnation, incarnation)
      this.#alive(entry, nowMs)
      return true
    }
    if (this.#entries.size >= this.#options.membersMax) {
      this.counts.membersRefused++
      return false
    }
    this.remembered.remove(member.id)
    const resumed = Math.max(incarnation, former?.incarnation ?? 0)
    this.#entries.set(member.id, memberEntry(member, resumed, former?.count ?? 0, nowMs))
    this.#sorted = undefined
    this.#emit({ kind: 'added', member, isBack: former !== undefined })
    return true
  }

  #isWatched({ member, isExpected }: MemberEntry): boolean {
    return isExpected || (this.#watched?.includes(member) ?? true)
  }

  #alive(entry: MemberEntry, nowMs: number): void {
    entry.isExpected = false
    entry.isRefused = false
    entry.aliveMs = nowMs
    entry.heardMs = nowMs
    if (entry.deadlineMs === undefined) return
    entry.deadlineMs = undefined
    this.counts.falseSuspicions++
  }

  #verify(entry: MemberEntry, why: SuspicionWhy, nowMs: number): void {
    // If a connection has ended, the result of a running verification with a weaker reason is not awaited.
    if (entry.token !== 0 && (why !== 'ended' || entry.why === 'ended')) return
    entry.token = ++this.#token
    entry.verifiedMs = nowMs
    entry.why = why
    entry.excused = false
    entry.isExpected = true
    this.counts.verifications++
    this.#emit({ kind: 'verify', member: entry.member, why, token: entry.token })
  }

  /** Asks at once, but not as often as such datagrams may come. A goodbye need not wait for the response. */
  #saidToLeave(entry: MemberEntry, nowMs: number): void {
    if (nowMs - entry.leavingMs < VERIFY_AGAIN_MS) return
    entry.leavingMs = nowMs
    this.#verify(entry, 'leaving', nowMs)
  }

  #remove(
    entry: MemberEntry,
    reason: DisappearedReason,
    nowMs: number,
    standing: RememberedMember['standing'] = reason === 'dead' ? 'absent' : reason,
    isRefused = entry.isRefused,
  ): void {
    const { member, incarnation, count } = entry
    this.#entries.delete(member.id)
    this.#sorted = undefined
    this.remembered.put({ member, standing, incarnation, count, sinceMs: nowMs, isRefused })
    this.#emit({ kind: 'disappeared', member, reason })
  }

  #dial(nowMs: number): void {
    for (let endpoint = this.dials.take(nowMs); endpoint; endpoint = this.dials.take(nowMs)) {
      this.#emit({ kind: 'dial', endpoint })
    }
  }

  #nextRedialMs(nowMs: number): number {
    const { redialMinMs, redialMaxMs } = this.#options
    return nowMs + redialMinMs + jitter(this.#random, redialMaxMs - redialMinMs)
  }
}

function sameEndpoint(a: Endpoint, b: Endpoint): boolean {
  return a.host === b.host && a.port === b.port
}

interface MemberEntry {
  readonly member: Member
  incarnation: number
  count: number
  /** Last sign of life, of any kind. */
  aliveMs: number
  /** The same, but while no sign of life is expected, it is the time of the last tick. */
  heardMs: number
  /** One sign of life is expected, although the member is not watched. */
  isExpected: boolean
  /** Last datagram; connections do not count. */
  datagramMs: number
  /** The verification under way, 0 for none. */
  token: number
  verifiedMs: number
  /** Why it is verified, while `token` is not 0. */
  why: SuspicionWhy
  /** This process was paused meanwhile, so a missing response means nothing. A refusal still counts. */
  excused: boolean
  /** Its port has refused a connection since its last sign of life. On Windows, that takes longer than a verification waits. */
  isRefused: boolean
  /** When a datagram last said that it leaves. */
  leavingMs: number
  /** Set while suspect: when suspicion becomes death. */
  deadlineMs: number | undefined
}

function memberEntry(member: Member, incarnation: number, count: number, nowMs: number): MemberEntry {
  return {
    member,
    incarnation,
    count,
    aliveMs: nowMs,
    heardMs: nowMs,
    isExpected: false,
    datagramMs: nowMs,
    token: 0,
    verifiedMs: nowMs,
    why: 'silence',
    excused: false,
    isRefused: false,
    leavingMs: Number.NEGATIVE_INFINITY,
    deadlineMs: undefined,
  }
}
