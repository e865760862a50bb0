import type { Endpoint, Network } from '../../../base/runtime/runtime.js'
import { pollUntil } from '../../../base/runtime/time-limit.js'
import { addressText, isAddress } from '../../../channel/membership/address-text.js'
import { ByteWriter, UnreadableError } from '../bytes.js'
import { javaObject } from '../java/classes.js'
import { JavaWriter } from '../java/stream-writer.js'
import { isInstance, type JavaNode, type JavaObject, valuesOf } from '../java/tree.js'
import { NOTICE } from './chain.js'
import { Lane } from './lane.js'
import { encodeMember, normalized, type TribesMember } from './member-package.js'
import type { Membership, MembershipDeps } from './membership.js'
import type { Peer } from './peer.js'
import { encodeRpc, PING, readRequest } from './rpc.js'

const MEMBER_MESSAGE = 'org.apache.catalina.tribes.membership.StaticMembershipProvider$MemberMessage'
const STOP = 2
/** How long a start waits for the members that are running. Tomcat's service asks for its members every 5 s. */
const START_MS = 12_000
/** A member that cannot read us logs an error for each attempt, so it is seldom asked. */
const MUTE_PAUSE_MS = 30_000

/** A member in the list of all. */
export interface ListedMember extends Endpoint {
  readonly uniqueId: string
}

/** `interceptor`: Tomcat's StaticMembershipInterceptor. `service`: its StaticMembershipService. `dns`: its DNSMembershipProvider. */
export type StaticKind = 'interceptor' | 'service' | 'dns'

interface Entry {
  readonly listed: Endpoint
  /** With IP addresses. */
  endpoints: readonly Endpoint[]
  isAsking: boolean
  nextAtMs: number
  /** Whether it took the last greeting. Undefined before the first result. */
  isRunning?: boolean
}

/** The IP addresses of a listed member. */
export async function endpointsOf({ host, port }: Endpoint, network: Network): Promise<Endpoint[]> {
  const hosts = isAddress(host) ? [host] : await network.lookup(host).catch(() => [])
  return hosts.map(one => ({ host: normalized(one), port }))
}

/** Membership by a list of addresses. */
export class StaticMembers implements Membership {
  readonly where: string
  readonly #deps: MembershipDeps
  readonly #kind: StaticKind
  #entries: readonly Entry[] = []
  readonly #greetings = new Set<Lane>()
  /** The last request of each Tomcat's service. We respond with its classes, because they differ between versions. */
  readonly #requests = new WeakMap<Peer, JavaObject>()
  #isLeaving = false

  constructor(deps: MembershipDeps, kind: StaticKind, others: readonly Endpoint[]) {
    this.#deps = deps
    this.#kind = kind
    this.replace(others)
    this.where = `at ${others.map(addressText).join(', ')}`
  }

  /** Changes the list. */
  replace(others: readonly Endpoint[]): void {
    const known = new Map(this.#entries.map(entry => [addressText(entry.listed), entry]))
    this.#entries = others.map(
      listed => known.get(addressText(listed)) ?? { listed, endpoints: [], isAsking: false, nextAtMs: -Infinity },
    )
  }

