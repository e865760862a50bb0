import type { FoundSession, MemberAnswer, MemberEvent } from './requests.js'

const SAME_EVENT_MS = 10_000

/** A session as the cluster has it. */
export interface MergedSession extends FoundSession {
  /** Names of its owners. Empty if it is stored in a database. */
  readonly members: readonly string[]
}

/** An event as the cluster saw it. */
export interface ClusterEvent extends MemberEvent {
  /** Names of the members that noticed it. */
  readonly members: readonly string[]
}

/** Each session once, those accessed last first. */
export function mergedSessions(pages: readonly MemberAnswer<'sessions'>[]): MergedSession[] {
  const merged = new Map<string, MergedSession>()
  for (const { member, answer } of pages) {
    for (const [at, session] of answer?.sessions.entries() ?? []) {
      const known = merged.get(session.ref)
      // An owner that has not heard of the last access may not list the session itself.
      const owners = new Set([...(known?.members ?? []), member.name, ...(answer?.holders?.[at] ?? [])])
      const members = answer?.isInGrid ? [] : [...owners]
      // The member that saw the last access has the newest state.
      const newest = known === undefined || session.idleMs < known.idleMs ? session : known
      const bytes = session.bytes ?? known?.bytes
      merged.set(session.ref, { ...newest, ...(bytes !== undefined && { bytes }), members })
    }
  }
  return [...merged.values()].sort((a, b) => a.idleMs - b.idleMs)
}

/** Each event once, the newest first. */
export function mergedEvents(responses: readonly MemberAnswer<'events'>[]): ClusterEvent[] {
  const seen = responses
    .flatMap(({ member, answer = [] }) => answer.map(event => ({ ...event, members: [member.name] })))
    .sort((a, b) => a.atMs - b.atMs)
  const merged: ClusterEvent[] = []
  const last = new Map<string, number>()
  for (const event of seen) {
    const at = last.get(event.text) ?? -1
    const same = merged[at]
    const [name = ''] = event.members
    if (same === undefined || event.atMs - same.atMs > SAME_EVENT_MS || same.members.includes(name)) {
      last.set(event.text, merged.push(event) - 1)
    } else merged[at] = { ...same, members: [...same.members, name] }
  }
  return merged.reverse()
}
