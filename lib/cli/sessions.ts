import { bytesText, durationOf, userText } from '../admin/figures.js'
import type { MergedSession } from '../admin/merged-responses.js'
import { LIMIT_MAX, limitOf } from '../admin/request-rules.js'
import { wholeNumberOf } from './arguments.js'
import { type Call, type Command, ExitCode, type Values } from './command.js'
import { CONNECTION_FLAGS, connected } from './connection.js'
import { warnOfSpaces } from './pasted-name.js'
import { type Column, tableOf } from './table.js'
import { jsonOf, printable } from './terminal.js'

const FLAGS = {
  ...CONNECTION_FLAGS,
  user: { value: 'USER', about: 'Only the sessions of this user' },
  limit: { value: 'COUNT', about: 'At most so many, those used last first. Default: 50' },
  largest: { about: 'The largest sessions first, with their size' },
  attributes: { about: 'Shows the values of the attributes, too. Then at most 20 sessions' },
  json: { about: 'Prints the result as JSON' },
} as const

/** Lists sessions of the whole group. */
export const sessions: Command = {
  name: 'sessions',
  summary: 'Lists sessions: the last ones used, the largest, those of a user, or those whose id begins like this',
  about: [],
  operands: ['[ID]'],
  flags: FLAGS,
  exitCodes: { [ExitCode.failed]: 'no session was found', [ExitCode.nobody]: 'no member was found' },
  example: '--user ann --attributes --group shop --secret-file /etc/tribeline/secret',
  run: listSessions,
}

async function listSessions(call: Call<Values<typeof FLAGS>>): Promise<ExitCode> {
  const { values, terminal, operands } = call
  const { user, limit, attributes = false, largest = false, json } = values
  const [idPrefix] = operands
  const query = {
    attributes,
    largest,
    ...(idPrefix === undefined ? {} : { idPrefix }),
    ...(user === undefined ? {} : { principal: user }),
    ...(limit === undefined ? {} : { limit: wholeNumberOf('limit', limit, 1, LIMIT_MAX) }),
  }
  return await connected(call, FLAGS, 'sessions', async ({ admin }) => {
    const found = await admin.sessions(query)
    if (json === true) terminal.print(jsonOf(found))
    else if (found.sessions.length === 0) terminal.print('No session was found')
    else {
      const columns = [...(largest ? [SIZE] : []), ...COLUMNS, attributes ? VALUES : NAMES]
      for (const line of tableOf(columns, found.sessions, terminal)) terminal.print(line)
      const canRaise = found.sessions.length < limitOf({ attributes, limit: LIMIT_MAX })
      if (found.more && found.problems === undefined && !largest)
        terminal.warn(`There are more: ${canRaise ? 'raise --limit, or ' : ''}search for an id or a --user`)
    }
    if (user !== undefined && idPrefix === undefined && found.sessions.length === 0)
      await warnOfSpaces(admin, terminal, user)
    for (const problem of found.problems ?? []) terminal.warn(`The list may be incomplete: ${printable(problem)}`)
    return found.sessions.length > 0 ? ExitCode.done : ExitCode.failed
  })
}

const COLUMNS: readonly Column<MergedSession>[] = [
  { title: 'SESSION', cell: ({ id }) => id },
  { title: 'USER', cell: ({ principal }) => userText(principal ?? '-') },
  { title: 'LAST USED', isNumber: true, cell: ({ idleMs }) => durationOf(idleMs / 1_000) },
  { title: 'ON', cell: ({ members }) => members.join(' ') || 'database' },
]
const SIZE: Column<MergedSession> = { title: 'SIZE', isNumber: true, cell: ({ bytes = 0 }) => bytesText(bytes) }
const NAMES: Column<MergedSession> = { title: 'ATTRIBUTES', cell: ({ names }) => names.join(' ') }
const VALUES: Column<MergedSession> = {
  title: 'ATTRIBUTES',
  cell: ({ attributes = {} }) =>
    Object.entries(attributes)
      .map(([name, value]) => `${name}=${value}`)
      .join(' '),
}
