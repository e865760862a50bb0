import { wrapAnsi as wrap } from 'fast-wrap-ansi'
import { type Command, ExitCode } from './command.js'
import type { Terminal } from './terminal.js'

/** How users start the program. `--no` keeps npx from fetching a package of this name if ours is not installed. */
export const PROGRAM = 'npx --no tribeline'

const COLUMNS_MAX = 100
const GAP = '  '
const USUAL_CODES: Readonly<Record<number, string>> = {
  [ExitCode.done]: 'done',
  [ExitCode.usage]: 'an option is wrong; nothing was done',
}

type Row = readonly [left: string, right: string]

/** The text of `tribeline --help`, which lists the commands. */
export function programHelp(commands: readonly Command[], terminal: Terminal): string {
  return [
    `Usage: ${PROGRAM} COMMAND [options]`,
    '',
    'Inspects and manages a group of Node processes that share their sessions and other state.',
    '',
    ...table(
      commands.map(({ name, summary }) => [name, summary]),
      terminal,
    ),
    '',
    `The options of a command: ${PROGRAM} COMMAND --help`,
    `The installed version:    ${PROGRAM} version`,
  ].join('\n')
}

/** The text of `tribeline COMMAND --help`. */
export function commandHelp(command: Command, terminal: Terminal): string {
  const { name, summary, about, operands = [], flags, exitCodes, example } = command
  const columns = columnsOf(terminal)
  const options = Object.entries(flags).map(
    ([flag, { value, multiple, about: text }]): Row => [
      `--${flag}${value === undefined ? '' : ` ${value}`}`,
      `${text}${multiple === true ? '. Can be repeated' : ''}`,
    ],
  )
  const heading = (text: string): string => terminal.style('bold', text)
  return [
    `Usage: ${[PROGRAM, name, ...operands].join(' ')} [options]`,
    ...[`${summary}.`, ...about].flatMap(text => ['', wrap(text, columns)]),
    '',
    heading('Options'),
    ...table([...options, ['--help', 'Shows this text']], terminal),
    '',
    heading('Exit codes'),
    ...table(Object.entries({ ...USUAL_CODES, ...exitCodes }), terminal),
    '',
    heading('Example'),
    `${GAP}${PROGRAM} ${name}${example === '' ? '' : ` ${example}`}`,
  ].join('\n')
}

/** Lays rows out in two columns, and wraps the text of the second column. */
function table(rows: readonly Row[], terminal: Terminal): string[] {
  const width = Math.max(...rows.map(([left]) => left.length))
  const indent = GAP + ' '.repeat(width) + GAP
  return rows.flatMap(([left, right]) => {
    const [first = '', ...rest] = wrap(right, columnsOf(terminal) - indent.length).split('\n')
    return [`${GAP}${left.padEnd(width)}${GAP}${first}`, ...rest.map(line => indent + line)]
  })
}

function columnsOf({ columns }: Terminal): number {
  return Math.min(columns, COLUMNS_MAX)
}
