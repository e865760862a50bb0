import { Buffer } from 'node:buffer'
import { createHash } from 'node:crypto'
import { InvalidOptionError } from '../../../base/errors.js'
import type { Endpoint, Runtime, Timer } from '../../../base/runtime/runtime.js'
import { pollUntil, sleep, TimeLimit } from '../../../base/runtime/time-limit.js'
import { addressText } from '../../../channel/membership/address-text.js'
import { printable, UnreadableError } from '../bytes.js'
import { JavaReader } from '../java/stream-reader.js'
import type { JavaNode } from '../java/tree.js'
import { Chain, type ChainLink } from './chain.js'
import { dnsIdOf, dnsMembers } from './dns-members.js'
import { type ChannelData, encodeData, frameOf, OPTION } from './frames.js'
import { decodeMember, encodeMember, SenderDecoder, type TribesMember } from './member-package.js'
import type { Membership, MembershipDeps } from './membership.js'
import { type MulticastSettings, multicast } from './multicast.js'
import { type NodeMark, writeMark } from './node-mark.js'
import type { Peer } from './peer.js'
import { Peers } from './peers.js'
import { Receiver } from './receiver.js'
import { encodeNoService, readRequest } from './rpc.js'
import { endpointsOf, type ListedMember, type StaticKind, StaticMembers } from './static-members.js'

/** Only the sessions at the start can be larger. */
const USUAL_BYTES_MAX = 64 * 2 ** 20
/** Replies wait for a member up to this size. Further requests of it are dropped. */
const REPLY_BYTES_MAX = 2 ** 20
/** After its goodbye a member still takes the messages that are on their way, or their senders would log errors. */
const LINGER_MS = 250
const GOODBYE_MS = 1_000
const FORWARD_TIMEOUT_MS = 3_000

/** How this member takes part in the Tomcats' channel. */
export interface TribesSettings {
  readonly membership: MulticastSettings & { readonly dropTime: number; readonly domain: string }
  /** Undefined: multicast. With DNS, the only member has the name for all. */
  readonly listed: { readonly kind: StaticKind; readonly members: readonly ListedMember[] } | undefined
  readonly receiver: { readonly address: string | undefined; readonly port: number; readonly autoBind: number }
  readonly chain: readonly ChainLink[]
  /** Members of other domains are ignored. Undefined: none is. */
  readonly onlyDomain: string | undefined
  readonly maxMessageBytes: number
}

/** What a {@link TribesChannel} reports. */
export interface TribesListener {
  /** May throw an UnreadableError. `body`: for {@link TribesChannel.forward}. */
  message(object: JavaNode, from: Peer, body: Buffer): void
  /** A member has asked for this RPC service, and was refused. */
  refused(service: string, from: Peer): void
  /** Something was dropped. `from`: undefined if the sender is not known as a member. */
  dropped(sentence: string, from: Peer | undefined): void
  /** A heartbeat or a message of a member has arrived. */
  heard(peer: Peer): void
  /** A member is here that has been running while it was not known. */
  returned(peer: Peer): void
  /** It is time for a heartbeat. */
  ticked(): void
}

/** This process as a member of a channel of Apache Tribes. */
export class TribesChannel {
  readonly peers: Peers
  readonly #runtime: Runtime
  readonly #settings: TribesSettings
  readonly #listener: TribesListener
  readonly #chain: Chain
  readonly #senders = new SenderDecoder()
  readonly #receiver: Receiver
  readonly #startedAtMs: number
  #mark: NodeMark
  #self: Omit<TribesMember, 'aliveMs'>
  #membership: Membership | undefined
  #timer: Timer | undefined

