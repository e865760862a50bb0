import { existsSync, readFileSync } from 'node:fs'
import { InvalidOptionError } from '../../base/errors.js'
import { fileText } from '../../base/runtime/file-text.js'
import { warn } from '../../base/warnings.js'

/** Shorter secrets are refused. */
export const SECRET_LENGTH_MIN = 16
/** The remedy for a missing secret. */
export const SET_SECRET =
  'Set its environment variable, such as CLUSTER_SECRET, to the output of "openssl rand -base64 32"'
/** A secret in base64 can begin with `//`, but has no space. */
const COMMENT = /^\s*#.*|^\s*(\/\/|;)(\S*\s+[^\s#].*|\s.*|\s*)$|\s#\s.*/
const CONTROL_CHARACTER = /[^\P{Cc}\s]/u
const PRIVATE_KEY = /^-----BEGIN [A-Z ]*PRIVATE KEY-----\n.{16}/
/** What is long enough for a secret, but is public or was meant otherwise. */
const MISTAKES: readonly (readonly [RegExp, string])[] = [
  [/^(-----BEGIN |\$ANSIBLE_VAULT;)/, 'the header of another kind of file'],
  [/^(\$[{(]\w+[})]|\$[A-Z_]+|%[A-Z_]+%|\{\{.*\}\})$/, 'a placeholder'],
  [/^\[\s*".*"\s*\]$/, 'a list in JSON. Separate secrets by commas only'],
  [/^(\/[a-z._-]+){2,}$/, 'the name of a file'],
]

const UNEXPANDED = /^["']?(\$\(.*\)|\$\{.*\}|`.*`)["']?$/
const QUOTED = /(?:^|,)(["']).*\1(?:,|$)/

/** The value of an environment variable, the bytes of a file, or a file. */
export type SecretSource = string | Uint8Array | { readonly file: string | URL } | undefined

/**
 * Reads the value for the option `secret`. Line ends and commas separate secrets. Comments, a byte order mark and the spaces
 * around a secret are dropped.
 *
 * @throws {InvalidOptionError} if there is no secret, or one is too short. The error contains no part of a secret
 *
 * @example
 * ```ts
 * import { readSecrets } from 'tribeline'
 *
 * const fromVariable = readSecrets(process.env.CLUSTER_SECRET)
 * const fromFile = readSecrets({ file: '/run/secrets/cluster' })
 * ```
 */
export function readSecrets(source: SecretSource): string[] {
  if (typeof source === 'string') return inVariable(source)
  if (source instanceof Uint8Array) return secretsInFile(source, 'the Buffer')
  if (source?.file === undefined)
    throw new InvalidOptionError('secret', `set, as a string, a Buffer or { file }. ${SET_SECRET}`, typeof source)
  let bytes: Uint8Array
  try {
    bytes = readFileSync(source.file)
  } catch (error) {
    throw new InvalidOptionError(
      'secret',
      `in a file that can be read (${nameOf(source.file)})`,
      (error as NodeJS.ErrnoException).code,
    )
  }
  return secretsInFile(bytes, String(source.file))
}

/** The secrets as they are, and then their trimmed forms. So the same file works, whether or not its reader trims it. */
export function withTrimmed(secrets: readonly string[]): string[] {
  return [...new Set([...secrets, ...secrets.map(one => one.trim()).filter(one => one.length >= SECRET_LENGTH_MIN)])]
}

/** Throws an InvalidOptionError if the option has only shell syntax that no shell has read. Beside a real secret, that is a rotation. */
export function refuseUnexpanded(option: unknown, name = 'secret'): void {
  const secrets = [option].flat()
  if (secrets.length === 0 || !secrets.every(isUnexpanded)) return
  const remedy =
    'Run "openssl rand -base64 32" in a shell. To keep running servers and their cookies working, rotate to its output'
  throw new InvalidOptionError(name, `random. ${remedy}`, 'an unexpanded shell command or variable')
}

function isUnexpanded(secret: unknown): boolean {
  if (secret instanceof Uint8Array) return isUnexpanded(fileText(secret))
  // `tribeline server` also passes the whole text of its file.
  const lines =
    typeof secret === 'string' ? secret.split('\n').flatMap(line => line.replace(COMMENT, '').trim() || []) : []
  return lines.length > 0 && lines.every(line => UNEXPANDED.test(line))
}

/** Warns of shell syntax that no shell has read, until a rotation has removed it. */
export function warnOfShellSyntax(secrets: readonly string[]): void {
  const mistake = secrets.some(isUnexpanded)
    ? 'is an unexpanded shell command or variable, so anybody can guess it'
    : QUOTED.test(secrets.map(one => one.trim()).join()) &&
      'has literal quotes, as Docker keeps them from an env file, and they count as part of it'
  if (mistake === false) return
  const remedy =
    'Run "openssl rand -base64 32" in a shell, and rotate to its output, without quotes (lib/docs/operations/security.md)'
  warn('TRIBELINE_SECRET', `The secret ${mistake}. ${remedy}`)
}

function inVariable(value: string): string[] {
  if (/[/\\.]/.test(value) && existsSync(value.trim())) {
    throw new InvalidOptionError(
      'secret',
      'the secret itself. For a file, use { file } or --secret-file',
      'the name of a file',
    )
  }
  const text = value.trim().replace(/\r\n?/g, '\n')
  // One line is never a comment, because a generated password can begin with #.
  return text.includes('\n') ? inText(text, 'the variable') : inLines([text], 'the variable')
}

/** The secrets in the bytes of a file. `where` names it in errors. */
export function secretsInFile(bytes: Uint8Array, where: string): string[] {
  const text = fileText(bytes)
  if (text !== undefined && !CONTROL_CHARACTER.test(text)) return inText(text, where)
  throw new InvalidOptionError(
    'secret',
    `text, as "openssl rand -base64 32" writes it. Check ${where}`,
    'binary data or an unknown encoding',
  )
}

function inText(text: string, where: string): string[] {
  if (PRIVATE_KEY.test(text.trim())) return [text.trim()]
  return inLines(
    text.split('\n').map(line => line.replace(COMMENT, '').trim()),
    where,
  )
}

/** The secret itself may have been given in place of a name. */
function nameOf(file: string | URL): string {
  return /^[A-Za-z\d+/]{20,}=+$|^[^/\\.]{16,}$/.test(String(file)) ? 'its name looks like a secret' : String(file)
}

function inLines(lines: readonly string[], where: string): string[] {
  const secrets = lines.flatMap((line, index) => {
    if (line === '') return []
    const mistake =
      line.length < SECRET_LENGTH_MIN
        ? `${line.length} characters`
        : MISTAKES.find(([pattern]) => pattern.test(line))?.[1]
    if (mistake !== undefined) {
      throw new InvalidOptionError(
        'secret',
        `at least ${SECRET_LENGTH_MIN} random characters in line ${index + 1} of ${where}`,
        mistake,
      )
    }
    const parts = line.split(',').flatMap(part => part.trim() || [])
    // A passphrase can have a comma.
    return parts.every(part => part.length >= SECRET_LENGTH_MIN) ? parts : [line]
  })
  if (secrets.length > 0) return secrets
  throw new InvalidOptionError(
    'secret',
    `in ${where}. Make one: openssl rand -base64 32`,
    'only empty lines or comments (#)',
  )
}
