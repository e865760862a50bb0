import { watchMessages } from '../admin/keys/key-admin.js'
import { type Call, type Command, ExitCode, type Values } from './command.js'
import { CONNECTION_FLAGS } from './connection.js'
import { connectedFor } from './key-flags.js'
import { keyText } from './key-text.js'
import { jsonOf, printable } from './terminal.js'

const FLAGS = { ...CONNECTION_FLAGS, json: { about: 'Prints each message as one line of JSON' } } as const

/** Prints the messages of a pub/sub. */
export const subscribe: Command = {
  name: 'subscribe',
  summary: 'Prints the messages of a pub/sub, until Ctrl-C',
  about: ["SUBJECT is a glob, so '*' shows all messages. Publishers never wait for this command."],
  operands: ['NAME', 'SUBJECT'],
  flags: FLAGS,
  exitCodes: { [ExitCode.failed]: 'no such name', [ExitCode.nobody]: 'no member was found' },
  example: "events 'order.*' --group shop --secret-file /etc/tribeline/secret",
  run: printMessages,
}

async function printMessages(call: Call<Values<typeof FLAGS>>): Promise<ExitCode> {
  const { values, terminal, operands } = call
  const [name = '', subject = ''] = operands
  const code = await connectedFor(call, FLAGS, 'subscribe', async ({ admin }) => {
    for await (const message of watchMessages(admin, name, subject)) {
      if (call.stop.aborted) break
      if (message === 'begun') terminal.warn('Waiting for messages. Ctrl-C ends it')
      else if (message === 'gap') terminal.warn('Some messages may be missing here')
      else if (values.json === true) terminal.print(jsonOf(message, 0))
      else terminal.print(`${printable(message.from)} ${keyText(message.subject)} ${jsonOf(message.value, 0)}`)
    }
    return ExitCode.done
  })
  // Ctrl-C is the normal way to end it.
  return code === ExitCode.interrupted ? ExitCode.done : code
}
