import { InvalidOptionError } from '../base/errors.js'
import { accepted, checkNames, type RulesOf, resolve, wholeNumber } from '../base/options.js'
import type { OutboxOptions } from '../replication/outbox.js'
import type { SessionStorage } from '../replication/record-persistence.js'
import type { SessionHome } from '../sessions/contract/session-backend.js'
import {
  type DeltaManagerOptions,
  MANAGER_NAMES,
  resolveDeltaManagerOptions,
} from '../sessions/session/delta-manager-options.js'
import { LIMIT_NAMES, resolveLimitOptions, type SessionLimitOptions } from '../storage/limit/limit-options.js'
import {
  BACKUP_COPIES_MAX,
  PLACEMENT_NAMES,
  resolvePlacement,
  type SessionPlacement,
  type SessionPlacementOptions,
} from '../storage/placement/placement-options.js'

/** When the other members get changes. */
export interface BackupTimeOptions {
  /**
   * Collects changes for up to this many milliseconds, 0 to 60,000, and then sends them together (JEUS: check-to). This
   * saves CPU. If this member dies, the changes that it has not sent are lost. Default: 0, each change is sent at once.
   */
  readonly backupIntervalMs?: number
  /** Sends collected changes as soon as this many sessions have changed (JEUS: backup-trigger). Default: 0, it does not. */
  readonly backupTrigger?: number
}

/** The options `sessions` of `createCluster`. */
export interface SessionsOptions
  extends DeltaManagerOptions,
    SessionPlacementOptions,
    SessionLimitOptions,
    BackupTimeOptions {
  /** The backend: the result of `postgresHome`, `redisHome` or `tomcatHome`. Default: the members store them. */
  readonly home?: SessionHome
  /**
   * Also persists the sessions on this member's disk, so that they outlive the end of all members: `diskStorage` of
   * `tribeline/disk`. Default: memory only.
   */
  readonly storage?: SessionStorage
  /**
   * A member serves sessions only while it is up to date with this many members, itself included. Members with `weight` 0 do not
   * count. A write that is short of `copies` then fails. By default `copies` is one less than this, and `backupCopies` the same.
   * Default: 0, it always serves.
   */
  readonly quorum?: number
}

/** The same options, checked and with defaults filled in. */
export interface ResolvedSessionsOptions {
  readonly sessions: Required<DeltaManagerOptions>
  readonly placement: SessionPlacement
  readonly limit: Required<SessionLimitOptions>
  /** Undefined: each change is sent at once. */
  readonly collecting: OutboxOptions | undefined
  /** Undefined: the members store the sessions. */
  readonly home: SessionHome | undefined
  /** See `BackendContext`. */
  readonly ackTimeoutMs?: number | undefined
  /** Undefined: the sessions end with the last member. */
  readonly storage: SessionStorage | undefined
  /** Unset: a member always serves. */
  readonly quorum?: number
}

/** The rules for {@link BackupTimeOptions}. */
export const TIME_RULES: RulesOf<Required<BackupTimeOptions>> = {
  backupIntervalMs: wholeNumber(0, 0, 60_000),
  backupTrigger: wholeNumber(0, 0, 1_000_000),
}
const QUORUM_RULE = wholeNumber(0, 0, 1_024)
const TIME_NAMES = Object.keys(TIME_RULES)

/** The names in the option `sessions`. */
export const SESSIONS_NAMES: readonly string[] = [
  ...MANAGER_NAMES,
  ...PLACEMENT_NAMES,
  ...TIME_NAMES,
  ...LIMIT_NAMES,
  'home',
  'storage',
  'quorum',
]

