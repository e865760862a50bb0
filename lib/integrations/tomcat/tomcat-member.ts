import type { Buffer } from 'node:buffer'
import { InvalidOptionError, TribelineError } from '../../base/errors.js'
import { brand } from '../../base/library-copies.js'
import type { Clock, Timer } from '../../base/runtime/runtime.js'
import { pollUntil } from '../../base/runtime/time-limit.js'
import { addressText, isLoopback } from '../../channel/membership/address-text.js'
import type { RecordStore } from '../../replication/model/record-store.js'
import type { Dot } from '../../replication/model/stamp.js'
import type { BackendContext } from '../../sessions/contract/session-backend.js'
import type { ForeignStatus } from '../../sessions/contract/topology.js'
import { invalidationWrites } from '../../sessions/session/session-invalidation.js'
import { printable, UnreadableError } from './bytes.js'
import { Problems } from './problems.js'
import { Attributes } from './sessions/attributes.js'
import { BacklogOrder } from './sessions/backlog-order.js'
import { Broadcast } from './sessions/broadcast.js'
import { ContextWatch } from './sessions/context-watch.js'
import { CONTEXT_MISSING } from './sessions/label.js'
import { LastWrites } from './sessions/last-writes.js'
import { isChange, readMessage, type SessionMessage } from './sessions/messages.js'
import { OtherVersions } from './sessions/other-versions.js'
import { RemoteChanges } from './sessions/remote-changes.js'
import { SessionTable } from './sessions/session-table.js'
import { StateDonor } from './sessions/state-donor.js'
import { StateFetch } from './sessions/state-fetch.js'
import { TomcatStore } from './sessions/tomcat-store.js'
import type { TomcatSettings } from './settings.js'
import type { Peer } from './tribes/peer.js'
import { TribesChannel } from './tribes/tribes-channel.js'

const TICK_MS = 500
const CHECKS_PER_TICK = 5_000

/** Members are running, but none has given its sessions. To start without them would log their users out. */
export class TomcatJoinError extends TribelineError {
  /** @internal */
  constructor(why: string) {
    super('TOMCAT_JOIN_FAILED', `The sessions of the Tomcat cluster cannot be fetched. ${why}`, { retriable: true })
  }
}

brand({ TomcatJoinError })

/** Joins the parts that make this process a DeltaManager for one context, and passes each message to its part. */
export class TomcatMember {
  readonly table: SessionTable
  readonly store: TomcatStore
  readonly broadcast: Broadcast
  readonly otherVersions: OtherVersions
  /** Resolves when this member has the sessions. */
  readonly ready: Promise<void>
  readonly #clock: Clock
  readonly #settings: TomcatSettings
  readonly #channel: TribesChannel
  readonly #problems: Problems
  readonly #changes: RemoteChanges
  readonly #donor: StateDonor
  readonly #expiry: Timer
  readonly #lastWrites: LastWrites
  readonly #contexts: ContextWatch
  /** Undefined after the start. */
  #fetch: StateFetch | undefined
  #isContextKnown = false
  #otherContext: string | undefined
  #mayHaveMissed = false

