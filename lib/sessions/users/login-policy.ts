import { custom, oneOf, type RulesOf, resolve } from '../../base/options.js'
import { decodeText, encodeText } from '../../channel/wire/text.js'
import { compareStamps, type Stamp } from '../../replication/model/stamp.js'
import type { SessionSummary } from '../contract/session-index.js'
import { IN_FLIGHT_MS } from '../session/ids/history-table.js'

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
  /** The digest of the session id that it has replaced, and when. After a double click, two logins have replaced the same one. */
  readonly click?: { readonly formerId: string; readonly atMs: number } | undefined
}

/** See {@link Login.click}. */
export type Click = NonNullable<Login['click']>

/** Reads a login from what its session or sign-on has stored. */
export function loginOf(stored: Pick<SessionSummary, 'note' | 'formerId'>): Omit<Login, 'stamp'> {
  const { formerId } = stored
  const note = decodeLogin(stored.note)
  return { policy: note?.policy, click: note && formerId !== undefined ? { formerId, atMs: note.atMs } : undefined }
}

/**
 * Whether two logins of one user count as one, because the server cannot know which cookie the browser has kept. A later login with the
 * old cookie counts separately, or a saved cookie would bypass the limit.
 */
export function isDoubleClick(a: Click | undefined, b: Click | undefined): boolean {
  return a !== undefined && a.formerId === b?.formerId && Math.abs(a.atMs - b.atMs) <= IN_FLIGHT_MS
}

/** Logins that count as one, the earliest first. */
type Counted<L> = [L, ...L[]]

/** Joins the logins of each double click. The result is in the order of the stamps. */
function counted<L extends Login>(logins: readonly L[]): Counted<L>[] {
  const all: Counted<L>[] = []
  const byFormerId = new Map<string | undefined, Counted<L>>()
  for (const login of [...logins].sort((a, b) => compareStamps(a.stamp, b.stamp))) {
    const earlier = byFormerId.get(login.click?.formerId)
    if (earlier !== undefined && isDoubleClick(earlier[0].click, login.click)) earlier.push(login)
    else {
      const clicks: Counted<L> = [login]
      all.push(clicks)
      byFormerId.set(login.click?.formerId, clicks)
    }
  }
  return all
}

/** Whether these logins leave no room for a new one. A further click needs no room. */
export function isFull(logins: readonly Login[], maxSessions: number, click: Click | undefined): boolean {
  const others = counted(logins)
  return others.length >= maxSessions && !others.some(([first]) => isDoubleClick(first.click, click))
}

/**
 * Returns the logins that must end: those that would have been refused or ended if all had been made one after the
 * other, in the order of their stamps. So all members find the same ones. A member that does not know all logins yet
 * may find too few, but never a wrong one.
 */
export function surplusOf<L extends Login>(logins: readonly L[]): L[] {
  const surplus: Counted<L>[] = []
  const standing: Counted<L>[] = []
  for (const clicks of counted(logins)) {
    const { maxSessions: max, whenFull } = clicks[0].policy ?? NO_LIMIT
    if (max > 0 && whenFull === 'refuse' && standing.length >= max) {
      surplus.push(clicks)
      continue
    }
    standing.push(clicks)
    if (max > 0 && whenFull === 'endOldest') surplus.push(...standing.splice(0, Math.max(0, standing.length - max)))
  }
  return surplus.flat() as L[]
}

const NO_LIMIT: LoginPolicy = { maxSessions: 0, whenFull: 'endOldest' }
