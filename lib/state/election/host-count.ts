import type { Channel } from '../../channel/channel.js'
import type { GroupView } from '../../channel/group-view.js'
import { type Member, type MemberId, startedAtMs } from '../../channel/membership/member.js'
import type { RpcChannel } from '../../channel/rpc/rpc-channel.js'

/** In a rolling update, a server stops within this time after the start of its successor. */
const SUCCESSION_MS = 120_000
/** Servers that start within this time have started together, so neither is the successor of the other. */
const TOGETHER_MS = 10_000
/** The hosts beyond a network partition vanish within this time of each other. */
const SETTLED_MS = 5_000

type Server = Pick<Member, 'id' | 'name' | 'host'>

/** A host whose last server has vanished, and may still run. */
interface Loss extends Server {
  /** On the group's clock. */
  readonly atMs: number
}

interface Losses {
  readonly losses: readonly Loss[]
  /** How many hosts there were at the last loss, the missing ones included. */
  readonly size: number
}

interface HostCountDeps {
  readonly channel: Pick<Channel, 'hosts' | 'rpc'> & { readonly group: GroupView }
  /** See `membership.forgetMemberAfterMs`. */
  readonly forgetAfterMs: number
  /** Whether another member drains or has left. */
  isLeaving(id: MemberId): boolean
}

/**
 * Counts the hosts of the group, including those that may run beyond a network partition. A host is an address with servers.
 *
 * A missing host counts until it refuses connections, or a new one takes its place. Its time running out, or a successor that started
 * before the loss, ends that only on a side with half of the hosts.
 * Otherwise an isolated member would take itself for the whole group sooner or later.
 */
export class HostCount {
  readonly #deps: HostCountDeps
  readonly #rpc: RpcChannel<Losses, void>
  /** This server too. The channel drops a member before it reports the loss, so its list would be short for a moment. */
  readonly #present: Map<MemberId, Server>
  /** The present servers that have replaced one that vanished after their start. */
  readonly #successors = new Set<MemberId>()
  /** The oldest first. There are fewer than `#size`. */
  #losses: Loss[] = []
  #size = 0

  constructor(deps: HostCountDeps) {
    const { channel } = deps
    this.#deps = deps
    this.#present = new Map([channel.group.local, ...channel.hosts].map(server => [server.id, server]))
    this.#rpc = channel.rpc<Losses, void>('~missing-hosts', told => this.#learn(told))
  }

  /** The share of the hosts, from 0 to 1, that have one of these servers or this member. */
  shareOf(reached: ReadonlySet<MemberId>): number {
    this.#expire()
    const { local, unmet } = this.#deps.channel.group
    return shareOf([...this.#present.values(), ...this.#losses, ...unmet], id => id === local.id || reached.has(id))
  }

  /** Call it for each member that comes or goes. */
  memberChanged(member: Member, isPresent: boolean): void {
    if (member.isGuest === true) return
    this.#expire()
    if (isPresent) this.#add(member)
    else this.#remove(member)
  }

  #add(server: Server): void {
    this.#present.set(server.id, server)
    this.#losses = this.#losses.filter(loss => !isSamePlace(loss, server))
    this.#dropSurplus()
    this.#tell([server], this.#losses)
  }

  #remove({ id, name, host }: Server): void {
    const hadHalf = this.#hasHalf
    this.#present.delete(id)
    this.#successors.delete(id)
    const loss = { id, name, host, atMs: this.#deps.channel.group.clusterTime() }
    if (!this.#isFurtherLoss(loss)) {
      // The other side cannot know of this stop, so it still takes itself for the smaller one.
      if (hadHalf && !this.#hasHalf) this.#losses = this.#losses.filter(({ atMs }) => loss.atMs - atMs < SETTLED_MS)
      return
    }
    this.#losses.push(loss)
    this.#size = this.#count()
    this.#tell([...this.#present.values()], [loss])
  }

  #isFurtherLoss(loss: Loss): boolean {
    const { channel, isLeaving } = this.#deps
    if (channel.group.hasEnded(loss.id) || isLeaving(loss.id)) return false
    const staying = this.#present.values().filter(({ id }) => !isLeaving(id))
    return ![...staying, ...this.#losses].some(server => isSamePlace(server, loss))
  }

  get #hasHalf(): boolean {
    return shareOf([...this.#present.values(), ...this.#losses], id => this.#present.has(id)) >= 0.5
  }

  #count(): number {
    return new Set(hostsOf([...this.#present.values(), ...this.#losses]).values()).size
  }

  /** Each host by which the group has grown replaces a missing one. */
  #dropSurplus(): void {
    while (this.#losses.length > 0 && this.#count() > this.#size) this.#losses.shift()
  }

  /** A new server may never have met these hosts. After a reload on an isolated host, it would lead. */
  #tell(servers: readonly Server[], losses: readonly Loss[]): void {
    const { local } = this.#deps.channel.group
    const isNew = (id: MemberId): boolean => losses.some(({ atMs }) => startedAtMs(id) > atMs - SUCCESSION_MS)
    const to = servers.flatMap(({ id }) => (id !== local.id && isNew(id) ? id : []))
    // It rejects if this member has left.
    if (to.length > 0 && local.isGuest !== true) this.#rpc.request({ losses, size: this.#size }, { to }).catch(() => {})
  }

  #learn({ losses, size }: Losses): void {
    this.#expire()
    for (const loss of losses) {
      if (!this.#isFurtherLoss(loss)) continue
      this.#size = Math.max(size, this.#losses.length > 0 ? this.#size : 0)
      this.#losses.push(loss)
    }
    this.#dropSurplus()
  }

  /** Runs before each change and each reading, so it needs no timer. */
  #expire(): void {
    if (this.#losses.length === 0) return
    const { channel, forgetAfterMs } = this.#deps
    const nowMs = channel.group.clusterTime()
    this.#losses = this.#losses.filter(({ id }) => !channel.group.isVacant(id))
    if (!this.#hasHalf) return
    this.#losses = this.#losses.filter(loss => {
      const ageMs = nowMs - loss.atMs
      return ageMs < SETTLED_MS || (ageMs < forgetAfterMs && !this.#findSuccessor(loss))
    })
  }

  /** Looks for a host whose servers have all started shortly before the loss, and which has taken no other place. */
  #findSuccessor({ id: lost, atMs }: Loss): boolean {
    const afterMs = Math.max(startedAtMs(lost) + TOGETHER_MS, atMs - SUCCESSION_MS)
    const isFree = ({ id }: Server): boolean =>
      startedAtMs(id) >= afterMs && startedAtMs(id) <= atMs && !this.#successors.has(id)
    const hosts = Map.groupBy(this.#present.values(), ({ host }) => host)
    const successors = hosts.values().find(servers => servers.every(isFree))
    for (const { id } of successors ?? []) this.#successors.add(id)
    return successors !== undefined
  }
}

function isSamePlace(one: Server, other: Server): boolean {
  return one.host === other.host || one.name === other.name
}

/** The host of each name. Two processes with one name, as in a reload, are one server even if they have two addresses. */
function hostsOf(servers: readonly Server[]): Map<string, string> {
  return new Map(servers.map(({ name, host }) => [name, host]))
}

function shareOf(servers: readonly Server[], isReached: (id: MemberId) => boolean): number {
  const hosts = hostsOf(servers)
  const reached = servers.flatMap(({ id, name }) => (isReached(id) ? hosts.get(name) : []))
  return new Set(reached).size / new Set(hosts.values()).size
}
