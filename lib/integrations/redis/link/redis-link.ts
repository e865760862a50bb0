import type { Buffer } from 'node:buffer'
import { pollUntil, sleep } from '../../../base/runtime/time-limit.js'
import { Warnings } from '../../../base/warnings.js'
import { RecentProblem } from '../../database/recent-problem.js'
import { type CopiesWanted, DatabaseRefusedError, DatabaseUnavailableError } from '../../database/session-database.js'
import type { CommandPart, Endpoint, RedisClient } from '../clients/redis-client.js'
import type { ScriptCall } from '../scripts.js'
import { ClusterDiscovery } from './cluster-discovery.js'
import { type Connection, PING, RESPONSE_MS } from './connection.js'
import { ConnectionSet } from './connection-set.js'
import { CopiedWrites } from './copied-writes.js'
import type { Discovery, DiscoveryDeps, SlotState } from './discovery.js'
import { isSlotMoving, withHint } from './redis-errors.js'
import { SentinelDiscovery } from './sentinel-discovery.js'
import { Tracking, type TrackingDeps } from './tracking.js'

/** How long a member waits for its first connection before it serves requests. */
const CONNECT_MS = 2_000
/** A command gets more time for each so many bytes. Otherwise a slow link would get it again and again. */
const LARGE_BYTES = 262_144
const REDIRECTS_MAX = 5
/** A command whose slot is moving is repeated after these times. */
const MOVING_WAITS_MS = [5, 10, 20, 40, 80, 160, 320, 320]

/** The response to a script: strings as bytes, numbers, and null for what is missing. */
export type RedisResponse = readonly (Buffer | number | null)[]

/** The servers that together have all keys. */
export interface Primaries extends Partial<SlotState> {
  /** Sorted. */
  readonly names: readonly string[]
}

interface RedisLinkDeps extends Omit<TrackingDeps, 'probe'> {
  readonly client: RedisClient
  /** A key of this application that never exists. */
  readonly probeKey: string
  /** Whether the server should report changes. A Redis Cluster never does. */
  readonly isTracked: boolean
  /** There is a connection again. */
  back(): void
}

/**
 * Sends each command to the primary of its key. The application's client only opens the sockets: both packages hide on which socket
 * they repeat a command, and wait for ever for a silent server.
 * All methods reject with a DatabaseUnavailableError or a DatabaseRefusedError.
 */
export class RedisLink {
  /** Resolves when the link is fully usable, or after a limited time. */
  readonly ready: Promise<void>
  readonly #deps: RedisLinkDeps
  readonly #discovery: Discovery
  readonly #tracking: Tracking | undefined
  readonly #connections: ConnectionSet
  /** For writes that wait for replicas. */
  readonly #waiting: ConnectionSet
  readonly #copied = new WeakMap<Connection, CopiedWrites>()
  /** What was reported since the last connection. */
  readonly #warnings = new Warnings()
  readonly #recent: RecentProblem
  /** While commands wait for the discovery. The primaries may have changed while the link was closed. */
  #discovering: Promise<void> | undefined
  #isClosed = false

