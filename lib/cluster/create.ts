import { Buffer } from 'node:buffer'
import { watchExit } from '../base/exit-watch.js'
import { Log } from '../base/log.js'
import { withoutContext } from '../base/runtime/no-context.js'
import type { Clock, Runtime } from '../base/runtime/runtime.js'
import { Scheduler } from '../base/runtime/scheduler.js'
import { held } from '../base/runtime/time-limit.js'
import { Channel } from '../channel/channel.js'
import type { MembershipOptions } from '../channel/channel-options.js'
import type { Member } from '../channel/membership/member.js'
import { refuseUnexpanded } from '../channel/security/secrets.js'
import { RemoteMaps } from '../state/remote-maps.js'
import { Cluster } from './cluster.js'
import { ClusterLog } from './cluster-log.js'
import {
  type ClusterOptions,
  checkClusterOptions,
  type ResolvedClusterOptions,
  resolveClusterOptions,
} from './cluster-options.js'
import { modeOf, optionsFor, runtimeFor, warnOfMode } from './modes.js'
import { warnOfFolder } from './persist-warnings.js'
import { type Alternatives, choicesError, missingChoices } from './required-choices.js'
import { activeListeners } from './signal-conflicts.js'
import { EXIT_CODES } from './stop-signals.js'

type Role = Pick<Member, 'isGuest' | 'isClient' | 'isSessionServer'> & {
  readonly isCommand?: boolean
  readonly flags?: Alternatives | undefined
}

interface Parts {
  readonly runtime: Runtime
  readonly channel: Channel
  readonly resolved: ResolvedClusterOptions
  /** As the application has set them, whatever the mode. */
  readonly membership: MembershipOptions
}

/**
 * Joins the group, and resolves when this member can serve sessions. With full replication (the default), it has then
 * copied all sessions. With `sessions.manager: 'backup'` it holds only its share, and with a database it loads them on demand.
 * If it has found the folder of `persist` empty, it also waits up to 10 s until that has the copy.
 *
 * It waits up to `replication.stallFenceTimeoutMs` for the latest writes of the other members. If it finds no other member,
 * it starts alone after `replication.joinTimeoutMs`, or after `replication.discoveryTimeoutMs` while a DNS lookup or a peer
 * has not responded.
 *
 * @throws {InvalidOptionError} if `secret` is missing, or `membership` or `persist` with `NODE_ENV=production`
 * @throws {InvalidOptionError} for an unknown name or a value that is not allowed, or if `sessions.partitions`,
 *   `backupCopies` or `backupChoice` differs from the other members
 * @throws {InvalidOptionError} if this process cannot write the folder of `persist` or `sessions.storage`
 * @throws {ListenError} if no port in the range is free, or if the address or multicast interface does not belong to
 *   this host
 *
 * @example
 * ```ts
 * import { createCluster, readSecrets } from 'tribeline'
 *
 * const cluster = await createCluster({ group: 'shop', secret: readSecrets(process.env.CLUSTER_SECRET) })
 * console.log(cluster.members.map(member => member.name))
 * ```
 */
export async function createCluster(options: ClusterOptions = {}): Promise<Cluster> {
  return await withoutContext(join, options, {})
}

/** As {@link createCluster}, for `tribeline server`. `flags`: what its errors offer for missing options. */
export function createSessionServer(options: ClusterOptions, flags?: Alternatives): Promise<Cluster> {
  return join({ ...options, mode: 'member' }, { isSessionServer: true, flags })
}

/** As {@link createChannel}, for the other commands. */
export function createCommandChannel(options: ClusterOptions): Channel {
  return channelOf({ ...options, mode: 'member' }, { isGuest: true, isClient: true, isCommand: true }).channel
}

async function join(options: ClusterOptions, role: Role): Promise<Cluster> {
  const parts = channelOf(options, role)
  if (options.runtime !== undefined) return await start(parts)
  const isClient = parts.resolved.mode === 'client'
  const unwatchJoin = watchExit(() => (isClient ? 'before it has joined, so the servers get nothing of it' : undefined))
  const started = start(parts)
  catchEarlyStop(parts.runtime.clock, started)
  const cluster = await started.finally(unwatchJoin)
  const unwatch = watchExit(() => (cluster.hasUnconfirmedWrites ? 'with writes that are not confirmed' : undefined))
  return cluster.on('stateChanged', state => state === 'left' && unwatch())
}

async function start({ runtime, channel, resolved: given, membership }: Parts): Promise<Cluster> {
  const hasFolder = (given.persist ?? given.storage?.checkFolder) !== undefined
  const resolved = hasFolder ? await withFolder(given, runtime) : given
  const remoteMaps = resolved.storage && new RemoteMaps(channel)
  channel.setJoining(true)
  await channel.start()
  const cluster = new Cluster(runtime, channel, resolved, remoteMaps)
  try {
    await held(runtime.clock, cluster.ready)
  } catch (error) {
    await cluster.leave()
    throw error
  }
  // No message is read before the caller has continued.
  channel.setJoining(false)
  warnOfMode(resolved, membership, channel.hosts.length)
  const mayHavePending = resolved.mode === 'client' || (resolved.storage ?? resolved.home) !== undefined
  if (runtime.clock.hold !== undefined && mayHavePending) leaveBeforeExit(cluster)
  return cluster
}

