import { ProtocolError } from '../../base/errors.js'
import { pollUntil, TimeLimit } from '../../base/runtime/time-limit.js'
import { MEMBER_ID_RANDOM_BYTES, type Member, type MemberId, memberId } from '../../channel/membership/member.js'
import type { DeliveryOutcome, Topic, TopicListener } from '../../channel/topic.js'
import { unlessStopped } from '../../channel/unless-stopped.js'
import { decodeMessage, encodeMessage } from '../../replication/messages/message-codec.js'
import type { ReplicationMessage } from '../../replication/messages/messages.js'
import type { ReplicaOptionsInput } from '../../replication/model/options.js'
import type { HandOverReport } from '../../replication/repair/hand-over.js'
import type { SharedTable, TableEnvironment } from '../sync/shared-table.js'
import { Mirror } from './mirror.js'
import { MutedTopic } from './muted-topic.js'
import type { RecordForm } from './record-forms.js'

const PROBE_EVERY_MS = 1_000
/** How long the leader waits to hear whether a member has complete records, before it makes them from the table. */
const SURVEY_MS = 3_000
/** The mirror closes when no member of an earlier release was there for so long. */
const KEEP_MS = 10_000
/** The limit for the writes of clients that wait for the mirror. */
const EARLY_BYTES_MAX = 4_194_304

/** What a {@link Bridge} needs. */
export interface BridgeDeps {
  readonly env: TableEnvironment
  readonly options: ReplicaOptionsInput
  readonly form: RecordForm
  /** Opens the topic of the records. */
  openTopic(listener: TopicListener): Topic
  shared(): SharedTable
  /** Opens what else those members expect of a member with the records. */
  readonly serve?: (() => { close(): void }) | undefined
  /** `isSettled` may have become true. It can also change at each `tick`. */
  progressed(): void
}

/**
 * Notices members of 0.3.0 and earlier that have this name open, and runs a {@link Mirror} while there are any. Such a member speaks on
 * the topic of the records and has no table. Without one, this class only listens.
 */
export class Bridge {
  readonly #deps: BridgeDeps
  readonly #topic: Topic
  /** The members and clients of earlier releases, and whether they have told their state. */
  readonly #old = new Map<MemberId, { readonly member: Member; hasDigest: boolean }>()
  /** Members without a table that have not said yet whether they have the records. */
  readonly #unknown = new Map<MemberId, Member>()
  /** What clients have sent before the mirror was open. Nobody pulls from a client, so it would be lost. */
  #early = { messages: [] as [Uint8Array, Member][], bytes: 0 }
  #open:
    | { mirror: Mirror; topic: MutedTopic; listener: TopicListener; served: { close(): void } | undefined }
    | undefined
  /** Since when the mirror has been waiting to open, or to close. */
  #sinceMs: number | undefined
  #probeAtMs = 0

