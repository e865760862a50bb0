import {
  accepted,
  custom,
  flag,
  type Given,
  oneOf,
  pick,
  type RulesOf,
  resolve,
  text,
  wholeNumber,
} from '../../base/options.js'
import { COPIES_RULE, RECEIPT_TIMEOUT_RULE } from '../../channel/receipt-rules.js'
import type { AckMode } from '../../channel/topic.js'
import type { AttributeScopeOptions } from './attribute-scope.js'
import { type AttributeFilter, isAttributeFilter } from './local-rule.js'
import { isMergeStrategy, MERGE_EXPECTED, type MergeStrategy } from './merge-strategy.js'
import type { ChangeDetection } from './session-delta.js'
import { MAX_INTERVAL_SECONDS } from './session-numbers.js'

/** Options of the sessions. The first three have the names of Tomcat's. */
export interface DeltaManagerOptions extends AttributeScopeOptions {
  /** Seconds without access after which a session expires. 0 or less: never. Default: 1,800. */
  readonly maxInactiveInterval?: number
  /** Whether all sessions end, on every member, when this member stops. Default: false. */
  readonly expireSessionsOnShutdown?: boolean
  /** Whether listeners on this member also get events that other members caused. Default: true. */
  readonly notifyListenersOnReplication?: boolean
  /**
   * What a write waits for. `applied`: another member has it in its memory. `received`: another member has received it.
   * `stored`: it is on this member's disk and on that of another member, which needs `sessions.storage`. `none`: nothing.
   * Default: `applied`.
   */
  readonly ack?: AckMode | 'stored'
  /** How many other members must acknowledge a write. `all`: every other member, and at least one. Default: 1. */
  readonly copies?: number | 'all'
  /**
   * Milliseconds until a write stops waiting for acknowledgements; the outcome is then `unknown`. Default: 1,000. With Redis or
   * PostgreSQL, a write by default waits for the database as long as a read does.
   */
  readonly ackTimeoutMs?: number
  /**
   * What the promise of a write does if too few members acknowledged. `report`: it resolves. `throw`: it rejects with a
   * SendError. In both cases the write remains stored here, and the event `shortfall` is emitted. Default: `report`.
   */
  readonly onShortfall?: 'report' | 'throw'
  /** How a commit finds out which attributes changed; see {@link ChangeDetection}. Default: `modified`. */
  readonly detect?: ChangeDetection
  /** What happens if other requests also changed the session; see {@link MergeStrategy}. Default: `attribute`. */
  readonly merge?: MergeStrategy
  /**
   * Seconds after which a session ends even if it is used, up to 3,153,600,000. 0: never. Default: 0. The value at the
   * creation of a session applies on all members.
   */
  readonly maxLifetime?: number
  /**
   * Attributes that are not replicated: a name, a pattern, a list of both, or a function. They are lost when this
   * member stops, or if more than 100,000 sessions have such values. Default: none.
   */
  readonly exclude?: AttributeFilter
  /** Attribute values with more bytes than this are not replicated either, up to 1,048,576. 0: all are. Default: 0. */
  readonly maxAttributeBytes?: number
  /**
   * An attribute value with more bytes than this causes one process warning (`TRIBELINE_LARGE_ATTRIBUTE`) and one event
   * `largeAttribute` for each name. 0: never. Default: 65,536.
   */
  readonly warnAttributeBytes?: number
}

/** Options of one write. An option that is not set has the value of the session manager's option. */
export interface CommitOptions
  extends Pick<DeltaManagerOptions, 'ack' | 'copies' | 'ackTimeoutMs' | 'detect' | 'merge'> {
  /** Whether a `deferred` session is stored even if it has no attributes. Default: false. */
  readonly storeEmpty?: boolean
}

/** The names of the options of one write, with `why` of an invalidation. */
export const COMMIT_NAMES: readonly string[] = 'storeEmpty ack copies ackTimeoutMs detect merge why'.split(' ')

/** Options that the middleware, a store or a single commit can override. */
type OverridableOptions = Required<
  Pick<DeltaManagerOptions, 'ack' | 'copies' | 'ackTimeoutMs' | 'detect' | 'merge' | 'maxLifetime'>
>

const OVERRIDABLE_RULES: RulesOf<OverridableOptions> = {
  ack: oneOf('applied', 'none', 'received', 'applied', 'stored'),
  copies: COPIES_RULE,
  ackTimeoutMs: RECEIPT_TIMEOUT_RULE,
  detect: oneOf('modified', 'set', 'modified', 'get', 'all'),
  merge: custom<MergeStrategy>('attribute', MERGE_EXPECTED, isMergeStrategy),
  maxLifetime: wholeNumber(0, 0, MAX_INTERVAL_SECONDS),
}

const RULES: RulesOf<Required<DeltaManagerOptions>> = {
  ...OVERRIDABLE_RULES,
  maxInactiveInterval: custom(
    1_800,
    `whole seconds up to ${MAX_INTERVAL_SECONDS}; 0 or less: never`,
    value => Number.isSafeInteger(value) && (value as number) <= MAX_INTERVAL_SECONDS,
  ),
  expireSessionsOnShutdown: flag(false),
  notifyListenersOnReplication: flag(true),
  onShortfall: oneOf('report', 'report', 'throw'),
  exclude: custom<AttributeFilter>([], 'a name, a pattern, a list of them, or a function', isAttributeFilter),
  maxAttributeBytes: wholeNumber(0, 0, 1_048_576),
  warnAttributeBytes: wholeNumber(65_536, 0, 1_048_576),
  application: text('', /^[\w-]{0,64}$/, '1 to 64 letters, digits, - or _'),
  shared: custom<readonly string[] | RegExp>([], 'a list of names, or a pattern', isNames),
}

/** The names of these options. */
export const MANAGER_NAMES: readonly string[] = Object.keys(RULES)

/** Checks the options and fills in the defaults. Throws an InvalidOptionError. */
export function resolveDeltaManagerOptions(options?: DeltaManagerOptions): Required<DeltaManagerOptions> {
  return resolve<Required<DeltaManagerOptions>>(RULES, options, 'sessions.')
}

/** Checks the overridable options and returns those that are set. Throws an InvalidOptionError. */
export function overridesOf(options: Given<OverridableOptions>): Partial<OverridableOptions> {
  return pick<OverridableOptions>(OVERRIDABLE_RULES, options)
}

/** Checks one option, if it is set. Throws an InvalidOptionError. Every write calls it, so it allocates nothing. */
export function checkOverride(name: keyof OverridableOptions, value: unknown): void {
  if (value !== undefined) accepted(OVERRIDABLE_RULES[name], value, name)
}

function isNames(value: unknown): boolean {
  return value instanceof RegExp || (Array.isArray(value) && value.every(name => typeof name === 'string'))
}
