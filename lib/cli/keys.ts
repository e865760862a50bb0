import { bytesText, countOf, durationOf, numberOf } from '../admin/figures.js'
import type { AdminService } from '../admin/index.js'
import { findKeys, type KeyList, readKey } from '../admin/keys/key-admin.js'
import { exactNameOf, KEY_LENGTH_MAX, KEYS_MAX, type ListedKey } from '../admin/keys/key-requests.js'
import { realtimeReportsOf, sharedReportsOf } from '../admin/shared-report.js'
import type { KeyFacts, KeyKind } from '../state/named-keys.js'
import { wholeNumberOf } from './arguments.js'
import { type Call, type Command, ExitCode, UsageError, type Values } from './command.js'
import { ambiguityOf, connectedFor, givenName, NAME_FLAGS, noMatch, noSuchKey, skippedKeys } from './key-flags.js'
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
  list: { about: 'Prints all keys that match and nothing else, one in each line, for "delete --stdin"' },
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
  const { values, operands } = call
  const { match, largest = false, list = false } = values
  const limitMax = largest ? KEYS_MAX - 1 : LIMIT_MAX
  const limit = wholeNumberOf('limit', values.limit ?? String(list && !largest ? limitMax : 50), 1, limitMax)
  if (list && values.json === true) throw new UsageError('"keys" takes --list or --json, but not both')
  if (operands.length === 0) {
    if ((match ?? values.largest ?? values.limit ?? values.kind ?? values.list) !== undefined)
      throw new UsageError('"keys" needs NAME with these options. Without them, it lists the names')
    return await connectedFor(call, FLAGS, 'keys', ({ admin }) => listNames(call, admin))
  }
  let found: KeyList | undefined
  const code = await connectedFor(call, FLAGS, 'keys', async ({ admin }) => {
    found = await findKeys(admin, givenName(call), { largest, limit, ...(match !== undefined && { match }) })
    return found.keys.length > 0 ? ExitCode.done : ExitCode.failed
  })
  // Only now, because a full pipe blocks this process, and the members would take it for one that hangs.
  if (found !== undefined && code !== ExitCode.interrupted) printKeys(call, found)
  return code
}

function printKeys({ values, terminal }: Call<Values<typeof FLAGS>>, found: KeyList): void {
  const { name, kind, keys, more } = found
  if (values.json === true) terminal.print(jsonOf(found))
  else if (values.list === true) {
    // Counters have an item for each window.
    const lines = [...new Set(keys.map(exactNameOf))].map(keyText)
    for (let at = 0; at < lines.length; at += KEYS_MAX) terminal.print(lines.slice(at, at + KEYS_MAX).join('\n'))
  } else if (keys.length > 0) {
    // A key that is cut off could not be pasted.
    const key: Column<ListedKey> = { title: 'KEY', cell: one => keyText(one.key) }
    terminal.print(tableOf([...factColumns(kind), key], keys, terminal, Infinity).join('\n'))
  }
  if (keys.length === 0) terminal.warn(values.match === undefined ? 'No key was found' : noMatch(name, values.match))
  if (found.skipped !== undefined) terminal.warn(skippedKeys(found.skipped))
  if (more)
    terminal.warn(
      `There are more: raise --limit${values.list === true || values.largest === true ? '' : ', or use --list'}`,
    )
  const shortened = keys.filter(({ key }) => key.length > KEY_LENGTH_MAX).length
  if (shortened > 0)
    terminal.warn(`The list has ${countOf(shortened, 'shortened key')}. To delete such keys, use "clear --match"`)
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
    for (const one of found.ambiguous ?? []) terminal.warn(ambiguityOf(name, one))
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