  constructor(deps: BridgeDeps) {
    this.#deps = deps
    this.#topic = deps.openTopic({
      borrows: true,
      receive: (payload, from) => this.#receive(payload, from),
      memberAdded: member => this.#listener?.memberAdded?.(member),
      memberDisappeared: (member, reason) => this.#listener?.memberDisappeared?.(member, reason),
      advertise: () => this.#listener?.advertise?.(),
      advertised: (bytes, from) => {
        this.#heard(from)
        this.#listener?.advertised?.(bytes, from)
      },
      needsAll: () => this.#listener?.needsAll?.() === true,
      refill: (member, keys, lost) => this.#listener?.refill?.(member, keys, lost),
    })
  }

  /** Undefined unless members of earlier releases can hear it. */
  get mirror(): Mirror | undefined {
    return this.#listener && this.#open?.mirror
  }

  /** Whether writes should take their receipts from the records, because members depend on those. */
  get isMixed(): boolean {
    return this.mirror !== undefined && [...this.#old.values()].some(({ member }) => member.isClient !== true)
  }

  /** Whether the table has what the members of earlier releases had. */
  get isSettled(): boolean {
    const { peers } = this.#deps.shared()
    // A member that had no table when it was asked may have opened one since.
    const haveTables = (ids: Iterable<MemberId>): boolean => [...ids].every(id => peers.get(id) !== undefined)
    return (
      haveTables(this.#unknown.keys()) && (haveTables(this.#old.keys()) || this.mirror?.scope.replica.ready === true)
    )
  }

  /** Call it for a member that has no table, while this copy starts. It may have taken this member for one without the records. */
  probe(member: Member): void {
    if (!this.#old.has(member.id)) this.#unknown.set(member.id, member)
    this.#probe(member)
  }

  /** The same for the clients. They acknowledge nothing, so the start does not wait for them. */
  probeClients(): void {
    if (this.#topic.local.isClient !== true) for (const client of this.#topic.clients ?? []) this.#probe(client)
  }

  /** False while it only listens. */
  get isActive(): boolean {
    return this.#isWanted || this.#unknown.size > 0 || this.#open !== undefined
  }

  tick(): void {
    if (!this.isActive) return
    const { peers, readiness } = this.#deps.shared()
    const { members, clients = [] } = this.#topic
    const isOld = (id: MemberId): boolean => !peers.get(id) && [...members, ...clients].some(one => one.id === id)
    for (const known of [this.#old, this.#unknown]) for (const id of known.keys()) if (!isOld(id)) known.delete(id)
    const isSurveying = this.#open === undefined && this.#isWanted
    if (readiness.runningMs >= this.#probeAtMs) {
      this.#probeAtMs = readiness.runningMs + PROBE_EVERY_MS
      for (const member of isSurveying ? members : this.#unknown.values()) this.#probe(member)
    }
    // A member that is cut off returns with records that may have been deleted meanwhile.
    const isUnused = this.#open !== undefined && this.#old.size === 0 && !this.#open.mirror.scope.replica.missesMembers
    this.#sinceMs = isSurveying || isUnused ? (this.#sinceMs ?? readiness.runningMs) : undefined
    const waitedMs = readiness.runningMs - (this.#sinceMs ?? Infinity)
    if (isUnused && waitedMs >= KEEP_MS) this.#closeMirror()
    const haveAllTold = [...this.#old.values()].every(({ hasDigest }) => hasDigest)
    // The leader may not have heard a client that has left since.
    const mayOpen = this.#isLeader() || (this.#old.size === 0 && waitedMs >= SURVEY_MS)
    if (isSurveying && waitedMs > 0 && (haveAllTold || waitedMs >= SURVEY_MS) && mayOpen) this.#openMirror(true)
  }

  /** Whether this member's writes have reached the records of another. Call it until they have. */
  flush(): boolean {
    const { mirror } = this
    return this.#old.size === 0 || (mirror?.isFilled === true && mirror.scope.replica.handOver.flush())
  }

  /** Undefined if no member of an earlier release could take the records. */
  async handOver(timeoutMs: number, signal?: AbortSignal): Promise<HandOverReport | undefined> {
    if (this.#old.size === 0) return undefined
    const { clock } = this.#deps.env
    const limit = new TimeLimit(clock, timeoutMs)
    const { table } = this.#deps.shared()
    const waitFor = (isDone: (() => boolean) | undefined): Promise<void> =>
      pollUntil(clock, () => this.#old.size === 0 || signal?.aborted === true || isDone?.() !== false, limit.leftMs)
    await waitFor(() => this.mirror !== undefined && !table.isClearing)
    await waitFor(this.mirror?.whenExported())
    const report = this.isMixed ? await this.mirror?.scope.handOver(limit.leftMs, signal) : undefined
    limit.cancel()
    return report
  }

  /** What `serve` has opened stays, so that requests are passed on until the channel stops. */
  close(): void {
    this.#open?.mirror.close()
    this.#open = undefined
    this.#old.clear()
    this.#topic.close()
  }

  get #isWanted(): boolean {
    return this.#old.size > 0 || this.#early.bytes > 0
  }

  get #listener(): TopicListener | undefined {
    return this.#open?.topic.isMuted === false ? this.#open.listener : undefined
  }

  /** A member with the records responds with its digest, and any other one refuses. */
  #probe(member: Member): void {
    const request = encodeMessage({ kind: 'askDigest' })
    const options = { to: [member.id], ack: member.isClient === true ? 'none' : 'applied' } as const
    unlessStopped(() =>
      this.#topic.send(request, options, ({ applied, faulty }) => {
        const reason = faulty[0]?.reason
        if (applied > 0 || reason === 'deferred') this.#heard(member)
        if (reason === 'rejected') this.#unknown.delete(member.id)
        this.#deps.progressed()
      }),
    )
  }

  #heard(member: Member): void {
    this.#unknown.delete(member.id)
    if (this.#old.has(member.id) || this.#deps.shared().peers.get(member.id) !== undefined) return
    if (member.isClient === true && this.#topic.local.isClient === true) return
    this.#old.set(member.id, { member, hasDigest: false })
    this.#probeAtMs = 0
  }

  #receive(payload: Uint8Array, from: Member): DeliveryOutcome {
    const listener = this.#listener
    const message = listener === undefined ? messageIn(payload) : undefined
    // A request for a digest may be the probe of a member with a table.
    if (message?.kind !== 'askDigest') this.#heard(from)
    if (listener !== undefined) return listener.receive(payload, from)
    const old = this.#old.get(from.id)
    if (message?.kind === 'digest') {
      if (old !== undefined) old.hasDigest = true
      if (message.ready && from.isClient !== true && this.#isWanted && this.#open === undefined) {
        this.#openMirror(false)
        return this.#receive(payload, from)
      }
    } else if (old?.member.isClient === true && message?.kind === 'delta' && this.#early.bytes < EARLY_BYTES_MAX) {
      this.#early.messages.push([new Uint8Array(payload), from])
      this.#early.bytes += payload.length
    }
    // A starting member of an earlier release waits for members that neither refuse nor respond.
    return this.#deps.shared().peers.get(from.id) === undefined ? 'deferred' : 'rejected'
  }

  /** Among the members with a complete table, the oldest leads. A client leads only without any. */
  #isLeader(): boolean {
    const { peers, readiness } = this.#deps.shared()
    const { id, isClient } = this.#topic.local
    const precedes = (other: MemberId): boolean => isClient === true || other < id
    return readiness.isReady && ![...peers.hosts].some(([other, { state }]) => state.isReady && precedes(other))
  }

  /** `isFirst`: nobody has records. They are then made before anybody hears of them, so that nobody copies only a part. */
  #openMirror(isFirst: boolean): void {
    const { env, options, form, shared, serve, progressed } = this.#deps
    const topic = new MutedTopic(this.#topic, isFirst)
    let listener!: TopicListener
    const openTopic = (given: TopicListener): Topic => {
      listener = given
      return topic
    }
    const unmute = (): void => {
      topic.isMuted = false
      for (const member of topic.members) listener.memberAdded?.(member)
      this.probeClients()
      this.#replay(listener)
    }
    // Each opening numbers its writes from 1, so it needs another origin.
    const origin = memberId(topic.clusterTime(), env.random.bytes(MEMBER_ID_RANDOM_BYTES))
    const mirror: Mirror = new Mirror({
      env: { clock: env.clock, random: env.random, isLeaving: env.isLeaving, origin, openTopic },
      options,
      form,
      shared: shared(),
      isLeader: () => topic.isMuted || this.#isLeader(),
      progressed: () => {
        if (topic.isMuted && mirror.isFilled) unmute()
        progressed()
      },
    })
    this.#open = { mirror, topic, listener, served: serve?.() }
    this.#sinceMs = undefined
    if (!isFirst) return this.#replay(listener)
    mirror.scope.replica.startEmpty()
    mirror.work()
  }

  #replay(listener: TopicListener): void {
    const { messages } = this.#early
    this.#early = { messages: [], bytes: 0 }
    for (const [payload, from] of messages) listener.receive(payload, from)
  }

  #closeMirror(): void {
    this.#open?.mirror.close()
    this.#open?.served?.close()
    this.#open = undefined
  }
}

function messageIn(payload: Uint8Array): ReplicationMessage | undefined {
  try {
    return decodeMessage(payload, 'lent')
  } catch (error) {
    if (error instanceof ProtocolError) return undefined
    throw error
  }
}
