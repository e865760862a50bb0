import { pm2Settings } from '../base/runtime/node-supervisor.js'
import type { Clock, Runtime, Timer } from '../base/runtime/runtime.js'
import { listed } from '../base/warnings.js'
import type { Channel } from '../channel/channel.js'
import type { StartupProblem } from '../http/service/readiness.js'
import type { Readiness } from '../replication/repair/readiness.js'
import type { ClusterLog } from './cluster-log.js'
import type { SessionLayer } from './session-layer.js'
import { problemOf } from './startup-problems.js'

/** Below this, a handover of many sessions on a busy host may not finish. */
const KILL_TIMEOUT_MIN_MS = 5_000

const REPORT_AFTER_MS = 5_000
/** After a disk read, the members exchange digests before the copy begins. No progress shows in that time. */
const AFTER_READ_MS = 2_000
const READ_POLL_MS = 250
/** By this time after the start, the application has installed its signal handlers. */
const CHECK_MS = 1_000
const SLOW_START =
  'This is normal while members start together on a busy host. If it lasts, run "tribeline doctor" to check addresses and firewalls'

/** Reports what a slow start waits for, if the member starts without some peers, and why it is not ready afterwards. */
export class StartWatch {
  readonly #clock: Clock
  readonly #layer: SessionLayer
  readonly #channel: Channel
  readonly #log: ClusterLog
  readonly #readiness: Readiness
  readonly #isSupervised: boolean
  #hadSilentPeer = false
  #isSlow = false
  /** The result of {@link progressOf} at the last check. */
  #progress = 0
  #timer: Timer
  #readTimer: Timer | undefined
  #readEndedAtMs: number | undefined
  readonly #noteSilent = (): void => void (this.#hadSilentPeer = true)

  constructor({ clock, supervisor }: Runtime, layer: SessionLayer, channel: Channel, log: ClusterLog) {
    const { scope } = layer.replicated
    this.#clock = clock
    this.#isSupervised = supervisor !== undefined
    this.#layer = layer
    this.#channel = channel
    this.#log = log
    this.#readiness = scope.replica.readiness
    channel.on('memberSilent', this.#noteSilent)
    const check = (): void => {
      this.#isSlow = true
      const sessions = layer.sessions.size
      if (this.#advances || this.#hasJustRead)
        log.record('TRIBELINE_STARTING', `is starting: it waits for ${this.waitsFor}`, { sessions })
      else log.warn('TRIBELINE_WAITING', `has not started: it waits for ${awaitedAtStart(layer, channel)}`)
      this.#progress = progressOf(layer)
      this.#timer = clock.setTimer(REPORT_AFTER_MS, check)
    }
    this.#timer = clock.setTimer(REPORT_AFTER_MS, check)
    if (layer.storage !== undefined) this.#watchRead()
    scope.onAwait = (phase, peers) => {
      const response = `a response from ${listed(peers)}`
      const effect = 'It may lack sessions, so requests with an unknown session id get 503 for now'
      if (phase === 'started') log.warn('TRIBELINE_INCOMPLETE', `starts without ${response}. ${effect}`)
      else if (!this.#advances)
        log.warn('TRIBELINE_WAITING', `has not started: it waits for ${response}. ${SLOW_START}`)
    }
    this.#readiness.begin(layer.backend.readiness, {
      ready: () =>
        log.record('TRIBELINE_READY', 'is ready', { sessions: layer.sessions.size, peers: channel.hosts.length }),
      lost: donors =>
        log.warn(
          'TRIBELINE_DATA_LOST',
          `lacks sessions, because ${listed(donors)} went away before the state transfer had finished`,
        ),
    })
  }

  /** Undefined in the first seconds, and after the start. */
  get waitsFor(): string | undefined {
    if (!this.#isSlow) return undefined
    const { size } = this.#layer.sessions
    return awaitedAtStart(this.#layer, this.#channel) + (size > 0 ? ` (sessions so far: ${size})` : '')
  }

  /** If another member reads the shared folder, that member warns when its reading stalls, unless its whole process does. */
  get #advances(): boolean {
    const { folder } = this.#layer.replicated.scope.replica.kept
    const isPeerReading = folder.delaysStart && folder.mayBeHeldByPeer && !this.#hadSilentPeer
    return isPeerReading || progressOf(this.#layer) !== this.#progress
  }

  /** Whether this process, or the one with the lock of its folder, has yet to read the sessions. */
  get #awaitsRead(): boolean {
    const { storage, replicated } = this.#layer
    return storage?.isReading === true || replicated.scope.replica.kept.folder.delaysStart
  }

  get #hasJustRead(): boolean {
    const now = this.#clock.monotonic()
    return this.#readTimer !== undefined && !this.#awaitsRead && now - (this.#readEndedAtMs ?? now) < AFTER_READ_MS
  }

  #watchRead(): void {
    this.#readTimer = this.#clock.setTimer(READ_POLL_MS, () => {
      this.#readEndedAtMs = this.#awaitsRead ? undefined : (this.#readEndedAtMs ?? this.#clock.monotonic())
      this.#watchRead()
    })
  }

  /** Whose response or disk a ready member still awaits. With a database, no session depends on them. */
  get stillAwaits(): string | undefined {
    const { backend, replicated } = this.#layer
    if (backend.readiness === undefined || this.#readiness.unreadyFor !== undefined) return undefined
    const { awaitedPeers, isAwaitingPeers, kept } = replicated.scope.replica
    const names = [...(isAwaitingPeers ? awaitedPeers : []), ...(kept.awaited.isInDoubt ? kept.awaited.missing : [])]
    return names.length > 0 ? listed(names) : undefined
  }

  get problem(): StartupProblem | undefined {
    const obstacle = this.#readiness.unreadyFor
    return obstacle && problemOf(obstacle)
  }

  /** Call when the member starts to serve. */
  started(): void {
    this.stop()
    this.#warnOfMissingCopies()
    this.#readiness.started()
    const first = this.problem?.reason
    this.#timer = this.#clock.setTimer(CHECK_MS, () => {
      this.#warnOfPm2()
      this.#warnWhileNotReady(first)
    })
  }

  stop(): void {
    this.#channel.off('memberSilent', this.#noteSilent)
    this.#timer.cancel()
    this.#readTimer?.cancel()
    this.#isSlow = false
  }

  /** A problem counts if two checks in a row find it. To wait for listed peers is normal at a first start. */
  #warnWhileNotReady(before: string | undefined): void {
    if (this.problem === undefined) return
    const { reason, detail, remedy } = this.problem
    if (reason === before && reason !== 'discovering')
      this.#log.warn('TRIBELINE_NOT_READY', `is not ready, because ${detail}. ${remedy}`, { reason })
    this.#timer = this.#clock.setTimer(CHECK_MS, () => this.#warnWhileNotReady(reason))
  }

  #warnOfPm2(): void {
    const {
      backend: { readiness },
      storage,
    } = this.#layer
    const { local, hosts } = this.#channel
    if (!this.#isSupervised || storage !== undefined || readiness?.ownsSessions(local.id) !== true) return
    if (hosts.some(({ id, host }) => host !== local.host && readiness.ownsSessions(id))) return
    const risks = pm2Risks()
    if (risks.length > 0)
      this.#log.warn('TRIBELINE_PM2', `may lose its sessions in a reload by PM2. ${risks.join('. ')}`)
  }

  #warnOfMissingCopies(): void {
    const { topology, store } = this.#layer.backend
    const placement = topology.placement()
    if (placement === undefined || this.#channel.local.isClient || (store.ready && placement.incomplete === 0)) return
    const lack =
      placement.incomplete === 0
        ? 'its own copies are not complete'
        : `${placement.incomplete} of ${placement.partitions} partitions lack copies`
    const awaited = awaitedAtStart(this.#layer, this.#channel)
    const effect = 'It serves the sessions that it can reach'
    this.#log.warn('TRIBELINE_INCOMPLETE', `starts although ${lack}. It has waited in vain for ${awaited}. ${effect}`)
  }
}

