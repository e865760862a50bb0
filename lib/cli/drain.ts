import { DrainRefusedError } from '../admin/index.js'
import { addressText } from '../channel/membership/address-text.js'
import { wholeNumberOf } from './arguments.js'
import { type Call, type Command, ExitCode, UsageError, type Values } from './command.js'
import { CONNECTION_FLAGS, connected } from './connection.js'
import { printable } from './terminal.js'

const FLAGS = {
  ...CONNECTION_FLAGS,
  grace: {
    value: 'SECONDS',
    about: 'How long the member keeps serving, so that load balancers can notice. Default: 5',
  },
  force: { about: 'Drains even if sessions are lost, or the other members cannot serve' },
} as const

/** The command that shuts a member down gracefully. */
export const drain: Command = {
  name: 'drain',
  summary: 'Shuts a member down gracefully, without a failed request or a lost session',
  about: [
    'The member tells load balancers, finishes its requests, gives its sessions to the others, and leaves the group. Whether ' +
      'its process ends then, and starts again, is up to the application and to what runs it.',
    'The command refuses if sessions would be lost, or if the remaining members could not serve, as without their quorum.',
  ],
  operands: ['NAME'],
  flags: FLAGS,
  exitCodes: {
    [ExitCode.done]: 'the member has left',
    [ExitCode.failed]: 'it is not safe, or the member could not be asked, or it died during the drain',
    [ExitCode.nobody]: 'no member was found',
  },
  example: 'web2 --group shop --secret-file /etc/tribeline/secret',
  run: drainMember,
}

async function drainMember(call: Call<Values<typeof FLAGS>>): Promise<ExitCode> {
  const { values, terminal, operands } = call
  const [name = ''] = operands
  const graceMs = wholeNumberOf('grace', values.grace ?? '5', 0, 600) * 1_000
  return await connected(call, FLAGS, 'drain', async ({ admin, channel }) => {
    const members = channel.hosts.filter(member => member.name === name || member.id === name)
    const [member] = members
    if (members.length > 1) {
      const ids = members.map(one => `${one.id} (${addressText(one)})`).join(', ')
      throw new UsageError(`Several members have the name ${name}. Give one of their ids as NAME: ${ids}`)
    }
    if (member === undefined) {
      const names = channel.hosts.map(one => one.name).join(', ')
      throw new UsageError(`NAME must be one member of the group (${names}); got ${JSON.stringify(name)}`)
    }
    const gone = new Promise<string>(resolve =>
      channel.on('memberDisappeared', ({ id }, reason) => {
        if (id === member.id) resolve(reason)
      }),
    )
    try {
      await admin.drain(member.id, { graceMs, ifSafe: values.force !== true })
    } catch (error) {
      if (!(error instanceof DrainRefusedError)) throw error
      terminal.warn(`${printable(error.message)}. It stays in service. To drain it anyway, add --force`)
      return ExitCode.failed
    }
    terminal.print(`${member.name} finishes its requests and leaves`)
    const isOrderly = (await gone) !== 'dead'
    if (isOrderly) terminal.print(`${member.name} has left`)
    else terminal.warn(`${member.name} died during the drain`)
    return isOrderly ? ExitCode.done : ExitCode.failed
  })
}
