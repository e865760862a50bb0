import type { Timer } from '../../../base/runtime/runtime.js'
import type { Endpoint, SentinelClient } from '../clients/redis-client.js'
import { type Connection, PING } from './connection.js'
import { ConnectionSet } from './connection-set.js'
import type { Discovery, DiscoveryDeps } from './discovery.js'
import { ignoreRefusal } from './redis-errors.js'

/** After a planned failover the old primary takes writes for some seconds, and then drops them. Only the Sentinels know. */
const POLL_MS = 500
const LEARN_MS = 10_000
const LEARNED_MAX = 10

/** What one Sentinel says. Each failover raises the epoch. */
interface Opinion {
  readonly primary: Endpoint
  readonly epoch: number
}

/** Asks all Sentinels for the primary, and follows the one that knows of the latest failover. */
export class SentinelDiscovery implements Discovery {
  readonly #client: SentinelClient
  readonly #deps: DiscoveryDeps
  readonly #sentinels: ConnectionSet
  readonly #opinions = new WeakMap<Connection, Opinion>()
  #known: readonly Endpoint[]
  #current: Opinion | undefined
  #failure = 'there is no connection yet'
  #learnAtMs = Number.NEGATIVE_INFINITY
  #timer: Timer | undefined

  constructor(client: SentinelClient, deps: DiscoveryDeps) {
    this.#client = client
    this.#deps = deps
    this.#sentinels = new ConnectionSet({ clock: deps.clock, timeoutMs: deps.timeoutMs, probe: PING })
    this.#known = client.seeds
  }

  get primaries(): readonly Endpoint[] {
    return this.#current === undefined ? [] : [this.#current.primary]
  }

  get problem(): string | undefined {
    return this.#current === undefined
      ? `no Sentinel names the primary "${this.#client.name}": ${this.#failure}`
      : undefined
  }

  primaryOf(): Endpoint | undefined {
    return this.#current?.primary
  }

  open(): Promise<unknown> {
    this.#sentinels.open()
    this.#sentinels.set(this.#known)
    return Promise.any(this.#poll())
  }

  close(): void {
    this.#timer?.cancel()
    this.#sentinels.close()
  }

  #poll(): Promise<void>[] {
    this.#timer = this.#deps.clock.setTimer(POLL_MS, () => this.#poll())
    return this.#sentinels.all.map(sentinel => {
      const asked = this.#ask(sentinel)
      asked
        .then(() => this.#learn(sentinel))
        .catch((error: Error) => {
          this.#opinions.delete(sentinel)
          this.#failure = error.message
        })
      return asked
    })
  }

  async #ask(sentinel: Connection): Promise<void> {
    const { name, server } = this.#client
    // During a failover, only the second command has the new address. In this order, an old address never gets a new epoch.
    const [state, address] = await Promise.all([
      sentinel.send(['SENTINEL', 'MASTER', name]).catch(ignoreRefusal),
      sentinel.send(['SENTINEL', 'GET-MASTER-ADDR-BY-NAME', name]),
    ])
    if (!Array.isArray(address)) throw new Error('the name is unknown')
    const primary = server({ host: String(address[0]), port: Number(address[1]) })
    this.#opinions.set(sentinel, { primary, epoch: Number(fieldIn(state, 'config-epoch')) })
    this.#choose()
  }

  #choose(): void {
    const current = this.#current
    const all = this.#sentinels.all.flatMap(sentinel => this.#opinions.get(sentinel) ?? [])
    const epoch = Math.max(...all.map(opinion => opinion.epoch))
    const latest = all.filter(opinion => opinion.epoch === epoch)
    const same = latest.find(({ primary }) => primary.name === current?.primary.name)
    // A Sentinel that was cut off must not lead back to an old primary. But Sentinels that were set up anew begin at 0. They show
    // that by naming the present primary, and their next failover counts.
    const isOld =
      current !== undefined && epoch < current.epoch && this.#deps.connections.to(current.primary).problem === undefined
    this.#current = same ?? (isOld ? current : (latest[0] ?? current))
    if (this.#current?.primary.name !== current?.primary.name) this.#deps.changed()
  }

  /** The Sentinels that the application has named may all be gone one day. */
  async #learn(from: Connection): Promise<void> {
    const { name, seeds, sentinel } = this.#client
    const nowMs = this.#deps.clock.monotonic()
    if (sentinel === undefined || nowMs < this.#learnAtMs) return
    this.#learnAtMs = nowMs + LEARN_MS
    const others = ((await from.send(['SENTINEL', 'SENTINELS', name]).catch(ignoreRefusal)) ?? []) as unknown[]
    const named = others
      .filter(other => !fieldIn(other, 'flags').includes('s_down'))
      .map(other => sentinel({ host: fieldIn(other, 'ip'), port: Number(fieldIn(other, 'port')) }))
    const responding = this.#sentinels.all.filter(other => this.#opinions.has(other)).map(({ endpoint }) => endpoint)
    const distinct = new Map([...responding, ...named].map(endpoint => [endpoint.name, endpoint]))
    this.#known = [...seeds, ...[...distinct.values()].slice(0, LEARNED_MAX)]
    this.#sentinels.set(this.#known)
  }
}

/** A value from a list of names and values. Empty if it is missing. */
function fieldIn(reply: unknown, name: string): string {
  const list: unknown[] = Array.isArray(reply) ? reply : []
  return String(list.find((_, at) => at % 2 === 1 && String(list[at - 1]) === name) ?? '')
}
