import debugging from 'debug'
import type { Endpoint, Random } from '../../../base/runtime/runtime.js'
import type { DiscoveryFailure } from '../../group-view.js'
import type { Hello, Welcome } from '../../wire/messages.js'
import { addressText, isLoopback } from '../address-text.js'
import { DialBook, type DialResult, endpointKey, type HintSource, jitter } from '../dial-book.js'
import type { Member } from '../member.js'
import { memberTableDefaults } from '../member-table-types.js'
import { onOwnHost } from '../own-address.js'
import type { Discovery } from './discovery.js'
import { FailedDials } from './failed-dials.js'
import { type IsolationDeps, IsolationDetector } from './isolation-detector.js'
import { ListedHosts, type ListedHostsDeps } from './listed-hosts.js'
import { isVacant, NextPorts, type NextPortsDeps, portsAfter } from './next-ports.js'
import { UnansweredDials } from './unanswered-dials.js'
import { type UnjoinedDeps, UnjoinedPeers } from './unjoined-peers.js'

interface SearchDeps extends IsolationDeps, ListedHostsDeps, UnjoinedDeps, Pick<NextPortsDeps, 'guess'> {
  readonly random: Random
  /** Unset: nobody is asked. */
  readonly discovery: Discovery | undefined
  running(): boolean
  /** Asks at an address who is there. The response makes no member. */
  ask(endpoint: Endpoint, settled: (response: DialResult) => void): void
  /** See `probeLiveness`. */
  probe(endpoint: Endpoint, done: (isRunning: boolean) => void): void
  /** A member exists, or so somebody says: worth a dial at the address it announces. */
  hint(member: Member, source?: HintSource): void
}

/**
 * The first gap between two rounds, also after another member was met. Each gap doubles the one before up to a limit, and may
 * be up to twice as long by chance.
 */
const GAP_MIN_MS = 1_000
/** The limit while this member is alone, or a name has never been resolved. Names may get their addresses late. */
const GAP_ALONE_MS = 2_000
/** The limit while there are others. */
const GAP_IN_COMPANY_MS = 30_000
/** The peers that were found before the start count as listed for at most this long. CoreDNS caches an older answer no longer. */
const EARLIER_MS = 30_000
/** Their key among the listed names. No name has a space. */
const EARLIER = 'found earlier'
const SELF: DialResult = { kind: 'refused', reason: 'self', detail: 'the caller itself' }

const debug = debugging('tribeline:membership')

/**
 * Looks for other members as long as this one runs. Behind one address, such as a load balancer's, may be this member now
 * and another one later. So every address is asked again and again, also if a member has responded there: two halves of a
 * group may each have found one of their own.
 */
export class Search {
  readonly unjoined: UnjoinedPeers
  readonly hosts: ListedHosts
  readonly #deps: SearchDeps
  readonly #isolation: IsolationDetector
  readonly #book: DialBook
  readonly #unanswered: UnansweredDials
  readonly #failed: FailedDials
  readonly #nextPorts: NextPorts
  /** The listed addresses on loopback, and what else each stands for; see `onOwnHost`. */
  readonly #onOwnHost = new Map<string, Endpoint>()
  #earlier: { readonly peers: readonly Endpoint[]; readonly untilMs: number } | undefined
  #gapMs = GAP_MIN_MS

