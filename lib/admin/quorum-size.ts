import { type Member, startedAtMs } from '../channel/membership/member.js'
import { SUCCESSION_MS } from './missing-servers.js'
import type { MemberStatus } from './requests.js'

/** A member that starts this soon after the oldest one has not come to replace it. */
const FIRST_START_MS = 10_000

/** Counts these members, without those that may be the surge of a rolling update. Two processes with one name count once. */
export function countWithoutSurge(owners: readonly Member[], nowMs: number): number {
  const oldestMs = Math.min(...owners.map(({ id }) => startedAtMs(id)))
  const latestMs = Math.max(oldestMs + FIRST_START_MS, nowMs - SUCCESSION_MS)
  return new Set(owners.filter(({ id }) => startedAtMs(id) <= latestMs).map(({ name }) => name)).size
}

/** One problem if the quorum of any member is not a majority. */
export function smallQuorumOf(statuses: readonly MemberStatus[]): string[] {
  const quorums = statuses.flatMap(({ quorum }) => quorum ?? [])
  const size = Math.min(...quorums.map(quorum => quorum.size))
  const owners = Math.max(0, ...quorums.map(quorum => quorum.owners))
  const majority = Math.floor(owners / 2) + 1
  if (size >= majority) return []
  return [
    `sessions.quorum is ${size}, which is not a majority of the ${owners} members that own sessions: ` +
      `both sides of a network partition could serve. Set it to ${majority} on all members`,
  ]
}
