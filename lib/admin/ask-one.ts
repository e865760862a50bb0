import type { Member } from '../channel/membership/member.js'
import { AdminActionError, type AdminService } from './admin-service.js'
import { LACKS_FEATURE, UNKNOWN_REQUEST } from './report.js'
import type { AdminQuestions, QuestionName } from './requests.js'

/** Follows a request that takes long. */
export interface TaskWatcher {
  /** For the request `progress`. */
  readonly id: number
  /** Called before the request goes to this member. If it throws, the request is not sent. */
  begin(member: Member): void
}

/**
 * Sends a request to the first of these members that knows it. It is never repeated, because a silent member may have acted.
 *
 * @throws {AdminActionError} if there is no response
 */
export async function askOne<Name extends QuestionName>(
  service: AdminService,
  members: readonly Member[],
  name: Name,
  request: AdminQuestions[Name]['ask'],
  begin?: TaskWatcher['begin'],
): Promise<[Member, AdminQuestions[Name]['answer']]> {
  for (const member of members) {
    begin?.(member)
    const [{ answer, problem = '' } = {}] = await service.ask(name, request, [member])
    if (answer !== undefined) return [member, answer]
    if (problem.startsWith(UNKNOWN_REQUEST)) continue
    const isRefusal = problem.startsWith('failed')
    throw new AdminActionError(
      `${member.name} ${isRefusal ? problem : 'did not respond, so the result is unknown. Try again'}`,
    )
  }
  throw new AdminActionError(
    members.map(({ name }) => `${name} ${LACKS_FEATURE}`).join('; ') || 'No member has responded',
  )
}
