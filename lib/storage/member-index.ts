import { ProtocolError } from '../base/errors.js'
import type { Clock } from '../base/runtime/runtime.js'
import type { Channel } from '../channel/channel.js'
import type { MemberId } from '../channel/membership/member.js'
import { inOrder } from '../channel/rpc/responder.js'
import type { RpcChannel } from '../channel/rpc/rpc-channel.js'
import type { SendReceipt } from '../channel/topic.js'
import type { WriteOptions } from '../replication/model/record-store.js'
import {
  isSpared,
  type MissedLogins,
  NO_RESPONSE,
  PAGE_MAX,
  type Page,
  type PageQuery,
  type PrincipalCount,
  principalsPage,
  type ScanQuery,
  type SessionIndex,
  type SessionSummary,
  type SparedSession,
} from '../sessions/contract/session-index.js'
import { firstAfter } from '../sessions/users/local-index.js'
import { distinct, isSessionSummary } from '../sessions/users/session-summaries.js'
import { isOpeningOf } from './placement/opening-id.js'

const TOPIC = '~users'
/** A member that does not respond must not delay a login for longer. */
const TIMEOUT_MS = 1_000
const SCAN_TIMEOUT_MS = 3_000

interface MemberIndexDeps {
  readonly clock: Clock
  readonly channel: Pick<Channel, 'local' | 'hosts' | 'rpc' | 'group'>
  readonly local: SessionIndex
  /** Whether other members may own sessions that this one does not. */
  isPartitioned(): boolean
  /** Whether the present members together have all sessions. */
  isCovered(): boolean
  /** Whether a member that is unreachable may still show fully replicated sessions. */
  hasLostReplica(): boolean
  /** Changes when a partition gets other owners. A scan could miss such a partition. */
  layout(): number
}

/** How far a scan is: the layout at its start, the members that are left (null: this one), and the cursor of the first one. */
type ScanPosition = [layout: number, members: (MemberId | null)[], cursor: string | null]

/** Finds sessions by asking every member for those that it owns. */
export class MemberIndex implements SessionIndex {
  readonly #deps: MemberIndexDeps
  readonly #rpc: RpcChannel

  constructor(deps: MemberIndexDeps) {
    this.#deps = deps
    this.#rpc = deps.channel.rpc(
      TOPIC,
      inOrder(request => respond(deps.local, request)),
    )
  }

  async scan({ idPrefix, cursor, limit }: ScanQuery): Promise<Page<string>> {
    const { local, layout, isCovered } = this.#deps
    const [began, members, inner]: ScanPosition =
      cursor === undefined ? [layout(), [null, ...this.#others()], null] : JSON.parse(cursor)
    const [member = null] = members
    const query = { idPrefix, cursor: inner ?? undefined, limit }
    const [page = NO_RESPONSE] =
      member === null
        ? [await local.scan(query)]
        : await this.#request([member], { kind: 'scan', ...query }, isScanResponse, SCAN_TIMEOUT_MS)
    const left = page.cursor === undefined ? members.slice(1) : members
    return {
      items: page.items,
      cursor: left.length === 0 ? undefined : JSON.stringify([began, left, page.cursor ?? null] satisfies ScanPosition),
      isComplete: page.isComplete && isCovered() && layout() === began,
    }
  }

  atResponsive(names: readonly string[]): Promise<Page<SessionSummary[]>> {
    return this.byPrincipal(names, true)
  }

  async byPrincipal(names: readonly string[], skipsSilent = false): Promise<Page<SessionSummary[]>> {
    const own = await this.#deps.local.byPrincipal(names)
    const request = { kind: 'sessions', principals: names } as const
    const { items, isComplete } = await this.#requestAll(request, isSessionsResponse, skipsSilent)
    return {
      items: names.map((_, at) => distinct([own.items, ...items].flatMap(lists => lists[at] ?? []))),
      isComplete,
    }
  }

  async principals({ cursor = '', limit }: PageQuery): Promise<Page<PrincipalCount>> {
    const own = await this.#deps.local.principals({ cursor, limit })
    const { items, isComplete } = await this.#requestAll(
      { kind: 'principals', after: cursor, most: limit },
      isPrincipalsResponse,
    )
    const counts = new Map(own.items)
    for (const [name, sessions] of items.flat()) counts.set(name, (counts.get(name) ?? 0) + sessions)
    const first = firstAfter(counts.keys(), cursor, limit).map((name): PrincipalCount => [name, counts.get(name) ?? 0])
    return principalsPage(first, limit, isComplete)
  }

  revoke(principal: string, except: SparedSession | undefined, send: WriteOptions): Promise<MissedLogins> {
    const { local, isCovered, hasLostReplica } = this.#deps
    const settled = (receipt: SendReceipt): void => {
      // The receipt counts only present members. An owner that is cut off still shows its sessions.
      const mayMiss = receipt.outcome === 'met' && receipt.wanted > 0 && (!isCovered() || hasLostReplica())
      send.settled?.(mayMiss ? { ...receipt, outcome: 'unknown' } : receipt)
    }
    // The question goes first, so that the owners still have the sessions when they count them.
    const missed = this.#loginsElsewhere(principal, except)
    local.revoke(principal, except, { ...send, settled })
    return missed
  }

  /**
   * A revocation ends the logins with earlier stamps. But an earlier login has a later stamp if the clock of its member is ahead, and
   * it has not arrived here yet. The logins of this member are left out, because one clock has stamped them and the revocation.
   */
  async #loginsElsewhere(principal: string, except: SparedSession | undefined): Promise<MissedLogins> {
    const { channel, clock } = this.#deps
    const { local, hosts } = channel
    const to = hosts.map(({ id }) => id)
    const beganMs = clock.monotonic()
    const own = this.#deps.local.byPrincipal([principal])
    const lists = await this.#request(to, { kind: 'sessions', principals: [principal] }, isSessionsResponse, TIMEOUT_MS)
    const sessions = distinct(lists.flat(2)).filter(
      one => !isOpeningOf(local.id, one.stamp.origin) && !isSpared(one, except),
    )
    const found = distinct([(await own).items, ...lists].flat(2)).flatMap(one => (isSpared(one, except) ? [] : one.id))
    // A member without sessions refuses at once. Only one that hangs or is cut off lets the time run out.
    return {
      found,
      sessions,
      signOns: [],
      isComplete: lists.length === to.length || clock.monotonic() - beganMs < TIMEOUT_MS,
    }
  }

  close(): void {
    this.#rpc.close()
  }

  #others(): MemberId[] {
    return this.#deps.isPartitioned() ? this.#deps.channel.hosts.map(({ id }) => id) : []
  }

  async #requestAll<R>(
    request: IndexRequest,
    isResponse: (value: unknown) => value is R,
    skipsSilent = false,
  ): Promise<Page<R>> {
    const others = this.#others()
    const asked = others.filter(id => !skipsSilent || !this.#deps.channel.group.silent.has(id))
    const items = await this.#request(asked, request, isResponse, TIMEOUT_MS)
    return { items, isComplete: items.length === others.length && this.#deps.isCovered() }
  }

  async #request<R>(
    to: readonly MemberId[],
    request: IndexRequest,
    isResponse: (value: unknown) => value is R,
    timeoutMs: number,
  ): Promise<R[]> {
    // It rejects if this member has left the group.
    const result = await this.#rpc.request(request, { to, timeoutMs }).catch(() => undefined)
    return result?.replies.map(({ value }) => value).filter(isResponse) ?? []
  }
}

