import type { Buffer } from 'node:buffer'
import slotOf from 'cluster-key-slot'
import { hashText } from '../../../base/collections/hash64.js'
import type { Timer } from '../../../base/runtime/runtime.js'
import type { ClusterClient, Endpoint } from '../clients/redis-client.js'
import { type Connection, PING } from './connection.js'
import { ConnectionSet } from './connection-set.js'
import type { Discovery, DiscoveryDeps, SlotState } from './discovery.js'
import { ignoreRefusal } from './redis-errors.js'

const SLOTS = 16_384
const POLL_MS = 500
/** How often the slots are read while all primaries respond. */
const REFRESH_MS = 5_000
/** How long a server counts as a primary after a redirect to it. One that gets its first slot is in no list of slots yet. */
const TARGET_MS = 10_000
/** In the line of `CLUSTER NODES` in which a server describes itself: a slot goes to the server with this id. */
const MIGRATING = /\[\d+->-(\w+)\]/g
const REDIRECT = /^(MOVED|ASK) (\d+) (.*):(\d+)$/

type SlotServer = [host: Buffer | string | null, port: number, id?: Buffer | string]
/** A part of the reply to `CLUSTER SLOTS`. */
type SlotRange = [first: number, last: number, primary: SlotServer, ...replicas: SlotServer[]]

/** Knows which server of a Redis Cluster has which slot. */
export class ClusterDiscovery implements Discovery {
  readonly #client: ClusterClient
  readonly #deps: DiscoveryDeps
  /** To the seeds and the replicas, while a primary is missing. */
  readonly #others: ConnectionSet
  /** The servers to which slots are moving, by name. */
  readonly #targets = new Map<string, { readonly endpoint: Endpoint; readonly untilMs: number }>()
  #owners: readonly Endpoint[] = []
  #digest = 0
  #slots: (Endpoint | undefined)[] = []
  #replicas: readonly Endpoint[] = []
  #isComplete = false
  #failure: string | undefined
  #refreshAtMs = 0
  #turn = 0
  #timer: Timer | undefined

  constructor(client: ClusterClient, deps: DiscoveryDeps) {
    this.#client = client
    this.#deps = deps
    this.#others = new ConnectionSet({
      clock: deps.clock,
      timeoutMs: deps.timeoutMs,
      probe: PING,
      up: connection => void this.#ask(connection),
      down: (_, { message }) => {
        this.#failure = message
      },
    })
  }

  get primaries(): readonly Endpoint[] {
    const all = [...this.#owners, ...[...this.#targets.values()].map(({ endpoint }) => endpoint)]
    return [...new Map(all.map(endpoint => [endpoint.name, endpoint])).values()]
  }

  get problem(): string | undefined {
    return this.#isComplete ? undefined : (this.#failure ?? 'some slots of the Redis Cluster have no known server')
  }

  primaryOf(key: string): Endpoint | undefined {
    return this.#slots[slotOf(key)]
  }

  redirect({ message }: Error, from: Connection): { endpoint: Endpoint; isAsking: boolean } | undefined {
    const [, kind, slot, host = '', port] = REDIRECT.exec(message) ?? []
    if (kind !== 'ASK') this.#refreshAtMs = 0
    if (kind === undefined) return undefined
    const endpoint = this.#endpointOf([host, Number(port)], from)
    if (kind === 'MOVED') this.#slots[Number(slot)] = endpoint
    this.#noteTarget(endpoint)
    return { endpoint, isAsking: kind === 'ASK' }
  }

  async refresh(): Promise<SlotState> {
    await this.#askNext()
    const moving = await Promise.all(this.#owners.map(owner => this.#findTargets(this.#deps.connections.to(owner))))
    return { digest: this.#digest, isMoving: moving.includes(true) }
  }

  open(): Promise<unknown> {
    this.#others.open()
    this.#poll()
    const all = [...this.#deps.connections.all, ...this.#others.all]
    return Promise.any(all.map(async connection => (await this.#ask(connection)) || Promise.reject()))
  }

  close(): void {
    this.#timer?.cancel()
    this.#others.close()
  }

  #poll(): void {
    const { clock, connections } = this.#deps
    this.#timer = clock.setTimer(POLL_MS, () => this.#poll())
    const isWell = this.#isComplete && connections.all.every(({ isOpen }) => isOpen)
    this.#others.set(isWell ? [] : [...this.#client.seeds, ...this.#replicas])
    if (!isWell || clock.monotonic() >= this.#refreshAtMs) void this.#askNext()
  }

  /** The servers are asked in turn, because one that is cut off from the others has an old view. */
  async #askNext(): Promise<void> {
    const open = [...this.#deps.connections.all, ...this.#others.all].filter(({ isOpen }) => isOpen)
    const connection = open[this.#turn++ % open.length]
    if (connection !== undefined) await this.#ask(connection)
  }

  /** Only the two servers know that a slot moves between them. Resolves to whether this one gives slots away. */
  async #findTargets(owner: Connection): Promise<boolean> {
    const nodes = String(await owner.send(['CLUSTER', 'NODES']).catch(ignoreRefusal))
    const ids = new Set([...nodes.matchAll(MIGRATING)].map(([, id]) => id))
    for (const id of ids) {
      const [, host = '', port] = new RegExp(`^${id} (\\S*?):(\\d+)@`, 'm').exec(nodes) ?? []
      if (port !== undefined) this.#noteTarget(this.#endpointOf([host, Number(port)], owner))
    }
    return ids.size > 0
  }

  #noteTarget(endpoint: Endpoint): void {
    this.#targets.set(endpoint.name, { endpoint, untilMs: this.#deps.clock.monotonic() + TARGET_MS })
  }

  /** Resolves to whether the server has named slots. */
  async #ask(connection: Connection): Promise<boolean> {
    this.#refreshAtMs = this.#deps.clock.monotonic() + REFRESH_MS
    try {
      const ranges = (await connection.send(['CLUSTER', 'SLOTS'])) as SlotRange[]
      this.#failure = undefined
      // A server that has not joined yet knows nothing.
      if (ranges.length > 0) this.#note(ranges, connection)
      return ranges.length > 0
    } catch (error) {
      this.#failure = (error as Error).message
      return false
    }
  }

  #note(ranges: readonly SlotRange[], from: Connection): void {
    const slots = new Array<Endpoint | undefined>(SLOTS)
    const primaries = new Map<string, Endpoint>()
    for (const [first, last, primary] of ranges) {
      const endpoint = this.#endpointOf(primary, from)
      primaries.set(endpoint.name, endpoint)
      slots.fill(endpoint, first, last + 1)
    }
    this.#replicas = ranges.flatMap(([, , , ...replicas]) => replicas.map(replica => this.#endpointOf(replica, from)))
    this.#slots = slots
    this.#isComplete = !slots.includes(undefined)
    this.#owners = [...primaries.values()]
    const places = ranges.map(([first, last, [, port, id]]) => `${first} ${last} ${port} ${id}`)
    this.#digest = hashText(places.sort().join(), 1)
    const nowMs = this.#deps.clock.monotonic()
    for (const [name, { untilMs }] of this.#targets)
      if (untilMs < nowMs || primaries.has(name)) this.#targets.delete(name)
    this.#deps.changed()
  }

  /** Without a host, a server means the one under which it was reached. */
  #endpointOf([host, port]: SlotServer, from: Connection): Endpoint {
    return this.#client.server({ host: String(host ?? '') || (from.socket?.host ?? ''), port })
  }
}
