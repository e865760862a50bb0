import { existsSync, readFileSync } from 'node:fs'
import { InvalidOptionError } from '../errors.js'
import { fileText } from '../runtime/file-text.js'

/** Shorter secrets are refused. */
export const SECRET_LENGTH_MIN = 16
/** A secret in base64 can begin with `//`, but has no space. */
const COMMENT = /^\s*#.*|^\s*(\/\/|;)(\s.*)?$|\s#\s.*/

/** The value of an environment variable, the bytes of a file, or a file. */
export type SecretSource = string | Uint8Array | { readonly file: string | URL } | undefined

/**
 * Reads the value for the option `secret`. A file has one secret in each line, and may have comments. In a variable, commas also
 * separate secrets. Spaces, line ends and byte order marks are no part of a secret.
 *
 * ```ts
 * await createCluster({ secret: readSecrets(process.env.CLUSTER_SECRET) })
 * await createCluster({ secret: readSecrets({ file: '/run/secrets/cluster' }) })
 * ```
 *
 * @throws {InvalidOptionError} if there is no secret, or one is too short. The error contains no part of a secret
 */
export function readSecrets(source: SecretSource): string[] {
  if (typeof source === 'string') return inVariable(source)
  if (source instanceof Uint8Array) return secretsInFile(source, 'the bytes')
  if (source?.file === undefined)
    throw new InvalidOptionError('secret', 'set. Check the variable that should have it', undefined)
  let bytes: Uint8Array
  try {
    bytes = readFileSync(source.file)
  } catch (error) {
    throw new InvalidOptionError(
      'secret',
      `in a file that can be read (${source.file})`,
      (error as NodeJS.ErrnoException).code,
    )
  }
  return secretsInFile(bytes, String(source.file))
}

/** The secrets as they are, and then their trimmed forms. So the same file works, whether or not its reader trims it. */
export function withTrimmed(secrets: readonly string[]): string[] {
  return [...new Set([...secrets, ...secrets.map(one => one.trim()).filter(one => one.length >= SECRET_LENGTH_MIN)])]
}

function inVariable(value: string): string[] {
  if (/[/\\.]/.test(value) && existsSync(value.trim())) {
    throw new InvalidOptionError(
      'secret',
      'the secret itself. For a file, use { file } or --secret-file',
      'the name of a file',
    )
  }
  const lines = value.trim().split(/\r\n?|\n/)
  // One line is never a comment, because a generated password can begin with #.
  return checked(lines.length > 1 ? lines.map(withoutComment) : lines, 'the text').flatMap(line => {
    const parts = line.split(',').flatMap(part => part.trim() || [])
    // A passphrase can have a comma.
    return parts.length > 0 && parts.every(part => part.length >= SECRET_LENGTH_MIN) ? parts : [line]
  })
}

/** The secrets in the bytes of a file. `where` names it in errors. */
export function secretsInFile(bytes: Uint8Array, where: string): string[] {
  const text = fileText(bytes)
  if (text !== undefined) return checked(text.split('\n').map(withoutComment), where)
  throw new InvalidOptionError(
    'secret',
    `text in ${where}, as from: openssl rand -base64 32`,
    'binary data or an unknown encoding',
  )
}

function withoutComment(line: string): string {
  return line.replace(COMMENT, '').trim()
}

function checked(lines: readonly string[], where: string): string[] {
  const short = lines.findIndex(line => line !== '' && line.length < SECRET_LENGTH_MIN)
  if (short >= 0) {
    const expected = `at least ${SECRET_LENGTH_MIN} characters in line ${short + 1} of ${where}`
    throw new InvalidOptionError('secret', expected, `${lines[short]?.length} characters`)
  }
  const secrets = lines.filter(line => line !== '')
  if (secrets.length > 0) return secrets
  throw new InvalidOptionError(
    'secret',
    `in ${where}. Make one: openssl rand -base64 32`,
    'only empty lines or comments (#)',
  )
}
