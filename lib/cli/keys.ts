import { bytesText, durationOf, numberOf } from '../admin/figures.js'
import type { AdminService } from '../admin/index.js'
import { findKeys, readKey } from '../admin/keys/key-admin.js'
import { KEYS_MAX, type ListedKey } from '../admin/keys/key-requests.js'
import { realtimeReportsOf, sharedReportsOf } from '../admin/shared-report.js'
import type { KeyFacts, KeyKind } from '../state/named-keys.js'
import { wholeNumberOf } from './arguments.js'
import { type Call, type Command, ExitCode, UsageError, type Values } from './command.js'
import { connectedFor, givenName, NAME_FLAGS, noSuchKey } from './key-flags.js'
import { keyIn, keyText, valueText } from './key-text.js'
import { SHARED_COLUMNS } from './status.js'
import { type Column, tableOf } from './table.js'
import { jsonOf, printable } from './terminal.js'

const LIMIT_MAX = 10_000_000
const FLAGS = {
  ...NAME_FLAGS,
  match: { value: 'GLOB', about: 'Only keys that match. * stands for any characters, and ? for one' },
  largest: { about: 'The largest keys, or those with the highest count, first' },
  limit: { value: 'COUNT', about: 'At most so many. Default: 50' },
} as const

/** Lists the names of shared state, or the keys of one. */
export const keys: Command = {
  name: 'keys',
  summary: 'Lists the names of maps, caches and rate limits, or the keys of one name',
  about: ['A key with special characters is quoted, so that you can paste it into get and delete.'],
  operands: ['[NAME]'],
  flags: FLAGS,
  exitCodes: { [ExitCode.failed]: 'no such name, or no key was found', [ExitCode.nobody]: 'no member was found' },
  example: "login --match 'ann*' --group shop --secret-file /etc/tribeline/secret",
  run: listKeys,
}

/** Shows the content of a key. */
export const get: Command = {
  name: 'get',
  summary: 'Shows the value or the count of a key',
  about: [],
  operands: ['NAME', 'KEY'],
  flags: NAME_FLAGS,
  exitCodes: { [ExitCode.failed]: 'no such name or key', [ExitCode.nobody]: 'no member was found' },
  example: 'keyv product:7 --group shop --secret-file /etc/tribeline/secret',
  run: showKey,
}

async function listKeys(call: Call<Values<typeof FLAGS>>): Promise<ExitCode> {
  const { values, terminal, operands } = call
  const { match, largest = false } = values
  const limit = wholeNumberOf('limit', values.limit ?? '50', 1, largest ? KEYS_MAX - 1 : LIMIT_MAX)
  if (operands.length === 0 && (match ?? values.largest ?? values.limit ?? values.kind) !== undefined)
    throw new UsageError('"keys" needs NAME with these options. Without them, it lists the names')
  return await connectedFor(call, FLAGS, 'keys', async ({ admin }) => {
    if (operands.length === 0) return await listNames(call, admin)
    const filter = { largest, limit, ...(match !== undefined && { match }) }
    const found = await findKeys(admin, givenName(call), filter)
    if (values.json === true) terminal.print(jsonOf(found))
    else if (found.keys.length === 0) terminal.print('No key was found')
    else {
      // A key that is cut off could not be pasted.
      const key: Column<ListedKey> = { title: 'KEY', cell: one => keyText(one.key) }
      terminal.print(tableOf([...factColumns(found.kind), key], found.keys, terminal, Infinity).join('\n'))
      if (found.more && !largest) terminal.warn('There are more: raise --limit, or search with --match')
    }
    return found.keys.length > 0 ? ExitCode.done : ExitCode.failed
  })
}

async function listNames({ values, terminal }: Call<Values<typeof FLAGS>>, admin: AdminService): Promise<ExitCode> {
  const responses = await admin.ask('status', {})
  const statuses = responses.flatMap(({ answer }) => answer ?? [])
  const withKeys = sharedReportsOf(statuses).filter(({ kind }) => kind === 'map' || kind === 'counters')
  const names = [...withKeys, ...realtimeReportsOf(statuses)]
  if (values.json === true) terminal.print(jsonOf({ names }))
  else if (names.length === 0) terminal.print('No member has opened a map, counters, presence or a pub/sub')
  else terminal.print(tableOf(SHARED_COLUMNS, names, terminal).join('\n'))
  for (const { member, problem } of responses.filter(({ isSilent }) => isSilent))
    terminal.warn(printable(`The list may be incomplete: ${member.name} ${problem}`))
  return names.length > 0 ? ExitCode.done : ExitCode.failed
}

async function showKey(call: Call<Values<typeof NAME_FLAGS>>): Promise<ExitCode> {
  const { values, terminal, operands } = call
  const [name = '', text = ''] = operands
  return await connectedFor(call, NAME_FLAGS, 'get', async ({ admin }) => {
    const read = (key: string) => readKey(admin, givenName(call), key)
    const literal = await read(text)
    const found = literal.items.length > 0 || keyIn(text) === text ? literal : await read(keyIn(text))
    const { kind, items, more } = found
    if (values.json === true) terminal.print(jsonOf(found))
    else if (kind === 'counters' && items.length > 0)
      terminal.print(tableOf(factColumns(kind), items, terminal).join('\n'))
    else {
      for (const { member, value } of items)
        terminal.print(member === undefined ? valueText(value) : `${printable(member)} ${jsonOf(value, 0)}`)
    }
    if (items.length === 0) terminal.warn(noSuchKey(name, found.key))
    if (items.some(({ isShortened }) => isShortened)) terminal.warn('The value is too large to be shown whole')
    if (more) terminal.warn('The key has more entries than can be shown')
    return items.length > 0 ? ExitCode.done : ExitCode.failed
  })
}

function factColumns(kind: KeyKind): Column<KeyFacts>[] {
  const column = (title: string, cell: (facts: KeyFacts) => string): Column<KeyFacts> => ({
    title,
    isNumber: true,
    cell,
  })
  if (kind === 'presence') return [column('ENTRIES', ({ count = 0 }) => numberOf(count))]
  return [
    kind === 'map'
      ? column('SIZE', ({ bytes = 0 }) => bytesText(bytes))
      : column('COUNT', ({ count }) => (count === undefined ? 'blocked' : numberOf(count))),
    column('TIME LEFT', ({ ttlMs }) => (ttlMs === undefined ? '-' : durationOf(ttlMs / 1_000))),
  ]
}