/** A number that changes while a copy or a disk read advances. Sessions that peers create meanwhile do not change it. */
function progressOf({ backend, replicated, sessions, storage }: SessionLayer): number {
  const read = storage?.isReading === true ? sessions.size : 0
  return read + replicated.scope.replica.transferProgress + (backend.transferProgress ?? 0)
}

/** What a member that has not started waits for, as the end of a sentence. */
function awaitedAtStart(
  { backend: { topology }, replicated, storage }: SessionLayer,
  { local, hosts }: Channel,
): string {
  const { replica } = replicated.scope
  if (storage?.isReading === true) return replicated.otherHosts.own.waitsFor ?? 'its disk to be read'
  if (replica.kept.folder.delaysStart)
    return (
      replicated.otherHosts.own.waitsFor ??
      'the sessions of the process that has the lock of its folder (option persist)'
    )
  const disks = replica.kept.awaited.pending
  if (disks.length > 0) return `${listed(disks)}, whose disk may have newer sessions (option awaitMembersMs)`
  if (replica.ready && topology.foreign !== undefined) {
    const { product, members } = topology.foreign.status()
    return `the sessions of the ${product} cluster${members.length === 0 ? '' : ` (${listed(members.map(({ address }) => address))})`}`
  }
  if (!replica.ready && replica.awaitedPeers.length > 0) return `a response from ${listed(replica.awaitedPeers)}`
  const unreached = topology.unreached?.() ?? []
  if (unreached.length > 0) return `a working link between ${local.name} and ${listed(unreached)}`
  const owners = [local, ...hosts].filter(({ id }) => topology.weightOf?.(id) !== 0)
  if (owners.length === 0) return 'a session server, because it knows no member with a sessions.weight above 0'
  const donors = (replica.ready ? owners : hosts).filter(({ id }) => id !== local.id).map(({ name }) => name)
  if (donors.length === 0) return 'other members to respond'
  // Members that start together have nothing to copy.
  if (!replica.ready && replica.transferProgress === 0) return `a response from ${listed(donors)}`
  return `${listed(donors)} to respond and to finish copying`
}

/** Why `pm2 reload` is likely to lose sessions that are only in the memory of this host, each with its remedy. */
function pm2Risks(): string[] {
  const settings = pm2Settings()
  if (settings === undefined) return []
  const { isClusterMode, killTimeoutMs, signal } = settings
  if (!isClusterMode)
    return ["In fork mode, PM2 stops the old process before it starts the new one: set exec_mode to 'cluster'"]
  const risks: string[] = []
  if (process.listenerCount(signal) === 0)
    risks.push(`Nothing handles ${signal}: call drainOnSignal(), or cluster.drain() in a handler of your own`)
  if (killTimeoutMs < KILL_TIMEOUT_MIN_MS)
    risks.push(`A kill_timeout of ${killTimeoutMs} ms is too short for many sessions or a busy host: set it to 30000`)
  return risks
}
