import { InvalidOptionError } from '../../base/errors.js'
import { accepted, oneOf, type RulesOf, resolve, text, wholeNumber } from '../../base/options.js'
import type { Place, PlacementOptions } from './placement.js'

/** Options that say which members own which sessions. Members must agree on the first four. */
export interface SessionPlacementOptions {
  /**
   * `delta`: every member owns every session. `backup`: a primary and `backupCopies` other members own it, and the others
   * load it when a request needs it. Default: `delta`.
   */
  readonly manager?: 'delta' | 'backup'
  /** How many members besides the primary own each session, 0 to 8. Default: 1. */
  readonly backupCopies?: number
  /**
   * `spread`: the backups of a member's sessions are stored on many members. `paired`: all of them are stored on the same ones. Default:
   * `spread`.
   */
  readonly backupChoice?: 'spread' | 'paired'
  /** Into how many partitions the sessions are divided, 1 to 1,024. Each one moves as a whole. Default: 128. */
  readonly partitions?: number
  /** This member's share of the sessions, compared with other members, 0 to 1,000. 0: it owns none. Default: 1. */
  readonly weight?: number
  /** Backups are stored in another group than their primary if there is one. Default: the `location`. */
  readonly replicationGroup?: string
  /** If set, the backups of this member's sessions are stored in this replication group if it has members. Default: not set. */
  readonly backupGroup?: string
  /** Members with the same location can fail together. Default: the name of this host. */
  readonly location?: string
  /** Size of the near cache: how many sessions of other members stay here after a request accessed them. Default: 10,000. */
  readonly cachedSessions?: number
}

/** All of these options, with defaults filled in. */
export interface SessionPlacement {
  readonly place: Omit<Place, 'name'>
  /** Undefined with `manager: 'delta'`: other members may have some. */
  readonly options: PlacementOptions | undefined
  readonly cachedSessions: number
}

type Resolved = Required<SessionPlacementOptions>

/** Both forms fit into an announcement. */
const NAME = /^([^\p{Cc}]{0,64}|[\w.-]{0,253})$/u
const NAME_EXPECTED = 'a text of 1 to 64 letters, or the name of a host'

/** The limit of `backupCopies`. */
export const BACKUP_COPIES_MAX = 8

const RULES: RulesOf<Resolved> = {
  manager: oneOf('delta', 'delta', 'backup') as RulesOf<Resolved>['manager'],
  backupCopies: wholeNumber(1, 0, BACKUP_COPIES_MAX),
  backupChoice: oneOf('spread', 'spread', 'paired') as RulesOf<Resolved>['backupChoice'],
  partitions: wholeNumber(128, 1, 1_024),
  weight: wholeNumber(1, 0, 1_000),
  replicationGroup: text('', NAME, NAME_EXPECTED),
  backupGroup: text('', NAME, NAME_EXPECTED),
  location: text('', NAME, NAME_EXPECTED),
  // Sessions that arrive in one read must all fit, or one is gone before its request begins.
  cachedSessions: wholeNumber(10_000, 1_000, 10_000_000),
}

/** Checks a weight. Throws an InvalidOptionError. */
export function checkWeight(weight: unknown): void {
  accepted(RULES.weight, weight, 'weight')
}

/** The defaults of these options. */
export const PLACEMENT_DEFAULTS: Resolved = resolve<Resolved>(RULES, {})
/** Their names. */
export const PLACEMENT_NAMES: readonly (keyof Resolved)[] = Object.keys(RULES) as (keyof Resolved)[]

/** An error that names the first option that differs from the other members. Undefined: all are equal. */
export function differenceOf(own: PlacementOptions, others: PlacementOptions): InvalidOptionError | undefined {
  const name = (['partitions', 'backupCopies', 'backupChoice'] as const).find(one => own[one] !== others[one])
  if (name === undefined) return undefined
  return new InvalidOptionError(`sessions.${name}`, `${others[name]}, as on the other members`, own[name])
}

/** Checks the options. `copies`: how many members have to acknowledge a write. Throws an InvalidOptionError. */
export function resolvePlacement(
  given: SessionPlacementOptions,
  copies: number | 'all',
  hostName: string,
): SessionPlacement {
  const { manager, backupCopies, backupChoice, partitions, cachedSessions, ...own } = resolve<Resolved>(
    RULES,
    given,
    'sessions.',
  )
  const location = own.location || hostName
  if (manager === 'delta') {
    const odd = PLACEMENT_NAMES.find(name => name !== 'manager' && name !== 'location' && given[name] !== undefined)
    if (odd !== undefined)
      throw new InvalidOptionError(`sessions.${odd}`, "left out without manager: 'backup'", given[odd])
    return {
      place: { weight: 1, location, replicationGroup: location, holdsAll: true },
      options: undefined,
      cachedSessions,
    }
  }
  if (copies !== 'all' && copies > backupCopies) {
    throw new InvalidOptionError('sessions.copies', `at most sessions.backupCopies (${backupCopies})`, copies)
  }
  const { weight, replicationGroup, backupGroup } = own
  return {
    place: {
      weight,
      location,
      replicationGroup: replicationGroup || location,
      ...(backupGroup === '' ? {} : { backupGroup }),
    },
    options: { partitions, backupCopies, backupChoice },
    cachedSessions,
  }
}