  constructor(deps: SearchDeps) {
    this.#deps = deps
    this.unjoined = new UnjoinedPeers(deps)
    this.hosts = new ListedHosts(deps)
    this.#isolation = new IsolationDetector(deps)
    this.#unanswered = new UnansweredDials(deps.random)
    this.#failed = new FailedDials({ clock: deps.clock, probe: deps.probe, redial: this.#redial })
    const { dialsMax: atOnceMax, membersMax: entriesMax, backOffMinMs, backOffMaxMs } = memberTableDefaults
    this.#book = new DialBook(deps.random, { atOnceMax, entriesMax, backOffMinMs, backOffMaxMs })
    this.#nextPorts = new NextPorts({
      clock: deps.clock,
      guess: deps.guess,
      isListed: endpoint => this.#failed.isListed(endpoint),
      isKnown: endpoint => this.#isKnown(endpoint),
      repeats: () => deps.local().isClient !== true,
      met: (endpoint, welcome) => deps.running() && this.#met(endpoint, welcome),
    })
  }

  /** Call before `start` with the result of `awaitOwnAddress`. */
  foundEarlier(peers: readonly Endpoint[]): void {
    if (peers.length > 0) this.#earlier = { peers, untilMs: this.#deps.clock.monotonic() + EARLIER_MS }
  }

  start(): void {
    const { after, clock, discovery, local } = this.#deps
    if (discovery === undefined) return
    this.hosts.expect(discovery.hosts ?? [])
    if (this.#earlier) this.#listed(EARLIER, clock.monotonic() < this.#earlier.untilMs ? this.#earlier.peers : [])
    discovery.find({
      found: (endpoints, asked) => {
        if (asked !== undefined) {
          this.#isolation.resolved(asked)
          this.hosts.resolved(asked, endpoints)
        }
        // An answer that lists this member is new, so it replaces the earlier one.
        if (this.#earlier && asked !== undefined && endpoints.some(({ host }) => host === local().host)) {
          this.#earlier = undefined
          this.#failed.listed(EARLIER, [])
        }
        this.#listed(asked, endpoints)
      },
      failed: (asked, reason) => {
        debug('%s cannot be looked up: %s', asked, reason)
        this.#isolation.noticed(asked, `cannot be looked up (${reason})`)
      },
    })
    after(this.#nextGapMs(), () => this.start())
  }

  joined(member: Member): void {
    this.#gapMs = GAP_MIN_MS
    this.#isolation.joined(member)
  }

  /** See `GroupView.unmetPeers`. */
  get unmetPeers(): string | undefined {
    const local = this.#deps.local()
    let own: readonly string[] | undefined
    return this.#isolation.unmetPeers((endpoint, hasMetOwnHost) => {
      if (!this.#failed.isListed(endpoint)) return false
      own ??= [local.host, ...this.#deps.ownAddresses()]
      if (!own.includes(endpoint.host)) return !(hasMetOwnHost && isLoopback(endpoint.host))
      // The entry stands for this member if that listens on another address of the host, or has found the listed port taken.
      const hasMoved = !this.#failed.isListed(local) && portsAfter(endpoint).some(({ port }) => port === local.port)
      return !(hasMetOwnHost || hasMoved || endpoint.port === local.port)
    })
  }

  /** A member has stopped responding, but its process may still run. */
  lost(member: Member): void {
    this.#unanswered.finished(member, { kind: 'failed', end: 'timeout' }, this.#deps.clock.monotonic())
  }

  /** See `GroupView.pollDiscovery`. `dialling`: addresses that the member table is trying. */
  poll(dialling: readonly Endpoint[]): string[] {
    const { clock, discovery, members, running } = this.#deps
    if (!running()) return []
    this.#unanswered.retry(clock.monotonic(), this.#redial)
    const addresses = new Set(
      [dialling, this.#book.pending, this.#unanswered.endpoints, this.#nextPorts.pending].flat().map(addressText),
    )
    for (const member of members()) addresses.delete(addressText(member))
    return [...Array.from(discovery?.unanswered ?? [], name => `the DNS for ${name}`), ...addresses]
  }

  /** See `GroupView.pollFailures`. */
  pollFailures(): DiscoveryFailure[] {
    const { discovery, members } = this.#deps
    const names = [...(discovery?.unanswered ?? [])]
    const found = names.length === 0 ? [] : this.#failed.listedAmong(members())
    return [...names.map(peer => ({ reason: 'dns failure', peer, found }) as const), ...this.#failed.poll(members())]
  }

  /** See `GroupView.pollUnreachable`. */
  pollUnreachable(): string[] {
    return this.unjoined.poll(this.#redial)
  }

  dialled(endpoint: Endpoint, response: DialResult): void {
    this.unjoined.dialled(endpoint, response)
    this.#nextPorts.dialled(endpoint, response)
    this.#failed.finished(endpoint, response)
    this.#unanswered.finished(endpoint, response, this.#deps.clock.monotonic())
    if (isSelf(response)) {
      this.#isolation.noticed(endpoint, 'is announced by another member and leads back to this one')
    } else this.#isolation.responded(endpoint, response)
  }

  /** Somebody of another group, or with another version, is there. */
  stranger({ group, member }: Pick<Hello, 'group' | 'member'>): void {
    const where = `${member.name} at ${addressText(member)}`
    const what = group === this.#deps.group ? 'another version of the protocol' : `the group ${JSON.stringify(group)}`
    this.#isolation.heard(`${what}, ${where}`)
  }

  heard(what: string): void {
    this.#isolation.heard(what)
  }

  #nextGapMs(): number {
    const { discovery, members, random } = this.#deps
    const isSettled = members().length > 0 && !discovery?.unanswered?.size
    const gapMs = Math.min(this.#gapMs, isSettled ? GAP_IN_COMPANY_MS : GAP_ALONE_MS)
    this.#gapMs = gapMs * 2
    return gapMs + jitter(random, gapMs)
  }

  #listed(name: string | undefined, listed: readonly Endpoint[]): void {
    const { local, running } = this.#deps
    if (!running()) return
    const endpoints = listed.flatMap(endpoint => {
      const own = onOwnHost(endpoint, name !== undefined, local().host)
      if (own === undefined) return endpoint
      this.#onOwnHost.set(endpointKey(endpoint), own)
      return [endpoint, own]
    })
    this.#failed.listed(name, endpoints)
    this.found(endpoints)
    if (this.#failed.isListed(local())) this.#nextPorts.ledHere(local())
  }

  #isKnown({ host, port }: Endpoint): boolean {
    return [this.#deps.local(), ...this.#deps.members()].some(member => member.host === host && member.port === port)
  }

  /** Members may be at these addresses. */
  found(endpoints: readonly Endpoint[], source?: HintSource): void {
    if (!this.#deps.running()) return
    const nowMs = this.#deps.clock.monotonic()
    const known = new Set([this.#deps.local(), ...this.#deps.members()].map(endpointKey))
    for (const endpoint of endpoints) {
      if (!known.has(endpointKey(endpoint))) this.#book.want(endpoint, undefined, nowMs, source)
    }
    this.#ask(nowMs)
  }

  #ask(nowMs: number): void {
    for (let endpoint = this.#book.take(nowMs); endpoint; endpoint = this.#book.take(nowMs)) {
      const asked = endpoint
      this.#deps.ask(asked, response => this.#responded(asked, response))
    }
  }

  #responded(endpoint: Endpoint, response: DialResult): void {
    if (!this.#deps.running()) return
    const nowMs = this.#deps.clock.monotonic()
    this.#book.finished(endpoint, response.kind === 'welcome' || isSelf(response), nowMs)
    this.#learn(endpoint, response)
    this.#ask(nowMs)
  }

  readonly #redial = (endpoint: Endpoint, done: () => void): void => {
    const { ask, running } = this.#deps
    if (!running()) return
    ask(endpoint, response => {
      if (running()) this.#learn(endpoint, response)
      done()
    })
  }

  #learn(endpoint: Endpoint, response: DialResult): void {
    this.#nextPorts.dialled(endpoint, response)
    // Nobody is missing on loopback if the member with that port listens on the host's own address.
    const own = this.#onOwnHost.get(endpointKey(endpoint))
    const outcome = isVacant(endpoint, response) && own !== undefined && this.#isKnown(own) ? SELF : response
    this.#failed.finished(endpoint, outcome)
    this.#unanswered.finished(endpoint, outcome, this.#deps.clock.monotonic())
    this.#isolation.responded(endpoint, outcome)
    if (response.kind === 'welcome') this.#met(endpoint, response.welcome)
    else if (isSelf(response)) this.#metSelf(endpoint)
    else debug('%s was asked for members: %s', addressText(endpoint), reasonOf(response))
  }

  /** Another address has led to this member. If the one that it announces is listed too, it may belong to a peer. */
  #metSelf(endpoint: Endpoint): void {
    const local = this.#deps.local()
    this.hosts.met(endpoint, local)
    if (this.#failed.listedAmong([local]).length === 0) return
    // A failure means nothing: many hosts cannot reach their own address behind NAT.
    this.#deps.ask(local, response => {
      if (response.kind === 'welcome' && this.#deps.running()) this.#met(local, response.welcome)
    })
  }

  #met(endpoint: Endpoint, { member, known }: Welcome): void {
    const local = this.#deps.local()
    if (endpointKey(member) === endpointKey(local)) {
      this.#isolation.noticed(endpoint, `is ${member.name}, which announces the address of this member`)
    }
    this.hosts.met(endpoint, member)
    this.unjoined.signed(member, endpoint)
    // It responded at the address it announces, so earlier failures there are over.
    this.#deps.hint(member, endpointKey(member) === endpointKey(endpoint) ? 'greeted' : 'reported')
    for (const other of known) this.#deps.hint(other.member)
  }
}

function isSelf(response: DialResult): boolean {
  return response.kind === 'refused' && response.reason === 'self'
}

function reasonOf(response: Exclude<DialResult, { kind: 'welcome' }>): string {
  return response.kind === 'failed' ? response.end : `${response.reason} (${response.detail})`
}