/** Checks the folder before the member joins. Adds the storage for `persist`, whose code other applications need not load. */
async function withFolder(options: ResolvedClusterOptions, runtime: Runtime): Promise<ResolvedClusterOptions> {
  const { persist: path } = options
  try {
    await options.storage?.checkFolder?.()
    if (path === undefined) return options
    const { persistStorage } = await import('../storage/disk/persist-storage.js')
    const storage = await persistStorage({ ...options.persistLimits, path }, options.channel, runtime)
    warnOfFolder(path)
    return { ...options, storage }
  } catch (error) {
    options.log?.end()
    throw error
  }
}

/** Finishes the writes that nobody has awaited, when the process has nothing else to do. */
function leaveBeforeExit(cluster: Cluster): void {
  const leave = (): void => void cluster.leave()
  process.once('beforeExit', leave)
  cluster.signal.addEventListener('abort', () => process.off('beforeExit', leave))
}

/**
 * Creates a channel without sessions, for applications that only need members and messages. Call its `start()` to join.
 *
 * @throws {InvalidOptionError} for an unknown name or a value that is not allowed, without a `secret`, and without `membership`
 *   if `NODE_ENV` is `production`
 *
 * @example
 * ```ts
 * import { createChannel } from 'tribeline'
 *
 * const channel = createChannel({ group: 'chat', secret })
 * channel.on('message', (value, from) => console.log(from.name, value))
 * channel.on('memberAdded', member => console.log(`${member.name} joined`))
 * await channel.start()
 * ```
 */
export function createChannel(options: Omit<ClusterOptions, 'sessions' | 'replication'> = {}): Channel {
  const { runtime, channel, resolved } = channelOf(options, { isGuest: true })
  // Its listeners keep it alive.
  if (resolved.log !== undefined) new ClusterLog(runtime.clock, channel, resolved.channel.group, resolved.log)
  return channel
}

function refuseUnsafe(options: ClusterOptions, { isGuest, isCommand, flags }: Role): void {
  // Commands only visit a group, and must reach it however it is set up.
  if (isCommand === true) return
  const missing = missingChoices(options, isGuest)
  if (missing.length > 0) throw choicesError(missing, options, flags)
  refuseUnexpanded(options.secret)
}

function channelOf(options: ClusterOptions, role: Role): Parts {
  checkClusterOptions(options)
  const mode = modeOf(options)
  const runtime = runtimeFor(mode, options.runtime)
  const suffix = Buffer.from(runtime.random.bytes(4)).toString('hex')
  // First, because the other options can cause warnings.
  const log = Log.open(options.logger, runtime.clock)
  const stopped = (): void => log?.end()
  try {
    // A wrong option is reported first, because it may be a misspelled choice. But an unset secret belongs to the missing ones.
    if ('secret' in options && (options.secret ?? '') === '') refuseUnsafe({ ...options, mode }, role)
    const ofServer = resolveClusterOptions({ ...options, mode }, `node-${suffix}`, runtime.network.hostName)
    refuseUnsafe({ ...options, mode }, role)
    const resolved = { ...optionsFor(mode, ofServer, suffix), log }
    const isHost = role.isGuest !== true && resolved.channel.isGuest !== true
    const hasNoWeight = isHost && resolved.placement?.place.weight === 0
    const { frequency, dropTime, ringAbove, tickMs, touchFlushMs } = { ...options.membership, ...options.replication }
    const hasDefaultTiming = (frequency ?? dropTime ?? ringAbove) === undefined
    // These periods hold at all times if they are given.
    if ((tickMs ?? touchFlushMs) !== undefined) Scheduler.of(runtime.clock).wake(Infinity)
    const { flags, ...marks } = role
    const channel = new Channel(
      { runtime, isSimulated: options.runtime !== undefined, stopped },
      { ...resolved.channel, ...marks, hasNoWeight, hasDefaultTiming },
    )
    return { runtime, channel, resolved, membership: ofServer.channel.membership }
  } catch (error) {
    stopped()
    throw error
  }
}

/**
 * Linux drops a signal to process 1 of a container if it has no listener, and applications add theirs after the start. So SIGTERM
 * ends a starting member, as it does in any other process. This listener must not stay, because signal-exit acts only without others.
 */
function catchEarlyStop(clock: Clock, started: Promise<unknown>): void {
  if (process.pid !== 1 || activeListeners('SIGTERM') > 0) return
  const events: NodeJS.EventEmitter = process
  const stop = (): void => process.exit(EXIT_CODES.SIGTERM)
  const remove = (): void => void events.off('SIGTERM', stop).off('newListener', listenerAdded)
  const listenerAdded = (): void => queueMicrotask(() => activeListeners('SIGTERM') > 1 && remove())
  events.on('SIGTERM', stop).on('newListener', listenerAdded)
  // One turn later, so that a pending signal still reaches a listener that the application adds at once.
  const removeSoon = (): void => clock.soon(remove)
  started.then(removeSoon, removeSoon)
}
