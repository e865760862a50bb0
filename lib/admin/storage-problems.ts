import type { MemberStatus } from './requests.js'

/** A reason why a member cannot store sessions. */
export interface StorageProblem {
  readonly text: string
  /** What to say when it is over. The same for all problems of one kind. */
  readonly over: string
}

/** The report and the event log both show these. */
export function storageProblemsOf({
  name,
  redis,
  foreign,
  disk,
  isFull,
}: Pick<MemberStatus, 'name' | 'redis' | 'foreign' | 'disk' | 'isFull'>): StorageProblem[] {
  const problems: StorageProblem[] = []
  const add = (text: string, over: string): number =>
    problems.push({ text: `${name} ${text}`, over: `${name} ${over}` })
  if (redis?.problem !== undefined) add(`has a problem with Redis: ${redis.problem}`, 'can use Redis again')
  if (foreign?.problem !== undefined)
    add(`has a problem with ${foreign.product}: ${foreign.problem}`, `has no problem with ${foreign.product} any more`)
  if (disk?.problem !== undefined) add(`cannot write to its disk: ${disk.problem}`, 'can write to its disk again')
  if (isFull === true)
    add('is full: new sessions get status 503 (sessions.maxActiveSessions or maxMemoryBytes)', 'has room again')
  return problems
}