  constructor(runtime: Runtime, settings: TribesSettings, mark: Omit<NodeMark, 'isReady'>, listener: TribesListener) {
    const { domain, dropTime } = settings.membership
    const maxBytes = (): number => Math.min(settings.maxMessageBytes, this.#mark.isReady ? USUAL_BYTES_MAX : Infinity)
    this.#runtime = runtime
    this.#settings = settings
    this.#listener = listener
    this.#mark = { ...mark, isReady: false }
    this.#self = { host: '', port: 0, uniqueId: '', domain, payload: writeMark(this.#mark), isLeaving: false }
    this.#startedAtMs = runtime.clock.monotonic()
    this.#chain = new Chain(settings.chain, runtime, maxBytes)
    this.peers = new Peers({
      runtime,
      dropTime,
      frame: this.#frame,
      dropsOld: settings.chain.some(link => typeof link === 'object' && link.hasTimestamp),
      heard: listener.heard,
      returned: listener.returned,
    })
    this.#receiver = new Receiver({
      runtime,
      maxBytes,
      receive: (data, body) => this.#receive(data, body),
      lost: why => (this.peers.lastLoss = why),
      dropped: ({ host }, why) => listener.dropped(`A message from ${host} cannot be read: ${why}`, undefined),
    })
  }

  get local(): TribesMember {
    return { ...this.#self, aliveMs: this.#runtime.clock.monotonic() - this.#startedAtMs }
  }

  /** Where this member looks for others, as the end of a sentence. */
  get where(): string {
    return this.#membership?.where ?? ''
  }

  get problem(): string | undefined {
    return this.#membership?.problem
  }

  /** Listens, and resolves when this member and the running ones know each other. */
  async start(defaultHost: string): Promise<void> {
    const { listed, receiver } = this.#settings
    const { address = defaultHost, port, autoBind } = receiver
    const found = await endpointsOf({ host: address, port }, this.#runtime.network)
    // Java prefers IPv4, too.
    const { host } = found.find(one => !one.host.includes(':')) ?? found[0] ?? { host: address }
    const tries = listed === undefined && port !== 0 ? Math.max(1, Math.min(autoBind, 65_536 - port)) : 1
    const own =
      listed?.kind === 'dns'
        ? { host, port, uniqueId: dnsIdOf(host) }
        : listed && (await this.#ownEntry(listed.members, { host, port }))
    const endpoint = await this.#receiver.listen(
      Array.from({ length: tries }, (_, more) => ({ host, port: port + more })),
    )
    // With a new id after a restart, Tomcat would keep the old member for ever, because its port still responds.
    const uniqueId = own?.uniqueId ?? createHash('sha256').update(addressText(endpoint)).digest('hex').slice(0, 32)
    this.#self = { ...this.#self, ...endpoint, uniqueId }
    const deps = {
      runtime: this.#runtime,
      peers: this.peers,
      local: () => this.local,
      frame: this.#frame,
      heartbeat: (bytes: Buffer) => this.#heartbeat(bytes),
    }
    this.#membership = membershipOf(deps, this.#settings, own)
    this.#tick()
    await this.#membership.start()
  }

  /** This member has the sessions now. */
  joined(): void {
    this.#mark = { ...this.#mark, isReady: true }
    this.#self = { ...this.#self, payload: writeMark(this.#mark) }
    this.peers.joined()
    this.#membership?.tick()
  }

  /** Passes a message on unchanged, so that the response goes to its sender. Resolves with whether the member was reached. */
  forward(body: Buffer, to: Peer): Promise<boolean> {
    const { network, clock } = this.#runtime
    return new Promise(resolve => {
      const stream = network.connect(to.member, FORWARD_TIMEOUT_MS, {
        opened() {
          stream.write(frameOf(body))
          new TimeLimit(clock, FORWARD_TIMEOUT_MS, () => stream.destroy())
          resolve(true)
        },
        data() {},
        closed: () => resolve(false),
      })
    })
  }

  /** Says goodbye, and stops. */
  async close(): Promise<void> {
    this.#timer?.cancel()
    this.peers.pauses.close()
    this.#self = { ...this.#self, isLeaving: true }
    await this.#sayGoodbye()
    // Tomcat adds a static member again if its port responds.
    this.#receiver.stopListening()
    await this.#sayGoodbye()
    this.#membership?.close()
    this.#receiver.close()
    for (const peer of this.peers.all) this.peers.remove(peer)
  }

  async #sayGoodbye(): Promise<void> {
    const { clock } = this.#runtime
    this.#membership?.leave()
    if (this.peers.all.length === 0) return
    await pollUntil(clock, () => this.peers.all.every(peer => peer.lane('control').queuedBytes === 0), GOODBYE_MS)
    await sleep(clock, LINGER_MS)
  }

  async #ownEntry(members: readonly ListedMember[], own: Endpoint): Promise<ListedMember> {
    for (const member of members.filter(({ port }) => port === own.port)) {
      if ((await endpointsOf(member, this.#runtime.network)).some(({ host }) => host === own.host)) return member
    }
    const expected =
      `the address and port of one of the static members (${members.map(addressText).join(', ')}). ` +
      'Each Tomcat must list each Node process'
    throw new InvalidOptionError('receiver', expected, addressText(own))
  }

  #tick(): void {
    this.#timer = this.#runtime.clock.setTimer(this.#settings.membership.frequency, () => {
      this.#tick()
      this.#membership?.tick()
      this.peers.tick()
      this.#receiver.tick()
      this.#listener.ticked()
    })
  }

  /** Always with option 6. With others, Tomcat applies messages in any order and loses first writes. */
  readonly #frame = (message: Buffer): Buffer => {
    const { clock, random } = this.#runtime
    const id = Buffer.from(random.bytes(16))
    const data = {
      options: OPTION.ack | OPTION.applied,
      sentAtMs: clock.wall(),
      id,
      sender: encodeMember(this.local),
      message,
    }
    return frameOf(encodeData(this.#chain.send(data)))
  }

  #heartbeat(bytes: Buffer): void {
    this.#guarded(undefined, () => {
      const member = decodeMember(bytes)
      if (this.#admits(member)) this.peers.heard(member)
    })
  }

  #admits(member: TribesMember): boolean {
    const { onlyDomain = member.domain } = this.#settings
    if (this.#membership === undefined || (member.port === this.#self.port && member.host === this.#self.host))
      return false
    if (member.domain === onlyDomain && this.#membership.admits(member)) return true
    const why =
      member.domain === onlyDomain ? 'is none of the static members' : `has the domain "${printable(member.domain)}"`
    this.#listener.dropped(`${addressText(member)} is ignored, because it ${why}`, undefined)
    return false
  }

  #receive(data: ChannelData, body: Buffer): void {
    const sender = this.#senders.decode(data.sender)
    if (!this.#admits(sender)) return
    this.#guarded(sender, () => {
      const message = this.#chain.receive(data)
      if (message === undefined) return
      const from = this.peers.heard({ ...sender, isLeaving: sender.isLeaving || message === 'stop' })
      if (from === undefined || typeof message === 'string') return
      const object = new JavaReader(message).object() ?? null
      from.isUnderstood = true
      const request = readRequest(object)
      if (request !== undefined && from.lane('control').queuedBytes > REPLY_BYTES_MAX) return
      if (this.#membership?.receive(object, from) === true) return
      if (request === undefined) return this.#listener.message(object, from, body)
      from.lane('control').send(encodeNoService(request))
      this.#listener.refused(request.service, from)
    })
  }

  #guarded(sender: TribesMember | undefined, read: () => void): void {
    try {
      read()
    } catch (error) {
      if (!(error instanceof UnreadableError)) throw error
      const what = sender === undefined ? 'A heartbeat' : `A message from ${addressText(sender)}`
      this.#listener.dropped(`${what} cannot be read: ${error.message}`, sender && this.peers.at(addressText(sender)))
    }
  }
}

function membershipOf(
  deps: MembershipDeps,
  { listed, membership }: TribesSettings,
  own: ListedMember | undefined,
): Membership {
  if (listed === undefined) return multicast(deps, membership)
  const others = listed.members.filter(one => one !== own)
  return listed.kind === 'dns' ? dnsMembers(deps, others[0] as Endpoint) : new StaticMembers(deps, listed.kind, others)
}
