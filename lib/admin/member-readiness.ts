import { whyNotReady } from '../http/service/readiness.js'
import type { MemberStatus } from './requests.js'

/** Whether the readiness check of the member with this status passes. */
export function isReady({ state, fresh, hasQuorum = true, shared, startupProblem }: MemberStatus): boolean {
  const isCopying = [...shared.maps, ...(shared.presence ?? [])].some(part => !part.isReady)
  return whyNotReady({ state, sessions: { fresh, hasQuorum }, isCopying, startupProblem }) === undefined
}
