import { askOne } from '../admin/ask-one.js'
import { countOf, userText } from '../admin/figures.js'
import { type Call, type Command, ExitCode, UsageError, type Values } from './command.js'
import { CONNECTION_FLAGS, type Connection, connected } from './connection.js'
import { warnOfSpaces } from './pasted-name.js'
import { RemoteTask } from './remote-task.js'
import { jsonOf, printable, type Terminal } from './terminal.js'

const FLAGS = {
  ...CONNECTION_FLAGS,
  session: { about: 'Ends the session with this ID, and its single sign-on' },
  all: { about: 'Ends the sessions of all users and visitors. Needs --yes' },
  yes: { about: 'Confirms --all' },
  json: { about: 'Prints the result as JSON' },
} as const

const NO_PRINCIPALS = [
  'None was found because no session has a principal, which is the name of its user.',
  'If users are logged in, the application must name them: call `login`, or set the option `principalOf`',
]

const OTHER_NAME =
  'The application may know the user by an id, as Passport often does. `tribeline sessions` shows these'
/** `tribeline sessions` shows up to 8 characters. A shorter text, such as a user's number, could be the beginning of a stranger's id. */
const ID_LENGTH_MIN = 8
const BY_ID = 'To end one session by its id, run `tribeline logout --session ID`'
const AMBIGUOUS_ID = 'Several sessions begin with this id, so none was ended. Give the whole id'
const UNKNOWN_ID =
  "No session was found. Give the id without the cookie's `s%3A` and signature, and with the application's `prefix` if it has one"

const UNCONFIRMED = 'Some members have not confirmed it. They will learn of it when they can be reached'
const NEEDS_OLD_STORE = 'During a migration, members respond only when the old store has. Check that it is available'
const IN_STEP_1 =
  'A migration is in step 1, so the old store may have further sessions of this user. Repeat this after the next full pass, or in step 2'

/** Ends one session, all sessions of a user, or those of all users. */
export const logout: Command = {
  name: 'logout',
  summary: 'Logs a user out everywhere, or ends one --session, or with --all everybody',
  about: ['All sessions of the user end, on all members and in all browsers. The user can log in again.'],
  operands: ['[USER|ID]'],
  flags: FLAGS,
  exitCodes: {
    [ExitCode.done]: 'the session has ended, or the user has none now',
    [ExitCode.failed]:
      'it is not confirmed by all members, no session has a principal, USER has a stray space, or --session finds no session',
    [ExitCode.nobody]: 'no member was found',
  },
  example: 'ann --group shop --secret-file /etc/tribeline/secret',
  run: logOut,
}

async function logOut(call: Call<Values<typeof FLAGS>>): Promise<ExitCode> {
  const { all = false, yes = false, session = false } = call.values
  const [user] = call.operands
  if (session && all) throw new UsageError('"logout" takes --session or --all, but not both')
  if (session) return await endSession(call, user)
  if (all === (user !== undefined))
    throw new UsageError(all ? '"logout" takes USER or --all, but not both' : '"logout" needs USER')
  if (all && !yes) throw new UsageError('--all logs out all users. To confirm that, add --yes')
  return await (user === undefined ? logOutAll(call) : logOutUser(call, user))
}

async function endSession(call: Call<Values<typeof FLAGS>>, id = ''): Promise<ExitCode> {
  const { values, terminal } = call
  if (id.replace(/[\s.…]/g, '').length < ID_LENGTH_MIN)
    throw new UsageError(`"logout --session" needs ID, with at least ${ID_LENGTH_MIN} characters`)
  return await connected(call, FLAGS, 'logout', async ({ admin }) => {
    const { sessions, problems = [] } = await admin.sessions({ idPrefix: id, limit: 2 })
    const [found] = sessions
    const hasEnded = sessions.length === 1 && (await admin.endSession(found!.ref))
    const owner = found?.principal === undefined ? '' : ` of ${printable(userText(found.principal))}`
    if (values.json === true) terminal.print(jsonOf({ sessions: hasEnded ? 1 : 0, problems }))
    if (!hasEnded) terminal.warn(sessions.length > 1 ? AMBIGUOUS_ID : UNKNOWN_ID)
    else if (values.json !== true) terminal.print(`Ended the session ${printable(found!.id)}${owner}`)
    for (const problem of problems) terminal.warn(printable(problem))
    return hasEnded && problems.length === 0 ? ExitCode.done : ExitCode.failed
  })
}

async function logOutAll(call: Call<Values<typeof FLAGS>>): Promise<ExitCode> {
  const { values, terminal } = call
  const task = new RemoteTask(call)
  const code = await connected(call, FLAGS, 'logout', async ({ admin }) => {
    const statuses = await admin.ask('status', {})
    const ready = statuses.filter(({ answer }) => answer?.state === 'ready')
    // Only a member that shares the sessions of another product can end them.
    const able = ready.some(({ answer }) => answer?.foreign) ? ready.filter(({ answer }) => answer?.foreign) : ready
    const members = able.map(({ member }) => member)
    const asked = askOne(admin, members, 'endAllSessions', { task: task.id }, member => task.begin(member))
    const [actor, answer] = await task.watch(admin, asked, endedText)
    const seen = statuses.find(({ member }) => member.id === actor.id)?.answer?.servers ?? []
    const unconfirmed = statuses.filter(({ member, isSilent }) => isSilent === true || !seen.includes(member.name))
    const problems = [...answer.problems, ...unconfirmed.map(({ member }) => `${member.name} has not confirmed it`)]
    const result = { sessions: answer.sessions, confirmed: problems.length === 0, problems }
    terminal.print(values.json === true ? jsonOf(result) : endedText(result.sessions))
    for (const problem of problems) terminal.warn(printable(problem))
    if (!result.confirmed) terminal.warn('Some sessions may be left. Repeat the command when that is solved')
    return result.confirmed ? ExitCode.done : ExitCode.failed
  })
  return task.ended(code, 'to end the sessions')
}

function endedText(sessions: number): string {
  return `Ended ${countOf(sessions, 'session')}`
}

async function logOutUser(call: Call<Values<typeof FLAGS>>, user: string): Promise<ExitCode> {
  return await connected(call, FLAGS, 'logout', async connection => {
    const { admin } = connection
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
    call.terminal.print(
      call.values.json === true ? jsonOf({ sessions, confirmed }) : `${printable(userText(user))} ${ended}`,
    )
    const mayBeLoggedIn = sessions === 0 && !isInStep1 && (await explainNoSession(connection, call.terminal, user))
    if (!confirmed) call.terminal.warn(isInStep1 ? IN_STEP_1 : UNCONFIRMED)
    return confirmed && !mayBeLoggedIn ? ExitCode.done : ExitCode.failed
  })
}

/** Says why the user may have been missed. Returns true if that is likely. */
async function explainNoSession({ admin, channel }: Connection, terminal: Terminal, user: string): Promise<boolean> {
  if (await warnOfSpaces(admin, terminal, user)) return true
  const { sessions, more } = await admin.sessions({ limit: 1 })
  if (sessions.length === 0 && !more) return false
  // One server responds for all.
  const [first] = await admin.ask('sessions', { principal: user, checksPrincipals: true }, channel.hosts.slice(0, 1))
  const lacksPrincipals = first?.answer?.lacksPrincipals === true
  for (const line of [...(lacksPrincipals ? NO_PRINCIPALS : [OTHER_NAME]), BY_ID]) terminal.warn(line)
  return lacksPrincipals
}
