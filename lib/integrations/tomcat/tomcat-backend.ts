import { LRUCache } from 'lru-cache'
import { upTo } from '../../base/collections/up-to.js'
import { pollUntil } from '../../base/runtime/time-limit.js'
import { NOTHING_WANTED } from '../../channel/receipt-rules.js'
import type { SendReceipt } from '../../channel/topic.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import type { RecordStore, WriteOptions } from '../../replication/model/record-store.js'
import type { SeenDot } from '../../replication/model/stamp.js'
import type { RecordMemory } from '../../replication/records/table-memory.js'
import type { HandOverReport } from '../../replication/repair/hand-over.js'
import type { Freshness } from '../../replication/repair/stall-fence.js'
import type { ReplicaScope, ScopeStats } from '../../replication/replica-scope.js'
import { untilFlushed } from '../../replication/until-flushed.js'
import type { CompositeStore } from '../../sessions/contract/composite-store.js'
import type { BackendContext, SessionBackend, SessionState } from '../../sessions/contract/session-backend.js'
import { isSpared, type SessionIndex, type SparedSession } from '../../sessions/contract/session-index.js'
import type { Topology } from '../../sessions/contract/topology.js'
import { PUBLIC_ID } from '../../sessions/session/session.js'
import { OWN_CODEC, type SessionCodec } from '../../sessions/session/session-codec.js'
import { invalidationWrites } from '../../sessions/session/session-invalidation.js'
import { JAVA_CODEC } from './sessions/java-codec.js'
import type { TomcatSettings } from './settings.js'
import { TomcatMember } from './tomcat-member.js'

const AWAITED_MAX = 10_000

/** Stores the sessions together with Tomcats. Records without a session id, such as sign-ons, stay among the Node members. */
export class TomcatBackend implements SessionBackend {
  readonly store: CompositeStore
  readonly index: SessionIndex
  readonly topology: Topology
  readonly freshness: Freshness
  /** A session that has just begun in a Tomcat may still be on its way. */
  readonly hasAllLocally = false
  readonly codec: SessionCodec
  readonly ready: Promise<void>
  readonly #context: BackendContext
  readonly #replicated: ReplicaScope
  readonly #member: TomcatMember
  readonly #catchUpMs: number
  /** Ids that did not arrive. Later requests with them do not wait. */
  readonly #awaited = new LRUCache<string, true>(upTo(AWAITED_MAX))

  constructor(context: BackendContext, settings: TomcatSettings) {
    const { channel, replicated, localIndex } = context
    this.codec = context.codec === OWN_CODEC ? JAVA_CODEC : context.codec
    const member = new TomcatMember({ ...context, codec: this.codec }, settings)
    this.#context = context
    this.#member = member
    this.#catchUpMs = settings.catchUpMs
    this.#replicated = replicated.scope
    this.freshness = replicated.scope
    this.store = replicated.store
    this.store.attach(member.store, writes => writes.has(PUBLIC_ID) && !settings.leaving)
    this.index = tomcatIndex(localIndex, this.store, member)
    this.topology = {
      kind: 'replicated',
      copiesMax: undefined,
      owners(id) {
        const key = context.keyOf(id)
        const isShared = key === undefined ? !settings.leaving : member.store.has(key)
        return [channel.local, ...(isShared ? member.broadcast.receivers : channel.hosts)].map(({ name }) => name)
      },
      ownership: key => (this.store.has(key) ? { isPrimary: true, isInSync: true } : undefined),
      routeOf: () => undefined,
      serve: () => {},
      setWeight: () => {},
      placement: () => undefined,
      foreign: {
        status: () => member.status(),
        check: () => member.checkTomcats(),
        has: key => member.store.has(key),
        cookie: { ...settings.cookie, fullId: id => member.table.find(id)?.session.fullId },
      },
    }
    this.ready = Promise.all([replicated.scope.ready, member.ready]).then()
  }

