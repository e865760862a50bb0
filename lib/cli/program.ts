import { NoSuchName } from '../admin/keys/key-admin.js'
import { VERSION } from '../admin/version.js'
import { TribelineError } from '../base/errors.js'
import { admin } from './admin.js'
import { readArguments } from './arguments.js'
import { type Command, ExitCode, type Surroundings, UsageError } from './command.js'
import { clear, deleteCommand } from './delete.js'
import { doctor } from './doctor/doctor.js'
import { drain } from './drain.js'
import { commandHelp, PROGRAM, programHelp } from './help.js'
import { get, keys } from './keys.js'
import { logout } from './logout.js'
import { schema } from './schema.js'
import { server } from './server.js'
import { sessions } from './sessions.js'
import { sign } from './sign.js'
import { status } from './status.js'
import { subscribe } from './subscribe.js'
import { printable } from './terminal.js'

/** The commands, in the order in which the help lists them. */
const COMMANDS: readonly Command[] = [
  server,
  doctor,
  status,
  sessions,
  logout,
  keys,
  get,
  deleteCommand,
  clear,
  subscribe,
  drain,
  admin,
  sign,
  schema,
]

/** Runs the program with these arguments, and resolves with its exit code. */
export async function run(args: readonly string[], surroundings: Surroundings): Promise<ExitCode> {
  const { terminal } = surroundings
  const [name, ...rest] = args
  // npx takes `--version` and `--help` for itself if no command precedes them, so both also work without the dashes.
  if (name === '--version' || name === '-v' || name === 'version') {
    terminal.print(VERSION)
    return ExitCode.done
  }
  const command = COMMANDS.find(one => one.name === name)
  if (command === undefined) {
    const isHelp = name === '--help' || name === '-h' || name === 'help'
    const write = (text: string): void => (isHelp ? terminal.print(text) : terminal.warn(text))
    if (name !== undefined && !isHelp) write(`There is no command ${JSON.stringify(name)}.\n`)
    write(programHelp(COMMANDS, terminal))
    return isHelp ? ExitCode.done : ExitCode.usage
  }
  // `--help` also works after an invalid option, because that is when people need it.
  const beforeOperands = rest.includes('--') ? rest.slice(0, rest.indexOf('--')) : rest
  if (beforeOperands.includes('--help') || beforeOperands.includes('-h')) {
    terminal.print(commandHelp(command, terminal))
    return ExitCode.done
  }
  try {
    return await command.run({ ...surroundings, ...readArguments(command, rest) })
  } catch (error) {
    if (error instanceof UsageError) {
      terminal.warn(`${error.message}.\nSee ${PROGRAM} ${command.name} --help`)
      return ExitCode.usage
    }
    if (error instanceof NoSuchName) {
      terminal.warn(`${printable(error.message)}. To list the names, use "keys"`)
      return ExitCode.failed
    }
    if (error instanceof TribelineError) {
      const { message, cause } = error
      terminal.warn(
        cause instanceof Error && !message.includes(cause.message) ? `${message}: ${cause.message}` : message,
      )
      return ExitCode.failed
    }
    throw error
  }
}
