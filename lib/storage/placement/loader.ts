import { ProtocolError } from '../../base/errors.js'
import type { Clock } from '../../base/runtime/runtime.js'
import { TimeLimit } from '../../base/runtime/time-limit.js'
import type { MemberId } from '../../channel/membership/member.js'
import type { RpcChannel } from '../../channel/rpc/rpc-channel.js'
import { decodeMessage, encodeMessage } from '../../replication/messages/message-codec.js'
import type { RecordSnapshot } from '../../replication/model/delta.js'
import { creationDot, type RecordKey } from '../../replication/model/record-key.js'
import { type Dot, dotText } from '../../replication/model/stamp.js'
import { hasTimedOut } from '../../sessions/session/session-numbers.js'
import { LargeRecords, type Offer } from './large-records.js'
import { isOpeningOf } from './opening-id.js'
import type { Partitions } from './partitions.js'

/** After this, the next owner is asked as well. */
const HEDGE_MS = 300
/** If no owner could respond, all owners are asked again after this time. */
const AGAIN_MS = 100
const WITHIN_MS = 2_500
/** The least time for a cross-check. */
const CROSS_CHECK_MS = 1_000
/** How long an owner waits for a write that the client has seen. */
const CATCH_UP_MS = 250

/** A request for a record. `seen`: the writes that the client knows of. `atMs`: when it was sent, in the group's time. */
interface LoadRequest {
  readonly kind: 'load'
  readonly partition: number
  readonly id: string
  /** Asks for this record, whatever id it has. */
  readonly key?: RecordKey
  readonly seen: readonly Dot[]
  readonly atMs: number
  /** The request is no access, so the record does not live longer. */
  readonly isPeek?: boolean
}

/** Whether a value that came from the network is such a request. */
export function isLoadRequest(value: unknown): value is LoadRequest {
  const { kind, partition, id, key = '', seen, atMs } = (value ?? {}) as Partial<LoadRequest>
  const isAbout = typeof partition === 'number' && typeof id === 'string' && typeof atMs === 'number'
  return kind === 'load' && isAbout && typeof key === 'string' && areDots(seen)
}

function areDots(value: unknown): value is Dot[] {
  return Array.isArray(value) && value.every(dot => typeof dot?.origin === 'string' && typeof dot.seq === 'number')
}

/**
 * An owner's response. `gone`: the record has ended. `none`: it is not here, and this copy is complete. `later`: the owner
 * does not know yet. `lacks`: the same, because this copy is in sync but lacks some of the writes that the client has seen.
 * `elsewhere`: it does not own the partition, or not all of it.
 */
type LoadResponse =
  | { readonly kind: 'record'; readonly bytes: Uint8Array }
  | Offer
  | { readonly kind: 'lacks'; readonly missing: readonly Dot[] }
  | { readonly kind: 'gone' | 'none' | 'later' | 'elsewhere' }

/** The response of an owner that does not know yet. */
export const LATER: LoadResponse = { kind: 'later' }

/**
 * The result of a load. `lost`: no owner has these writes, and no member that may have them is unreachable. So too few
 * members had them when they died. `busy`: no member that can know has responded in time.
 */
type Loaded =
  | { readonly kind: 'record'; readonly record: RecordSnapshot; readonly from: MemberId }
  | { readonly kind: 'lost'; readonly writes: readonly Dot[] }
  | { readonly kind: 'gone' | 'none' | 'busy' }

/** Gets a record from the owners of its partition, and responds to such requests of others. */
export class Loader {
  readonly large: LargeRecords
  readonly #clock: Clock
  readonly #partitions: Partitions
  readonly #rpc: Pick<RpcChannel, 'request'>
  readonly #keyOf: (id: string) => RecordKey | undefined
  readonly #hasExpired: (id: string) => boolean

  constructor(
    clock: Clock,
    partitions: Partitions,
    rpc: Pick<RpcChannel, 'request'>,
    keyOf: (id: string) => RecordKey | undefined,
    hasExpired: (id: string) => boolean,
  ) {
    this.#hasExpired = hasExpired
    this.large = new LargeRecords(rpc, partitions.topic.payloadBytesMax)
    this.#clock = clock
    this.#partitions = partitions
    this.#rpc = rpc
    this.#keyOf = keyOf
  }

  /** Asks the owners, the primary first and silent ones last, until one knows. */
  load(partition: number, id: string, seen: readonly Dot[], isPeek: boolean): Promise<Loaded> {
    const atMs = this.#partitions.topic.clusterTime()
    const request: LoadRequest = { kind: 'load', partition, id, seen, atMs, ...(isPeek && { isPeek }) }
    return new Promise(done => {
      const own = (asked: LoadRequest): LoadResponse => this.respond(asked)
      new Load({
        clock: this.#clock,
        partitions: this.#partitions,
        rpc: this.#rpc,
        large: this.large,
        request,
        own,
        done,
      }).begin()
    })
  }