/** Checks the options `sessions`. `hostName`: the default of `location`. Throws an InvalidOptionError. */
export function resolveSessionsOptions(given: SessionsOptions, hostName: string): ResolvedSessionsOptions {
  checkNames(given, SESSIONS_NAMES, 'sessions.')
  const home = homeOf(given)
  const storage = storageOf(given)
  const part = (names: readonly string[]): object =>
    Object.fromEntries(Object.entries(given).filter(([name]) => names.includes(name)))
  const { copies, ack, ackTimeoutMs, backupCopies }: SessionsOptions = given
  const collecting = collectingOf(part(TIME_NAMES), ack)
  const quorum = quorumOf(given)
  // A write that a quorum has is also on a member of any other majority.
  const managing = { ...part(MANAGER_NAMES), ...(quorum > 1 && { copies: copies ?? quorum - 1 }) }
  const sessions = resolveDeltaManagerOptions(collecting === undefined ? managing : { ...managing, ack: 'none' })
  // With one backup more than a write needs, the loss of an owner or a link fails no write.
  const spare = quorum > 1 &&
    given.manager === 'backup' && { backupCopies: backupCopies ?? Math.min(quorum, BACKUP_COPIES_MAX) }
  const placement = resolvePlacement({ ...part(PLACEMENT_NAMES), ...spare }, copies ?? 0, hostName)
  // A given number of copies was checked. The default becomes smaller if there are no backups.
  const copiesMax = placement.options?.backupCopies ?? Infinity
  const isTooMany = sessions.copies !== 'all' && sessions.copies > copiesMax
  return {
    sessions: isTooMany ? { ...sessions, copies: copiesMax } : sessions,
    placement,
    limit: resolveLimitOptions(part(LIMIT_NAMES)),
    collecting,
    home,
    storage,
    ...(home !== undefined && { ackTimeoutMs }),
    ...(quorum > 0 && { quorum }),
  }
}

/** Refuses the options for partitions, limits and collected changes, because they have no meaning with another backend. */
function homeOf(given: SessionsOptions): SessionHome | undefined {
  const { home, copies, expireSessionsOnShutdown } = given
  if (home === undefined) return undefined
  if (typeof home?.open !== 'function')
    throw new InvalidOptionError('sessions.home', 'the result of postgresHome, redisHome or tomcatHome', home)
  const odd = [...PLACEMENT_NAMES, ...TIME_NAMES, ...(home.isInMembers ? [] : LIMIT_NAMES)].find(
    name => given[name as keyof SessionsOptions] !== undefined,
  )
  if (odd !== undefined) {
    throw new InvalidOptionError(`sessions.${odd}`, 'left out with sessions.home', given[odd as keyof SessionsOptions])
  }
  if (expireSessionsOnShutdown === true) {
    throw new InvalidOptionError('sessions.expireSessionsOnShutdown', 'false with sessions.home', true)
  }
  if (copies === 'all' && !home.isInMembers)
    throw new InvalidOptionError('sessions.copies', 'a number with sessions.home', copies)
  if (Number(copies) > (home.copiesMax ?? Number.POSITIVE_INFINITY))
    throw new InvalidOptionError('sessions.copies', `at most ${home.copiesMax} with this sessions.home`, copies)
  return home
}

function quorumOf({ quorum = 0, home, ack, copies, backupIntervalMs }: SessionsOptions): number {
  if (accepted(QUORUM_RULE, quorum, 'sessions.quorum') === 0) return 0
  const refuse = (reason: string): never => {
    throw new InvalidOptionError('sessions.quorum', `left out ${reason}`, quorum)
  }
  if (home !== undefined) refuse('with sessions.home, because the members do not decide alone what is stored')
  if (ack === 'none' || copies === 0 || backupIntervalMs)
    refuse("if writes wait for no copy (sessions.ack 'none', copies 0 or backupIntervalMs)")
  return quorum
}

function storageOf({ storage, home, manager, ack }: SessionsOptions): SessionStorage | undefined {
  if (storage === undefined) return undefined
  if (typeof storage?.open !== 'function') {
    throw new InvalidOptionError('sessions.storage', 'the result of diskStorage', storage)
  }
  if (home !== undefined) throw new InvalidOptionError('sessions.storage', 'left out with sessions.home', storage)
  if (manager === 'backup' && ack === 'stored') {
    throw new InvalidOptionError('sessions.ack', "'none', 'received' or 'applied' with manager 'backup'", ack)
  }
  return storage
}

function collectingOf(given: BackupTimeOptions, ack: DeltaManagerOptions['ack']): OutboxOptions | undefined {
  const { backupIntervalMs: intervalMs, backupTrigger: records } = resolve(TIME_RULES, given, 'sessions.')
  if (intervalMs === 0 && records > 0) {
    throw new InvalidOptionError('sessions.backupIntervalMs', 'above 0, because sessions.backupTrigger is', intervalMs)
  }
  if (intervalMs > 0 && ack !== undefined && ack !== 'none') {
    throw new InvalidOptionError('sessions.ack', "'none' with sessions.backupIntervalMs, which lets nobody wait", ack)
  }
  return intervalMs === 0 ? undefined : { intervalMs, records }
}