  constructor(deps: RedisLinkDeps) {
    const { clock, timeoutMs, client } = deps
    this.#deps = deps
    this.#recent = new RecentProblem(clock)
    // A write that changes nothing. It shows whether a primary has become a replica. In a Redis Cluster, redirects show that.
    const probe = client.kind === 'cluster' ? PING : ['PERSIST', deps.probeKey]
    const tracking = deps.isTracked && client.kind !== 'cluster' ? new Tracking({ ...deps, probe }) : undefined
    this.#tracking = tracking
    this.#connections = new ConnectionSet({
      clock,
      timeoutMs,
      probe,
      up: connection => this.#up(connection),
      down: () => this.#down(),
    })
    this.#waiting = new ConnectionSet({ clock, timeoutMs, probe })
    this.#discovery = discoveryOf(client, {
      clock,
      timeoutMs,
      connections: this.#connections,
      changed: () => this.#changed(),
    })
    this.open()
    const isReady = (): boolean =>
      !this.isDown &&
      this.#connections.all.every(({ isOpen }) => isOpen) &&
      (tracking?.epoch !== 0 || tracking.wasRefused)
    this.ready = pollUntil(clock, isReady, CONNECT_MS).then(() => this.#warnOfOutage())
  }

  /** See {@link Tracking.epoch}. */
  get epoch(): number {
    return this.#tracking?.epoch ?? 0
  }

  /** Whether any server responds, or is still waited for. */
  get isOpen(): boolean {
    if (this.#discovering !== undefined) return true
    return this.#connections.all.some(({ isOpen, recovery }) => isOpen || recovery !== undefined)
  }

  get isDown(): boolean {
    return this.#outage !== undefined
  }

  /** Why some or all sessions cannot be read or written. */
  get problem(): string | undefined {
    // The right to `PING` is not needed.
    const probed = this.#deps.client.kind === 'cluster' ? undefined : this.#connections.all[0]?.refusal
    const problem =
      this.#outage ??
      this.#recent.message ??
      probed ??
      this.#waiting.all.find(({ problem }) => problem !== undefined)?.problem
    return problem && withHint(problem)
  }

  async primaries(): Promise<Primaries> {
    await this.#discovering
    const slots = await this.#discovery.refresh?.()
    if (this.#discovery.problem !== undefined) throw new DatabaseUnavailableError(this.#discovery.problem)
    return { names: this.#discovery.primaries.map(({ name }) => name).sort(), ...slots }
  }

  /** Sends a command whose first argument is its key. */
  send(command: readonly [name: string, key: string, ...rest: string[]]): Promise<unknown> {
    return this.#route(
      this.#connections,
      () => this.#discovery.primaryOf(command[1]),
      (to, isAsking) => send(to, command, isAsking),
    )
  }

  /** Sends a command to one of the {@link primaries}. */
  sendTo(primary: string, command: readonly string[]): Promise<unknown> {
    const find = (): Endpoint | undefined => this.#discovery.primaries.find(({ name }) => name === primary)
    return this.#route(this.#connections, find, to => to.send(command))
  }

  run(call: ScriptCall): Promise<RedisResponse> {
    return this.#route(
      this.#connections,
      () => this.#discovery.primaryOf(call.keys[0] ?? ''),
      (to, isAsking) => run(to, call, isAsking),
    )
  }

  /** Runs a script that writes; see {@link CopiedWrites.run}. The server does not track the keys that it reads. */
  runCopied(call: ScriptCall, want: CopiesWanted): Promise<[response: RedisResponse, copies: Promise<number>]> {
    return this.#route(
      this.#waiting,
      () => this.#discovery.primaryOf(call.keys[0] ?? ''),
      (to, isAsking) => {
        const copied = this.#copied.get(to) ?? new CopiedWrites(this.#deps.clock, to, error => this.#failed(error))
        this.#copied.set(to, copied)
        return copied.run(() => run(to, call, isAsking), want)
      },
    )
  }

  open(): void {
    this.#isClosed = false
    this.#connections.open()
    this.#waiting.open()
    this.#changed()
    const end = (): void => {
      if (this.#discovering === discovering) this.#discovering = undefined
    }
    const discovering = this.#discovery.open?.().then(end, end)
    this.#discovering = discovering
  }

  close(): void {
    this.#isClosed = true
    this.#discovery.close?.()
    this.#tracking?.stop()
    this.#connections.close()
    this.#waiting.close()
  }

  get #outage(): string | undefined {
    const down = this.#connections.all.find(({ problem }) => problem !== undefined)
    return (
      this.#discovery.problem ??
      (down && (down.endpoint.name === '' ? down.problem : `${down.endpoint.name}: ${down.problem}`))
    )
  }

  async #route<T>(
    connections: ConnectionSet,
    findPrimary: () => Endpoint | undefined,
    attempt: (to: Connection, isAsking: boolean) => Promise<T>,
  ): Promise<T> {
    let target: { readonly endpoint: Endpoint; readonly isAsking: boolean } | undefined
    for (let [redirects, waits, repeats] = [0, 0, 0]; ;) {
      while (this.#discovering !== undefined) await this.#discovering
      const endpoint = target?.endpoint ?? findPrimary()
      if (this.#isClosed) throw new DatabaseUnavailableError('the connection was closed')
      if (endpoint === undefined) throw new DatabaseUnavailableError('the primary is unknown')
      const connection = connections.to(endpoint)
      const { socket, recovery } = connection
      if (recovery !== undefined) {
        await recovery
        // A failover may have replaced the server to which a redirect has led.
        if (!connection.isOpen) target = undefined
        continue
      }
      try {
        return await attempt(connection, target?.isAsking === true)
      } catch (error) {
        // The response was lost with its socket. Each command is safe to repeat.
        if (socket !== connection.socket && repeats++ === 0) continue
        const waitMs = isSlotMoving(error as Error) ? MOVING_WAITS_MS[waits++] : undefined
        if (waitMs !== undefined) {
          await sleep(this.#deps.clock, waitMs)
          target = undefined
          redirects = 0
          continue
        }
        const next = this.#discovery.redirect?.(error as Error, connection)
        if (next === undefined || redirects++ === REDIRECTS_MAX) {
          if (connection.isOpen) this.#failed(error as Error)
          throw error
        }
        target = next
      }
    }
  }

  #changed(): void {
    const { primaries } = this.#discovery
    this.#tracking?.stop()
    this.#connections.set(primaries)
    this.#waiting.retain(primaries)
  }

  #up(connection: Connection): void {
    this.#warnings.reset()
    this.#recent.clear()
    // It may be another server, which does not have the last changes.
    this.#deps.invalid(undefined)
    this.#tracking?.start(connection)
    this.#deps.back()
  }

  #down(): void {
    this.#tracking?.stop()
    this.#warnOfOutage()
  }

  /** Requests only learn that the sessions are unavailable, so the reason is reported here. */
  #failed(error: Error): void {
    const { message } = error
    if (!(error instanceof DatabaseRefusedError) && !/^(CLUSTERDOWN|MOVED) /.test(message)) return
    this.#recent.note(message)
    this.#warnOnce(message.replace(/ .*/s, ''), `Redis has not done what the sessions need: ${withHint(message)}`)
  }

  #warnOfOutage(): void {
    if (this.#outage !== undefined) this.#warnOnce('', `The sessions in Redis are not available: ${this.problem}`)
  }

  #warnOnce(kind: string, message: string): void {
    if (!this.#isClosed) this.#warnings.emit('TRIBELINE_REDIS', message, kind)
  }
}

function discoveryOf(client: RedisClient, deps: DiscoveryDeps): Discovery {
  if (client.kind === 'cluster') return new ClusterDiscovery(client, deps)
  if (client.kind === 'sentinel') return new SentinelDiscovery(client, deps)
  return { primaries: [client.endpoint], problem: undefined, primaryOf: () => client.endpoint }
}

function send(to: Connection, command: readonly CommandPart[], isAsking: boolean): Promise<unknown> {
  const moreMs = Math.floor(command.reduce((bytes, part) => bytes + part.length, 0) / LARGE_BYTES) * RESPONSE_MS
  if (!isAsking) return to.send(command, moreMs)
  return Promise.all([to.send(['ASKING']), to.send(command, moreMs)]).then(([, response]) => response)
}

/** Redis forgets its scripts when it restarts. */
function run(to: Connection, { script, keys, args }: ScriptCall, isAsking: boolean): Promise<RedisResponse> {
  const command = ['EVALSHA', script.sha, String(keys.length), ...keys, ...args]
  return send(to, command, isAsking).catch((error: Error) => {
    if (!error.message.startsWith('NOSCRIPT')) throw error
    return send(to, ['EVAL', script.text, ...command.slice(2)], isAsking)
  }) as Promise<RedisResponse>
}