  /** The response for another member. It first waits for a write that the client has seen and that is on its way. */
  respondSoon(request: LoadRequest): LoadResponse | Promise<LoadResponse> {
    const response = this.respond(request)
    const copy = this.#partitions.copies.get(request.partition)
    const missing = copy === undefined || copy.topic.isSilent ? [] : request.seen.filter(dot => !copy.covers([dot]))
    const isWaiting = response.kind === 'later' || response.kind === 'lacks'
    if (copy === undefined || !isWaiting || missing.length === 0) return this.#fitted(response)
    const waits = missing.map(dot => new Promise(done => copy.replica.catchUp(dot, CATCH_UP_MS, done)))
    return Promise.all(waits).then(() => this.#fitted(this.respond(request)))
  }

  #fitted(response: LoadResponse): LoadResponse {
    return response.kind === 'record' ? (this.large.offer(response.bytes) ?? response) : response
  }

  respond({ partition, id, key = this.#keyOf(id), seen, atMs, isPeek }: LoadRequest): LoadResponse {
    const copy = this.#partitions.copies.get(partition)
    if (copy === undefined) return { kind: 'elsewhere' }
    const { rules } = this.#partitions
    if (copy.topic.isSilent || copy.isRestoring) return { kind: 'later' }
    // An incomplete copy may lack the end of a record, so it never sends one. Nor does one that is catching up.
    if (!copy.isComplete) return { kind: key !== undefined && copy.replica.has(key) ? 'later' : 'elsewhere' }
    if (!copy.freshness.fresh || copy.isBehind || copy.lags(key)) return { kind: 'later' }
    const isInDoubt = (): boolean => this.#partitions.isInDoubt(partition, seen)
    const missing = rules.seen ? seen.filter(dot => !copy.covers([dot])) : []
    if (missing.length > 0) return isInDoubt() ? { kind: 'later' } : { kind: 'lacks', missing }
    const record = key === undefined ? undefined : copy.replica.snapshot(key)
    if (record !== undefined) {
      const { replica } = copy
      // The client is shown no session then, so it must not come back.
      if (isPeek !== true && !hasTimedOut(replica, record.key)) replica.touch(record.key, this.#partitions.ageMs(atMs))
      return { kind: 'record', bytes: encodeMessage({ kind: 'record', record }) }
    }
    // All owners must agree on an expiry, because one that was cut off does not know of the last access.
    if (rules.seen && seen.length > 0 && !this.#hasExpired(id)) return { kind: 'gone' }
    return { kind: isInDoubt() ? 'later' : 'none' }
  }
}

/** The record in a response. Undefined if its bytes do not follow the protocol. */
function readRecord(bytes: unknown): RecordSnapshot | undefined {
  if (!(bytes instanceof Uint8Array)) return undefined
  try {
    const message = decodeMessage(bytes)
    return message.kind === 'record' ? message.record : undefined
  } catch (error) {
    if (error instanceof ProtocolError) return undefined
    throw error
  }
}

interface LoadDeps {
  readonly clock: Clock
  readonly partitions: Partitions
  readonly rpc: Pick<RpcChannel, 'request'>
  readonly large: LargeRecords
  readonly request: LoadRequest
  /** This member's own response, if it owns the partition. */
  own(request: LoadRequest): LoadResponse
  done(loaded: Loaded): void
}

class Load {
  readonly #deps: LoadDeps
  readonly #limit: TimeLimit
  /** Writes that no owner has, when all were last asked. */
  #lost: readonly Dot[] = []
  #isOver = false

  constructor(deps: LoadDeps, limit = new TimeLimit(deps.clock, WITHIN_MS)) {
    this.#deps = deps
    this.#limit = limit
  }

  begin(): void {
    if (this.#isOver) return
    const { clock, partitions, request, own } = this.#deps
    if (!partitions.hasOwners) return this.#finish({ kind: 'busy' })
    if (this.#limit.leftMs === 0) return this.#giveUp()
    const { partition } = request
    const owners = partitions.owners(partition).sort((a, b) => partitions.silentMs(a.id) - partitions.silentMs(b.id))
    // Owners that do not have the record.
    const without = new Set<MemberId>()
    // Those of them whose copies of the partition are complete.
    const sure = new Set<MemberId>()
    /** For each copy in sync, the writes that it lacks. */
    const missing = new Map<MemberId, readonly Dot[]>()
    const isOwner = partitions.copies.has(partition)
    const heard = (id: MemberId, response: LoadResponse | undefined): void => {
      this.#heard(response, id, without, sure)
      if (response?.kind === 'lacks' && areDots(response.missing)) missing.set(id, response.missing)
      // A member that is still copying the partition does not have the record either.
      const haveAllResponded = missing.size + without.size === owners.length + (isOwner ? 1 : 0)
      if (haveAllResponded && missing.size >= partitions.copiesMax) {
        this.#lost = inAll([...missing.values()])
        if (this.#areWritesLost() && !this.#lost.some(dot => this.#mayBeSent(dot))) this.#giveUp()
      }
      const isKnown = without.size === owners.length + (isOwner ? 1 : 0) && sure.size >= partitions.copiesMax
      if (isKnown && !partitions.isInDoubt(partition)) this.#finish({ kind: 'none' })
    }
    if (isOwner) heard(partitions.local.id, own(request))
    let next = 0
    const ask = (): void => {
      const owner = owners[next++]
      if (this.#isOver) return
      if (owner === undefined) {
        if (next === owners.length + 1) clock.setTimer(AGAIN_MS, () => this.begin())
        return
      }
      const place = next
      this.#ask(owner.id).then(
        response => {
          heard(owner.id, response)
          if (next === place) ask()
        },
        // This member has left the group.
        () => this.#finish({ kind: 'busy' }),
      )
      clock.setTimer(HEDGE_MS, () => {
        if (next === place) ask()
      })
    }
    ask()
  }

  async #ask(owner: MemberId): Promise<LoadResponse | undefined> {
    const { rpc, large, request } = this.#deps
    const leftMs = (): number => this.#limit.leftMs
    const { replies } = await rpc.request(request, { to: [owner], timeoutMs: Math.max(1, leftMs()) })
    const response = replies[0]?.value as LoadResponse | undefined
    if (response?.kind !== 'large' || this.#isOver) return response
    const bytes = await large.fetch(response, owner, leftMs)
    return bytes === undefined ? undefined : { kind: 'record', bytes }
  }

  #heard(response: LoadResponse | undefined, id: MemberId, without: Set<MemberId>, sure: Set<MemberId>): void {
    if (response?.kind === 'record') {
      const record = readRecord(response.bytes)
      if (record === undefined || this.#isOver) return
      if (this.#deps.partitions.hasReturned(id)) void this.#crossCheck(record, id)
      else this.#finish({ kind: 'record', record, from: id })
    } else if (response?.kind === 'gone') this.#finish({ kind: 'gone' })
    else if (response?.kind === 'none' || response?.kind === 'elsewhere') {
      without.add(id)
      if (response.kind === 'none') sure.add(id)
      if (response.kind === 'none' && !this.#deps.partitions.rules.all) this.#finish({ kind: 'none' })
    }
  }

  /** Asks the other owners whether a record has ended: then they have seen its creation, and do not have it. */
  async #crossCheck(record: RecordSnapshot, from: MemberId): Promise<void> {
    const { clock, partitions, rpc, own, done } = this.#deps
    this.#isOver = true
    const request = { ...this.#deps.request, key: record.key, seen: [creationDot(record.key)] }
    const to = partitions.owners(request.partition).flatMap(({ id }) => (id === from ? [] : [id]))
    const timeoutMs = Math.max(CROSS_CHECK_MS, this.#limit.leftMs)
    // It rejects if this member has left the group.
    const result = await rpc.request(request, { to, timeoutMs }).catch(() => undefined)
    const responses = [own(request), ...(result?.replies ?? []).map(({ value }) => value as LoadResponse | undefined)]
    const hasEnded = responses.some(response => response?.kind === 'gone')
    const reasons = result?.missing.map(({ reason }) => reason) ?? []
    // An owner has just left, as in each rolling restart. The next attempt asks those that remain.
    if (!hasEnded && reasons.length > 0 && !reasons.includes('timeout'))
      return void clock.setTimer(AGAIN_MS, () => new Load(this.#deps, this.#limit).begin())
    this.#limit.cancel()
    if (hasEnded) done({ kind: 'gone' })
    else done(responses.length > to.length ? { kind: 'record', record, from } : { kind: 'busy' })
  }

  #giveUp(): void {
    this.#finish(this.#areWritesLost() ? { kind: 'lost', writes: this.#lost } : { kind: 'busy' })
  }

  #areWritesLost(): boolean {
    const { partitions, request } = this.#deps
    return this.#lost.length > 0 && !partitions.isInDoubt(request.partition, request.seen)
  }

  /** Whether the process that made a write is still there, so that the write is worth waiting for. */
  #mayBeSent({ origin }: Dot): boolean {
    const { local, members } = this.#deps.partitions.topic
    return [local, ...members].some(({ id }) => isOpeningOf(id, origin))
  }

  #finish(loaded: Loaded): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#limit.cancel()
    this.#deps.done(loaded)
  }
}

function inAll([first = [], ...others]: readonly (readonly Dot[])[]): Dot[] {
  return first.filter(dot => others.every(other => other.some(one => dotText(one) === dotText(dot))))
}
