import { readFileSync, statSync } from 'node:fs'
import { InvalidOptionError } from '../base/errors.js'
import { readSecrets, secretsInFile, withTrimmed } from '../channel/security/secrets.js'
import { UsageError } from './command.js'
import type { Terminal } from './terminal.js'

/** Docker mounts secrets here, readable for all in the container. Nobody else sees them. */
const CONTAINER_SECRETS = '/run/secrets/'
const OTHERS_READ = 0o004

/**
 * The secrets of the group, from the file or else from the variable `CLUSTER_SECRET`. The last ones are the whole text, because
 * a server may have been given that.
 *
 * @throws {UsageError} if there is no usable secret. No error contains a part of one
 */
export function commandSecrets(file: string | undefined, terminal: Terminal): readonly string[] | undefined {
  const variable = process.env['CLUSTER_SECRET']
  if (file === undefined && variable === '') terminal.warn('Warning: CLUSTER_SECRET is empty, so no secret is used')
  try {
    if (file === undefined) return variable ? withTrimmed([...readSecrets(variable), variable]) : undefined
    // Only once, because it may be a pipe.
    const bytes = readFileSync(file)
    // Windows has access control lists, and reports each file as readable for all.
    const isPublic = process.platform !== 'win32' && (statSync(file).mode & OTHERS_READ) !== 0
    if (isPublic && !file.startsWith(CONTAINER_SECRETS)) {
      terminal.warn(`Warning: every user of this host can read ${file}, and with it all sessions: chmod 600 ${file}`)
    }
    return withTrimmed([...secretsInFile(bytes, file), bytes.toString()])
  } catch (error) {
    // A long secret may be wrapped, with a short last line.
    if (file === undefined && variable && /^[A-Za-z\d+/]{64,}\r?\n/.test(variable)) return withTrimmed([variable])
    const { message } = error as Error
    if (!(error instanceof InvalidOptionError)) throw new UsageError(`--secret-file cannot be read: ${message}`)
    throw new UsageError(
      message.replace('Option secret', `${file === undefined ? 'CLUSTER_SECRET' : '--secret-file'}: the secret`),
    )
  }
}