/** Requests between members about the sessions that they own. The names of the fields are part of the protocol. */
type IndexRequest =
  | { readonly kind: 'sessions'; readonly principals: readonly string[] }
  | { readonly kind: 'principals'; readonly after: string; readonly most: number }
  | ({ readonly kind: 'scan' } & ScanQuery)

/** Responds to a request from the network. Rejects with a ProtocolError if it is none. */
async function respond(index: SessionIndex, request: unknown): Promise<unknown> {
  const { kind, principals, after, most, idPrefix, cursor, limit } = (request ?? {}) as Record<string, unknown>
  if (kind === 'sessions' && areStrings(principals)) return (await index.byPrincipal(principals)).items
  if (kind === 'principals' && typeof after === 'string' && isLimit(most)) {
    return (await index.principals({ cursor: after, limit: most })).items
  }
  if (kind === 'scan' && typeof idPrefix === 'string' && isCursor(cursor) && isLimit(limit)) {
    return await index.scan({ idPrefix, cursor, limit })
  }
  throw new ProtocolError('An unknown request about sessions')
}

function isSessionsResponse(value: unknown): value is SessionSummary[][] {
  return Array.isArray(value) && value.every(all => Array.isArray(all) && all.every(isSessionSummary))
}

function isPrincipalsResponse(value: unknown): value is PrincipalCount[] {
  const isCount = (one: unknown): boolean =>
    Array.isArray(one) && typeof one[0] === 'string' && Number.isSafeInteger(one[1])
  return Array.isArray(value) && value.every(isCount)
}

function isScanResponse(value: unknown): value is Page<string> {
  const { items, cursor, isComplete } = (value ?? {}) as Record<string, unknown>
  return areStrings(items) && isCursor(cursor) && typeof isComplete === 'boolean'
}

function areStrings(value: unknown): value is string[] {
  return Array.isArray(value) && value.length <= PAGE_MAX && value.every(one => typeof one === 'string')
}

function isLimit(value: unknown): value is number {
  return Number.isInteger(value) && (value as number) >= 1 && (value as number) <= PAGE_MAX
}

function isCursor(value: unknown): value is string | undefined {
  return value === undefined || typeof value === 'string'
}