  constructor({ runtime, channel, replicated, codec, sessions }: BackendContext, settings: TomcatSettings) {
    const { clock, memoryLimits } = runtime
    const { context } = settings
    const { name, id, host, port } = channel.local
    if (
      settings.listed?.kind === 'dns' &&
      port === settings.receiver.port &&
      (settings.receiver.address ?? host) === host
    )
      throw new InvalidOptionError(
        'receiver.port',
        'another port, because Tomcats that use DNS expect their protocol on this one',
        port,
      )
    // The last digits tell `CompositeStore` that a record is not in the replica.
    const origin = `${id.slice(0, -4)}ffff`
    const maxBytes = Math.min(memoryLimits?.heapBytes ?? Infinity, memoryLimits?.processBytes ?? Infinity) / 2
    const problems = new Problems(clock)
    const attributes = new Attributes({
      ...settings,
      codec,
      failed: error =>
        problems.report('TRIBELINE_TOMCAT_PRINCIPAL', `principalOf has thrown: ${printable(String(error))}`),
    })
    const table = new SessionTable({ clock, origin, attributes, maxBytes, changed: replicated.emit })
    this.#channel = new TribesChannel(
      runtime,
      settings,
      { name, context },
      {
        message: (object, from, body) => this.#receive(readMessage(object), from, body),
        refused: (service, from) => this.#refused(service, from),
        dropped: (sentence, from) => this.#dropped(sentence, from),
        heard: peer => this.#greet(peer),
        returned: peer => this.#returned(peer),
        ticked: () => this.#fetch ?? this.#contexts.tick(this.#tomcats, table.bytes),
      },
    )
    const { peers } = this.#channel
    // From 1 on, because a label cannot name the write 0.
    let seq = 1
    this.#lastWrites = new LastWrites(clock, context, () => ({ origin, seq }))
    const broadcast = new Broadcast(
      clock,
      peers,
      context,
      peer => peer.node === undefined && this.#contexts.stateOf(peer) === 'lacks',
    )
    const order = new BacklogOrder(clock, peers.pauses)
    peers.pauses.on(settings.membership.dropTime, pauseMs => this.#resumed(pauseMs))
    const maxIdleSeconds = Math.min(sessions.maxInactiveInterval, 2 ** 31 - 1)
    const deps = { clock, peers, table, attributes, broadcast, context, maxBytes, maxIdleSeconds, order }
    this.#clock = clock
    this.#settings = settings
    this.#problems = problems
    this.table = table
    this.broadcast = broadcast
    this.otherVersions = new OtherVersions(clock, context, maxIdleSeconds)
    this.#contexts = new ContextWatch(clock, context)
    this.store = new TomcatStore({
      ...deps,
      route: name,
      isReady: () => this.#fetch === undefined,
      nextStamp: () => replicated.hybridClock.stamp(channel.clusterTime(), origin, ++seq),
    })
    this.#changes = new RemoteChanges({
      ...deps,
      signedOff: key => replicated.store.invalidate(key, undefined, invalidationWrites('logout')),
      failed: why => this.#missed(`A change of a session cannot be applied, so that session gets status 503: ${why}`),
    })
    this.#donor = new StateDonor({
      ...deps,
      channel: this.#channel,
      state: () => (this.#fetch !== undefined ? 'joining' : this.#mayHaveMissed ? 'doubtful' : 'complete'),
      isContextMissing: () => this.#tomcats.length > 0 && !this.#isContextKnown,
      holds: peer => this.#contexts.stateOf(peer) === 'holds',
    })
    this.#expiry = startExpiry(clock, table, this.store, () => this.hearsAll)
    this.#fetch = new StateFetch({ ...deps, timeoutMs: settings.stateTransferTimeoutMs })
    this.ready = this.#join(host, this.#fetch, async () => {
      await replicated.scope.ready
      const areHeard = (): boolean =>
        !replicated.scope.replica.missesMembers &&
        channel.hosts.every(one => peers.all.some(({ node }) => node?.name === one.name))
      await pollUntil(clock, areHeard, settings.membership.dropTime)
    })
  }

  /** Whether no member is silent. */
  get hearsAll(): boolean {
    return this.#silent.length === 0
  }

  /** The silent members, after a wait for those that may only seem so because of a pause of this process. */
  async stillSilent(): Promise<Peer[]> {
    const isCertain = (): boolean => !this.#silent.some(peer => this.#channel.peers.isAwaited(peer))
    await pollUntil(this.#clock, isCertain, this.#settings.membership.dropTime)
    return this.#silent
  }

  /** Asks the Tomcats whether they still have the context, unless a Node member has the sessions too. */
  async checkTomcats(timeoutMs?: number): Promise<void> {
    const { peers } = this.#channel
    const isKept = this.broadcast.receivers.some(peer => peer.node?.isReady === true && !peers.isSilent(peer))
    if (this.#fetch === undefined && !isKept && this.table.byKey.size > 0)
      await this.#contexts.check(this.#tomcats, timeoutMs)
  }

  /** The members that have the sessions, or may have them. */
  get owners(): Peer[] {
    return this.broadcast.receivers.filter(peer =>
      peer.node === undefined ? this.#contexts.stateOf(peer) !== 'lacks' : peer.node.isReady,
    )
  }

  /** Whether a write of another Node member is still on its way. */
  lacks(dot: Dot): boolean {
    return this.#channel.peers.all.some(peer => this.#lastWrites.isBehind(peer, dot))
  }

  status(): ForeignStatus {
    const { peers, local } = this.#channel
    const members = this.#tomcats.map(peer => ({
      address: peer.address,
      isSilent: peers.isSilent(peer),
      hasSessions: this.#contexts.isRunBy(peer),
    }))
    const [silent] = this.#silent
    const problems = [
      silent && `${silent.address} does not respond`,
      this.#whyAlone() ?? this.#channel.problem,
      ...this.#problems.recent,
    ]
    return {
      product: 'Tomcat',
      address: addressText(local),
      members,
      sessions: this.table.byKey.size,
      isLeaving: this.#settings.leaving,
      dropped: this.#problems.dropped,
      problem: problems.flatMap(text => text?.replace(/\.$/, '') ?? []).join('. ') || undefined,
    }
  }

  async close(): Promise<void> {
    this.#expiry.cancel()
    await this.#channel.close()
  }

  get #silent(): Peer[] {
    return this.broadcast.receivers.filter(peer => this.#channel.peers.isSilent(peer))
  }

  get #tomcats(): Peer[] {
    return this.#channel.peers.oldestFirst.filter(({ node }) => node === undefined)
  }

  /** `awaitGroup` waits for the members of our own group. Tribes alone overlooks those that are too busy for a heartbeat. */
  async #join(host: string, fetch: StateFetch, awaitGroup: () => Promise<void>): Promise<void> {
    try {
      await this.#channel.start(host)
      await awaitGroup()
      await this.#channel.peers.pingAll()
      await fetch.run()
    } catch (error) {
      if (!(error instanceof UnreadableError)) throw error
      throw new TomcatJoinError([error.message, this.#problems.hint ?? []].flat().join('. '))
    }
    this.#fetch = undefined
    for (const change of fetch.changes) this.#changes.receive(change)
    this.#channel.joined()
    for (const peer of this.#channel.peers.all) this.#greet(peer)
    const { local } = this.#channel
    if (!isLoopback(local.host) && this.#settings.chain.every(link => typeof link === 'string')) {
      this.#problems.warn(
        'TRIBELINE_TOMCAT_CLEAR_TEXT',
        `Whoever reaches ${addressText(local)} can read and change all sessions. ` +
          "The secret does not protect this port: add Tomcat's EncryptInterceptor",
      )
    }
    if (fetch.fault !== undefined) this.#missed(`Some sessions cannot be read, so they get status 503: ${fetch.fault}`)
    const why = this.#whyAlone() ?? this.#channel.problem
    if (why !== undefined) this.#problems.warn('TRIBELINE_TOMCAT_ALONE', why)
  }

  /**
   * Not during the start. A greeting would make one member send us its changes before the others know us. Such a change is applied
   * after the state transfer, and could replace a newer value.
   */
  #greet(peer: Peer): void {
    if (this.#fetch === undefined) this.#lastWrites.greet(peer)
  }

  #whyAlone(): string | undefined {
    const { leaving, context } = this.#settings
    if (this.#fetch !== undefined) return undefined
    if (leaving) {
      const running = this.#tomcats.find(peer => this.#contexts.isRunBy(peer))
      return (
        running && `The Tomcat at ${running.address} still runs, but gets no new sessions because of the option leaving`
      )
    }
    if (this.#tomcats.length === 0)
      return [`No Tomcat is found ${this.#channel.where}`, this.#problems.hint ?? []].flat().join('. ')
    if (this.#isContextKnown) return this.#whyStopped()
    const other = this.#otherContext === undefined ? '' : `, but one has "${this.#otherContext}"`
    return `No Tomcat has the context "${context}"${other}. Check the option contextName, and that web.xml has <distributable/>`
  }

  #whyStopped(): string | undefined {
    if (this.#tomcats.some(peer => this.#contexts.stateOf(peer) !== 'lacks')) return undefined
    return `No Tomcat runs the application "${this.#settings.context}" any more, so only Node has its sessions`
  }

  #otherContextIs(message: SessionMessage, from: Peer): void {
    this.#otherContext = printable(message.context)
    if (!this.otherVersions.note(message) || from.node !== undefined) return
    this.#problems.report(
      'TRIBELINE_TOMCAT_VERSION',
      `A Tomcat runs "${this.#otherContext}", but this process has the sessions of "${this.#settings.context}". ` +
        'Visitors of that version get status 503 here. Start Node processes with that version in the option context',
    )
  }

  #receive(message: SessionMessage | undefined, from: Peer, body: Buffer): void {
    if (message === undefined) return
    const { kind, context } = message
    if (kind === 'getAll') void this.#donor.respond(context, from, body)
    if (context !== this.#settings.context) return this.#otherContextIs(message, from)
    if (!this.#lastWrites.note(message, from)) return
    if (kind !== 'noContext' && from.node === undefined) this.#isContextKnown = true
    // A Node member that gives its sessions has checked the name of the context.
    if (kind === 'complete' && message.label !== CONTEXT_MISSING) this.#isContextKnown = true
    this.#contexts.note(message, from)
    if (this.#fetch !== undefined) this.#fetch.receive(message, from)
    else if (isChange(message)) this.#changes.receive(message)
  }

  #refused(service: string, from: Peer): void {
    if (service !== `${this.#settings.context}-map`) return
    this.#dropped(
      `The Tomcat at ${from.address} uses BackupManager for this context. Only DeltaManager can be joined`,
      from,
    )
  }

  #dropped(sentence: string, from: Peer | undefined): void {
    if (from !== undefined) {
      this.#fetch?.fail(from, sentence)
      return this.#missed(sentence)
    }
    this.#problems.dropped++
    this.#problems.hint = sentence
  }

  #missed(sentence: string): void {
    this.#mayHaveMissed = true
    this.#problems.dropped++
    this.#problems.report('TRIBELINE_TOMCAT_UNREADABLE', sentence)
  }

  /** Node members keep their messages for a silent member, but a Tomcat does not. */
  #resumed(pauseMs: number): void {
    if (this.#fetch !== undefined || this.#tomcats.length === 0) return
    this.#problems.report(
      'TRIBELINE_TOMCAT_PAUSED',
      `This process did not run for ${Math.round(pauseMs / 1_000)} s, so it may lack changes and logouts of the Tomcats. Restart it`,
    )
  }

  #returned({ address }: Peer): void {
    this.#mayHaveMissed = true
    // It may have served the sessions that this member would end as idle.
    for (const held of this.table.byKey.values()) held.ownedAtMs = undefined
    this.#problems.report(
      'TRIBELINE_TOMCAT_RETURNED',
      `${address} was running while it could not be reached. ` +
        'Tribes repairs nothing, so sessions and logouts can differ. Restart the member that was cut off',
    )
  }
}

/** Ends idle sessions. Only the owner notifies the others: for them, an end by mistake would be final. */
function startExpiry(clock: Clock, table: SessionTable, store: RecordStore, hearsAll: () => boolean): Timer {
  let rest = table.byKey.values()
  let tickedAtMs = clock.monotonic()
  let timer = clock.setTimer(TICK_MS, tick)

  function tick(): void {
    // After a pause of the process, the accesses of other members still wait in the sockets.
    const wasPaused = clock.monotonic() - tickedAtMs > 4 * TICK_MS
    if (!wasPaused) poll(hearsAll())
    tickedAtMs = clock.monotonic()
    timer = clock.setTimer(TICK_MS, tick)
  }

  function poll(mayOwn: boolean): void {
    for (let left = CHECKS_PER_TICK; left > 0; left--) {
      const { value: held } = rest.next()
      if (held === undefined) return void (rest = table.byKey.values())
      if (!table.hasExpired(held)) continue
      if (held.ownedAtMs === undefined) table.remove(held, 'expired', 'local')
      // A silent member may be serving the session.
      else if (mayOwn) store.invalidate(held.key, {}, invalidationWrites('expired'))
    }
  }

  return { cancel: () => timer.cancel() }
}
