import { readFile } from 'node:fs/promises'
import { InvalidOptionError, TribelineError } from '../base/errors.js'
import { signFile } from '../integrations/deploy/sign-file.js'
import { type Call, type Command, ExitCode, UsageError, type Values } from './command.js'
import { printable } from './terminal.js'

const FLAGS = {
  key: { value: 'FILE', about: 'The private Ed25519 key, from OpenSSL or ssh-keygen. Required' },
  version: { value: 'NUMBER', about: 'Higher than every earlier one of this name. Default: the time in milliseconds' },
  remove: { about: 'Signs the removal of the file' },
} as const
const FLAG_OF: Readonly<Record<string, string>> = { privateKey: '--key', version: '--version', file: 'FILE' }

/** Signs a file for `tribeline/deploy`. */
export const sign: Command = {
  name: 'sign',
  summary: 'Signs a file, so that the members take it',
  about: ['It writes FILE.sig, and joins no group. Put both files into the watchDir of one member.'],
  operands: ['FILE'],
  flags: FLAGS,
  exitCodes: { [ExitCode.failed]: 'a file cannot be read or written' },
  example: 'prices.json --key deploy.key',
  run: signOne,
}

async function signOne({ values, operands: [file = ''], terminal }: Call<Values<typeof FLAGS>>): Promise<ExitCode> {
  const { key, remove } = values
  if (key === undefined)
    throw new UsageError('--key is missing. Make one with: openssl genpkey -algorithm ed25519 -out deploy.key')
  try {
    const wanted = values.version === undefined ? undefined : Number(values.version)
    const { path, version } = await signFile(file, { privateKey: await readFile(key), version: wanted, remove })
    terminal.print(`${printable(path)}: ${remove ? 'removal, ' : ''}version ${version}`)
    return ExitCode.done
  } catch (error) {
    if (error instanceof InvalidOptionError)
      throw new UsageError(error.message.replace(/^Option \w+/, FLAG_OF[error.option] ?? '$&'))
    throw new TribelineError('SIGN_FAILED', printable((error as Error).message))
  }
}
