import type { Member } from '../channel/membership/member.js'
import { AdminActionError, type AdminService } from './admin-service.js'
import type { AdminQuestions, QuestionName } from './requests.js'

/** Follows a request that takes long. */
export interface TaskWatcher {
  /** For the request `progress`. */
  readonly id: number
  /** Called before the request goes to this member. If it throws, the request is not sent. */
  begin(member: Member): void
}

/**
 * Sends a request to the first of these members. It is never repeated, because a silent member may have acted.
 *
 * @throws {AdminActionError} if there is no response
 */
export async function askOne<Name extends QuestionName>(
  service: AdminService,
  [member]: readonly Member[],
  name: Name,
  request: AdminQuestions[Name]['ask'],
  begin?: TaskWatcher['begin'],
): Promise<[Member, AdminQuestions[Name]['answer']]> {
  if (member === undefined) throw new AdminActionError('No member has responded')
  begin?.(member)
  const [{ answer, problem = '' } = {}] = await service.ask(name, request, [member])
  if (answer !== undefined) return [member, answer]
  const isRefusal = problem.startsWith('failed')
  throw new AdminActionError(
    `${member.name} ${isRefusal ? problem : 'did not respond, so the result is unknown. Try again'}`,
  )
}