  /** Waits for an unknown id, because a new cookie would replace the one of the Tomcat. */
  load(id: string, seen: readonly SeenDot[]): Promise<SessionState> | undefined {
    const member = this.#member
    const isMissing = (): boolean =>
      this.stateOf(id) === 'absent' && !member.table.hasEnded(id) && !this.#awaited.has(id)
    const isBehind = (): boolean => seen.some(dot => member.lacks(dot))
    const isHere = (): boolean => !isMissing() && !isBehind()
    if (isHere()) return undefined
    return pollUntil(this.#context.clock, isHere, this.#catchUpMs).then(() => {
      if (isMissing()) this.#awaited.set(id, true)
      const state = this.stateOf(id)
      if (seen.some(dot => dot.isDecisive === true && member.lacks(dot))) return 'unavailable'
      return state === 'current' && isBehind() ? 'stale' : state
    })
  }

  peek(): undefined {}

  stateOf(id: string): SessionState {
    const key = this.#context.keyOf(id)
    if (key === undefined) return this.#member.otherVersions.has(id) ? 'unavailable' : 'absent'
    return this.#member.table.byKey.get(key)?.isUnreadable === true ? 'unavailable' : 'current'
  }

  hasExpired(key: RecordKey): boolean | undefined {
    const { table } = this.#member
    const held = table.byKey.get(key)
    return held && table.hasExpired(held)
  }

  async mayBeSplit(): Promise<boolean> {
    return !this.#member.hearsAll
  }

  placedId(id: string): string {
    return id
  }

  watch(): void {}

  stats(): ScopeStats {
    return this.#replicated.stats()
  }

  memory(): RecordMemory {
    const { bytes, objectBytes } = this.#replicated.replica.memory
    const { table } = this.#member
    return { bytes: bytes + table.bytes, objectBytes: objectBytes + table.bytes }
  }

  beginHandOver(): void {}

  async handOver(timeoutMs: number, signal?: AbortSignal): Promise<HandOverReport> {
    const { broadcast, table } = this.#member
    const [report] = await Promise.all([
      this.#replicated.handOver(timeoutMs, signal),
      pollUntil(this.#context.clock, () => broadcast.pending === 0 || signal?.aborted === true, timeoutMs),
      this.#member.checkTomcats(timeoutMs),
    ])
    const { owners } = this.#member
    const behind = owners.filter(peer => peer.queuedBytes > 0)
    const undelivered = owners.length === 0 ? table.byKey.size : behind.length === owners.length ? broadcast.pending : 0
    return {
      undelivered: report.undelivered + undelivered,
      behind: [...new Set([...report.behind, ...behind.map(({ name }) => name)])],
    }
  }

  async close(): Promise<void> {
    await untilFlushed(
      this.#context.clock,
      () => this.#replicated.replica.handOver.flush() && this.#member.broadcast.pending === 0,
    )
    await this.#member.close()
    this.#replicated.close()
  }
}

/** Every member has all sessions. Tomcat knows no revocation, so the sessions of a principal are ended one by one. */
function tomcatIndex(local: SessionIndex, store: RecordStore, member: TomcatMember): SessionIndex {
  async function endAll(
    principal: string,
    except: SparedSession | undefined,
    send: WriteOptions,
  ): Promise<SendReceipt> {
    // The search below misses the logins of a member that is silent now. One that falls silent later shows in the receipts.
    const silent = member.hearsAll ? [] : await member.stillSilent()
    const receipts: Promise<SendReceipt>[] = []
    for (let before = -1; receipts.length > before;) {
      before = receipts.length
      const [sessions = []] = (await local.byPrincipal([principal])).items
      for (const { key } of sessions.filter(one => !isSpared(one, except))) {
        if (!store.has(key)) continue
        receipts.push(new Promise(settled => store.invalidate(key, { ...send, settled }, invalidationWrites('forced'))))
      }
    }
    const all = await Promise.all(receipts)
    const receipt = all.find(({ outcome }) => outcome !== 'met') ?? all[0] ?? NOTHING_WANTED
    if (silent.length === 0 || receipt.outcome === 'unknown') return receipt
    return { ...receipt, outcome: 'unknown', faulty: [...receipt.faulty, ...silent.map(peer => peer.fault('timeout'))] }
  }

  return {
    scan: query => local.scan(query),
    byPrincipal: names => local.byPrincipal(names),
    principals: query => local.principals(query),
    revoke(principal, except, send) {
      endAll(principal, except, send).then(send.settled, () =>
        send.settled?.({ ...NOTHING_WANTED, outcome: 'short' }, true),
      )
    },
  }
}