  /** Rejects with an UnreadableError if members are running, but none responds. */
  async start(): Promise<void> {
    const isMet = (peer: Peer | undefined): boolean =>
      peer?.isUnderstood === true &&
      (this.#kind !== 'service' || peer.node !== undefined || peer.introducedAtMs !== undefined)
    const open = (): Entry[] => this.#entries.filter(entry => entry.isRunning !== false && !isMet(this.#peerOf(entry)))
    this.tick()
    await pollUntil(this.#deps.runtime.clock, () => open().length === 0, START_MS)
    const mute = open().filter(({ isRunning }) => isRunning === true)
    if (mute.length === 0 || this.#deps.peers.all.some(peer => isMet(peer) && peer.node?.isReady !== false)) return
    const listing = this.#kind === 'dns' ? '' : `list ${addressText(this.#deps.local())} as a Member, and `
    throw new UnreadableError(
      `${mute.map(({ listed }) => addressText(listed)).join(', ')} takes messages but does not answer. Its server.xml must ` +
        `${listing}have the same interceptors, key and domain`,
    )
  }

  tick(): void {
    for (const lane of this.#greetings) if (lane.stuckMs > START_MS) lane.close()
    for (const entry of this.#entries) {
      if (this.#peerOf(entry)?.isUnderstood === true) entry.nextAtMs = -Infinity
      else if (!entry.isAsking && this.#deps.runtime.clock.monotonic() >= entry.nextAtMs) void this.#ask(entry)
    }
    for (const peer of this.#deps.peers.all) if (peer.isUnderstood) this.#deps.peers.ping(peer)
  }

  admits({ host, port }: TribesMember): boolean {
    return this.#entries.some(
      ({ listed, endpoints }) => listed.port === port && [listed, ...endpoints].some(one => one.host === host),
    )
  }

  receive(object: JavaNode, from: Peer): boolean {
    const request = readRequest(object)
    const content = request?.content ?? object
    if (!isInstance(content, MEMBER_MESSAGE)) return false
    const type = valuesOf(content).get('msgtype')
    if (type === STOP) this.#deps.peers.remove(from, 'left')
    else if (request !== undefined && typeof type === 'number') {
      // A reply would make us a member again.
      if (this.#isLeaving) return false
      const reply = encodeRpc('reply', { ...request, content: this.#ours(content, type) })
      this.#requests.set(from, content)
      from.lane('control').send(reply, () => (from.introducedAtMs ??= this.#deps.runtime.clock.monotonic()))
    }
    return true
  }

  leave(): void {
    this.#isLeaving = true
    for (const peer of this.#deps.peers.all) {
      const request = this.#requests.get(peer)
      if (request !== undefined) peer.lane('control').send(new JavaWriter().write(this.#ours(request, STOP)).done())
      else if (this.#kind === 'interceptor' || peer.node !== undefined) peer.lane('control').send(NOTICE.stop)
    }
  }

  close(): void {
    this.#isLeaving = true
    for (const lane of this.#greetings) lane.close()
  }

  #peerOf({ endpoints }: Entry): Peer | undefined {
    return endpoints.map(one => this.#deps.peers.at(addressText(one))).find(peer => peer !== undefined)
  }

  async #ask(entry: Entry): Promise<void> {
    const { network, clock } = this.#deps.runtime
    entry.isAsking = true
    entry.endpoints = await endpointsOf(entry.listed, network)
    entry.isRunning = (await Promise.all(entry.endpoints.map(one => this.#greet(one)))).includes(true)
    entry.nextAtMs = clock.monotonic() + (entry.isRunning ? MUTE_PAUSE_MS : 0)
    entry.isAsking = false
  }

  /** The reply comes over a connection of its own, and makes the member known. */
  async #greet(to: Endpoint): Promise<boolean> {
    if (this.#isLeaving) return false
    const lane: Lane = new Lane({ ...this.#deps, to, failed: () => lane.close() })
    this.#greetings.add(lane)
    if (this.#kind === 'interceptor') lane.send(NOTICE.start)
    const isTaken = await new Promise<boolean>(resolve => lane.send(PING, resolve))
    lane.close()
    this.#greetings.delete(lane)
    return isTaken
  }

  /** A message of the service like this one, but about this member. */
  #ours(model: JavaObject, type: number): JavaObject {
    const values = valuesOf(model)
    const member = values.get('member')
    if (
      typeof member !== 'object' ||
      member?.kind !== 'object' ||
      member.parts.length !== 1 ||
      values.size !== model.parts[0]?.values.length
    ) {
      throw new UnreadableError('its message about membership names no member')
    }
    const written = [new ByteWriter().sized(encodeMember(this.#deps.local())).done()]
    values.set('msgtype', type).set('member', javaObject(member.type, { values: [], written }))
    return javaObject(model.type, { values: [...values.values()] })
  }
}
