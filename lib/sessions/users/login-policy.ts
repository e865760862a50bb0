import { custom, oneOf, type RulesOf, resolve } from '../../base/options.js'
import { decodeText, encodeText } from '../../channel/wire/text.js'
import { compareStamps, type Stamp } from '../../replication/model/stamp.js'

const SESSIONS_MAX = 1_000_000

/** What a login above the limit does. `refuse`: it fails. `endOldest`: it succeeds, and the oldest sessions end. */
export type WhenFull = 'refuse' | 'endOldest'

/** Limits the number of sessions of one principal. */
export interface LoginPolicy {
  /** 1 to 1,000,000. 0: no limit. */
  readonly maxSessions: number
  readonly whenFull: WhenFull
}

/** Limits the number of sessions of one principal. The values at the time of a login apply to that login. */
export interface UsersOptions {
  /** How many sessions a principal may have at a time, 1 to 1,000,000. 0: no limit. Default: 0. */
  readonly maxSessions?: number
  /** What happens to a login above the limit; see {@link WhenFull}. Default: `endOldest`. */
  readonly whenFull?: WhenFull
}

const RULES: RulesOf<LoginPolicy> = {
  maxSessions: custom(
    0,
    `a whole number from 0 to ${SESSIONS_MAX}; 0: no limit`,
    value => Number.isInteger(value) && (value as number) >= 0 && (value as number) <= SESSIONS_MAX,
  ),
  whenFull: oneOf('endOldest', 'refuse', 'endOldest') as RulesOf<LoginPolicy>['whenFull'],
}

/** Checks the options and fills in the defaults. `path`: prefix of their names. Throws an InvalidOptionError. */
export function resolveLoginPolicy(options: UsersOptions | undefined, path: string): LoginPolicy {
  return resolve<LoginPolicy>(RULES, options, path)
}

const SPACE = ' '.charCodeAt(0)
const ZERO = '0'.charCodeAt(0)

/** What a session or sign-on stores about its login: the time on this host's clock, and the policy. */
interface LoginNote {
  readonly atMs: number
  readonly policy: LoginPolicy
}

/** Encodes a note as the bytes of an attribute. */
export function encodeLogin({ atMs, policy }: LoginNote): Uint8Array {
  return encodeText(`${Math.round(atMs)} ${policy.maxSessions} ${policy.whenFull}`)
}

/** Decodes a note. Undefined if the bytes, which may come from the network, are not a valid note. */
export function decodeLogin(bytes: Uint8Array | undefined): LoginNote | undefined {
  if (bytes === undefined || bytes.length > 64) return undefined
  const match = /^(\d{1,15}) (\d{1,7}) (refuse|endOldest)$/.exec(decodeText(bytes))
  if (match === null) return undefined
  return { atMs: Number(match[1]), policy: { maxSessions: Number(match[2]), whenFull: match[3] as WhenFull } }
}

/** Whether a note limits the number of sessions. Most do not, which shows without decoding them. */
export function hasLimit(bytes: Uint8Array | undefined): boolean {
  if (bytes === undefined) return false
  const at = bytes.indexOf(SPACE)
  if (bytes[at + 1] === ZERO && bytes[at + 2] === SPACE) return false
  return (decodeLogin(bytes)?.policy.maxSessions ?? 0) > 0
}

/** A login, as the policy needs it. */
export interface Login {
  readonly stamp: Stamp
  readonly policy: LoginPolicy | undefined
}

/**
 * Returns the logins that must end: those that would have been refused or ended if all had been made one after the
 * other, in the order of their stamps. So all members find the same ones. A member that does not know all logins yet
 * may find too few, but never a wrong one.
 */
export function surplusOf<L extends Login>(logins: readonly L[]): L[] {
  const surplus: L[] = []
  const standing: L[] = []
  for (const login of [...logins].sort((a, b) => compareStamps(a.stamp, b.stamp))) {
    const { maxSessions: max, whenFull } = login.policy ?? NO_LIMIT
    if (max > 0 && whenFull === 'refuse' && standing.length >= max) {
      surplus.push(login)
      continue
    }
    standing.push(login)
    if (max > 0 && whenFull === 'endOldest') surplus.push(...standing.splice(0, Math.max(0, standing.length - max)))
  }
  return surplus
}

const NO_LIMIT: LoginPolicy = { maxSessions: 0, whenFull: 'endOldest' }
