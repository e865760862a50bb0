import { createHash } from 'node:crypto'
import { InvalidOptionError, InvalidStateError, SessionUnavailableError } from '../base/errors.js'
import { isNextBuild } from '../base/next-build.js'
import { withoutContext } from '../base/runtime/no-context.js'
import { HoldingClock } from '../base/runtime/node-clock.js'
import { warn } from '../base/warnings.js'
import { watchPortConflict } from '../channel/port-conflict.js'
import type { PubSub } from '../channel/pubsub/pubsub.js'
import { BeforeLeave } from './before-leave.js'
import type { Cluster } from './cluster.js'
import { explainClusterMembers } from './cluster-members.js'
import { type ClusterOptions, checkClusterOptions, DEFAULT_GROUP, DEFAULT_PORTS } from './cluster-options.js'
import { createCluster } from './create.js'
import { type DrainOptions, type DrainReport, resolveDrainOptions } from './drain.js'
import { drainOnSignal, type Slot, slots, stopSlot, watchSlot } from './drain-on-signal.js'
import { EarlyPubSubs } from './early-pubsubs.js'
import { modeOf } from './modes.js'
import { stopSignals } from './stop-signals.js'

/**
 * The function that {@link sharedCluster} returns. It has the members below. Any other member of a {@link Cluster} throws an
 * InvalidStateError: use it on the result of `await cluster()`.
 */
export interface SharedCluster {
  /**
   * Returns this process's member of the group. The first call joins; if that fails, the next call tries again. A member
   * that has left is not replaced, so a late request cannot bring a stopping process back into the group.
   *
   * Rejects as `createCluster` does, with an InvalidStateError during `next build`, and with a SessionUnavailableError if
   * `drain` was called before the process joined.
   */
  (): Promise<Cluster>
  /** As `Cluster.drain`, after a join that is under way. Without a member, it closes no server and resolves with undefined. */
  drain(options?: DrainOptions): Promise<DrainReport | undefined>
  /** As `Cluster.leave`, after a join that is under way. */
  leave(): Promise<void>
  /**
   * As `Cluster.pubsub`, but it works at once, and starts the join. Until then it keeps what is published. After the join it emits `gap`
   * once, because it has missed the messages of the others.
   *
   * @throws {InvalidOptionError} if the name is not 1 to 64 letters, digits or `-_.:`
   */
  pubsub<T = unknown>(name: string): PubSub<T>
  /**
   * Installs a graceful shutdown. At SIGTERM, drains all shared clusters of this process with the HTTP/1 servers
   * that have had a request since this call, and ends the process. At SIGINT it does so without `graceMs`. A server exits
   * with code 0. A client, or a standalone script or test run, was interrupted, and exits with 143 or 130.
   *
   * `beforeLeave` runs once for the process, even if its members have left. If it fails or times out, a server exits with code 1.
   * `cleanup` runs after the drain, in place of a signal listener of your own. If it fails or takes more than 10 s, a server exits
   * with code 1. A second SIGINT, a second or more after the first, exits at once. A later call replaces the options.
   *
   * @throws {InvalidOptionError} for an unknown name or a value that is not allowed
   */
  drainOnSignal(options?: Omit<DrainOptions, 'server'> & { readonly cleanup?: (() => unknown) | undefined }): void
}

/**
 * Gives a process one member for each group, however often this module is loaded: by hot reloads, or in several bundles.
 * Nothing happens until you call the returned function or its `pubsub`.
 *
 * A function for the options lets a build run without secrets. Each loaded copy calls it, so it should open no connections.
 * The options of the first join stay in force; other ones cause the warning `TRIBELINE_OPTIONS_CHANGED`.
 *
 * @example
 * ```ts
 * import { readSecrets, sharedCluster } from 'tribeline'
 *
 * export const getCluster = sharedCluster(() => ({ group: 'shop', secret: readSecrets(process.env.CLUSTER_SECRET) }))
 * ```
 */
