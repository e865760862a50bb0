import { type Call, type Command, ExitCode, type Values } from './command.js'
import { CONNECTION_FLAGS, connected } from './connection.js'
import { countOf } from './figures.js'
import { printable } from './terminal.js'

const NO_PRINCIPALS = [
  'None was found because no session has a principal, which is the name of its user.',
  'If users are logged in, the application must name them: call `login`, or set the option `principalOf`',
]

const OTHER_NAME =
  'The application may know the user by an id, as Passport often does. `tribeline sessions` shows these'

const UNCONFIRMED = 'Some servers have not confirmed it. They will learn of it when they can be reached'
const NEEDS_OLD_STORE = 'During a migration, servers respond only when the old store has. Check that it is available'
const IN_STEP_1 =
  'A migration is in step 1, so the old store may have further sessions of this user. Repeat this after the next full pass, or in step 2'

/** Ends all sessions of a user. */
export const logout: Command = {
  name: 'logout',
  summary: 'Logs a user out everywhere',
  about: ['All sessions of the user end, on all servers and in all browsers. The user can log in again.'],
  operands: ['USER'],
  flags: CONNECTION_FLAGS,
  exitCodes: {
    [ExitCode.done]: 'the user has no session now',
    [ExitCode.failed]: 'no server could do it, or none was found in step 1 of a migration',
    [ExitCode.nobody]: 'no server was found',
  },
  example: 'ann --group shop --secret-file /etc/tribeline/secret',
  run: logOut,
}

async function logOut(call: Call<Values<typeof CONNECTION_FLAGS>>): Promise<ExitCode> {
  const [user = ''] = call.operands
  return await connected(call, CONNECTION_FLAGS, 'logout', async ({ admin, channel }) => {
    const migrations = async () => (await admin.ask('status', {})).flatMap(({ answer }) => answer?.migrations ?? [])
    const { sessions, confirmed } = await admin.endUser(user).catch(async error => {
      if ((await migrations()).length > 0) call.terminal.warn(NEEDS_OLD_STORE)
      throw error
    })
    const isInStep1 = !confirmed && (await migrations()).some(({ read }) => read === 'store')
    const ended =
      sessions === 0
        ? `had no session${isInStep1 ? ' in the cluster' : ''}`
        : `is logged out of ${countOf(sessions, 'session')}`
    call.terminal.print(`${printable(user)} ${ended}`)
    if (sessions === 0 && !isInStep1) {
      // One server responds for all. One of an older release does not know this field.
      const [first] = await admin.ask(
        'sessions',
        { principal: user, checksPrincipals: true },
        channel.hosts.slice(0, 1),
      )
      for (const line of first?.answer?.lacksPrincipals === true ? NO_PRINCIPALS : [OTHER_NAME])
        call.terminal.warn(line)
    }
    if (!confirmed) call.terminal.warn(isInStep1 ? IN_STEP_1 : UNCONFIRMED)
    return isInStep1 && sessions === 0 ? ExitCode.failed : ExitCode.done
  })
}