export function sharedCluster(
  options: ClusterOptions | (() => ClusterOptions | PromiseLike<ClusterOptions>) = {},
): SharedCluster {
  let found: Promise<[Slot<Cluster>, ClusterOptions]> | undefined
  let joined: Promise<Cluster> | undefined
  /** An asynchronous source may have no secret now, and a valid one at the next call. */
  let isSecretFetched = false

  const forget = (error: unknown): never => {
    found = joined = undefined
    if (isSecretFetched && error instanceof InvalidOptionError && error.option === 'secret')
      Object.assign(error, { retriable: true })
    throw error
  }
  const find = async (): Promise<[Slot<Cluster>, ClusterOptions]> => {
    const given = typeof options === 'function' ? options() : options
    isSecretFetched = 'then' in Object(given)
    const input = await given
    checkClusterOptions(input)
    isSecretFetched &&= 'secret' in input
    const { group = DEFAULT_GROUP } = input
    const slot = slots.get(group) ?? {}
    slots.set(group, slot)
    return [slot as Slot<Cluster>, input]
  }
  const join = async (): Promise<Cluster> => {
    if (isNextBuild()) {
      throw new InvalidStateError(
        'a running server',
        '`next build`, which must not join the group. Ask for the cluster in a request, after `await connection()`',
      )
    }
    const cluster = await memberOf(...(await (found ??= find())))
    Object.defineProperty(shared, 'name', { value: cluster.name })
    withoutContext(() => pubsubs.joined(cluster.channel))
    return cluster
  }
  const stop = async (): Promise<Cluster | undefined> => await stopSlot((await (found ??= find()).catch(forget))[0])
  const leave = async (): Promise<void> => await (await stop())?.leave()
  const cluster = (): Promise<Cluster> => (joined ??= join().catch(forget).finally(watchPortConflict(mayBeOfMember)))
  const withoutMember = new BeforeLeave()
  const pubsubs = new EarlyPubSubs(cluster)
  const shared: SharedCluster = Object.assign(cluster, {
    async drain(drainOptions?: DrainOptions) {
      const { requestTimeoutMs, signal } = resolveDrainOptions(drainOptions)
      const member = await stop()
      if (member !== undefined) return await member.drain(drainOptions)
      withoutMember.offer(drainOptions ?? {})
      return void (await withoutMember.run(new HoldingClock(), requestTimeoutMs, signal))
    },
    drainOnSignal,
    leave,
    [Symbol.asyncDispose]: leave,
    pubsub: <T>(name: string, unknown?: object) => pubsubs.open(name, unknown, !isNextBuild()) as PubSub<T>,
  })
  explainClusterMembers(shared)
  return shared
}

/** The application listens before the join has found the other members, or even has its options. */
function mayBeOfMember(port: number): string | undefined {
  const { first, count } = DEFAULT_PORTS
  return port >= first && port < first + count
    ? `Another member may use it: by default, each takes the first free port from ${first} on`
    : undefined
}

function memberOf(slot: Slot<Cluster>, options: ClusterOptions): Promise<Cluster> {
  // A hash, because the options hold the secret.
  const optionsHash = createHash('sha256')
    .update(JSON.stringify(dataOf(options, 3)))
    .digest('hex')
  if (slot.member === undefined) {
    if (slot.isStopped) throw new SessionUnavailableError('This process is stopping, and does not join the group')
    slot.member = { mode: modeOf(options), joined: createCluster(options), optionsHash }
    slot.member.joined.then(
      cluster => watchSlot(slot, cluster),
      () => (slot.member = undefined),
    )
  } else if (slot.member.optionsHash !== optionsHash) {
    slot.member.optionsHash = optionsHash
    warn(
      'TRIBELINE_OPTIONS_CHANGED',
      `The options for group ${options.group ?? DEFAULT_GROUP} have changed. They apply after a restart of this process.`,
    )
  }
  stopSignals.update()
  return slot.member.joined
}

/** The plain data in a value. Functions and instances are new after each reload, so they cannot be compared. */
function dataOf(value: unknown, depth: number): unknown {
  if (typeof value === 'function') return null
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return String(value)
  if (depth === 0 || (!Array.isArray(value) && value.constructor?.name !== 'Object')) return null
  return Object.keys(value)
    .sort()
    .map(name => [name, dataOf(Reflect.get(value, name), depth - 1)])
}
