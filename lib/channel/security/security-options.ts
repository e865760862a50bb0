import { InvalidOptionError } from '../../base/errors.js'
import { checkNames } from '../../base/options.js'
import type { CertificateFiles } from '../../base/runtime/runtime.js'
import { GroupKeys } from './group-keys.js'
import { readSecrets, SECRET_LENGTH_MIN, SET_SECRET, warnOfShellSyntax, withTrimmed } from './secrets.js'
import type { GroupSecurity } from './secure-network.js'

/** How the members of a group protect their traffic. Except on a loopback address, one of `secret` and `tls` is required. */
export interface SecurityOptions {
  /**
   * Text that all members of the group share, at least 16 characters: `openssl rand -base64 32` makes one. Connections and
   * heartbeats are encrypted with keys derived from it, and no process without it becomes a member. The session middleware
   * uses it for its cookies if it has no `secret` of its own.
   *
   * A string is used exactly as it is, and its trimmed form is accepted too. `readSecrets` reads files and variables.
   *
   * To change it, restart the members one by one with `[old, new]`, then with `[new, old]`, then with `[new]`: the first
   * encrypts, and all are accepted. Bytes are read as a file of secrets.
   *
   * `false`: everything is sent in clear text, and anybody who reaches a member's port can join.
   */
  readonly secret?: string | readonly string[] | Uint8Array | false | undefined
  /**
   * Certificates for the connections instead of the secret: `key`, `cert` and `ca`, each a file name or PEM text. Everybody
   * with a certificate of this authority can become a member. Renewed files are used without a restart.
   */
  readonly tls?: CertificateFiles
  /**
   * `accept`: members without encryption can take part. Use it while you restart the members of a running group one by one,
   * to begin or to end encryption. Default `refuse`.
   */
  readonly plain?: 'refuse' | 'accept'
}

const TLS_NAMES = ['key', 'cert', 'ca'] as const

/**
 * Checks the options and derives the keys of a group. Undefined if nothing is to be protected.
 *
 * @throws {InvalidOptionError} the error contains no part of a secret
 */
export function resolveSecurity(options: SecurityOptions, group: string): GroupSecurity | undefined {
  const { tls, plain = 'refuse' } = options
  if (plain !== 'refuse' && plain !== 'accept') throw new InvalidOptionError('plain', "'refuse' or 'accept'", plain)
  const secrets = 'secret' in options && options.secret !== false ? secretsOf(options.secret) : []
  warnOfShellSyntax(secrets)
  if (tls !== undefined) checkCertificates(tls)
  const isProtected = secrets.length > 0 || tls !== undefined
  if (!isProtected && options.plain !== undefined) {
    throw new InvalidOptionError('plain', 'left out, because there is no secret', plain)
  }
  if (!isProtected) return undefined
  return { keys: secrets.map(one => new GroupKeys(one, group)), certificates: tls, acceptsPlain: plain === 'accept' }
}

/** A variable of the environment that is not set must not switch encryption off, so `undefined` is refused, too. */
function secretsOf(secret: unknown): readonly string[] {
  const secrets: readonly unknown[] = [secret]
    .flat()
    .flatMap(one => (one instanceof Uint8Array ? readSecrets(one) : [one]))
  const wrong = secrets.findIndex(one => typeof one !== 'string' || one.length < SECRET_LENGTH_MIN)
  if (secrets.length > 0 && wrong === -1) return withTrimmed(secrets as readonly string[])
  const one = secrets[wrong]
  const got = typeof one === 'string' ? `${one.length} characters` : typeof one
  throw new InvalidOptionError(
    'secret',
    `text of at least ${SECRET_LENGTH_MIN} characters, or a list of such texts${one ? '' : `. ${SET_SECRET}`}`,
    got,
  )
}

function checkCertificates(tls: CertificateFiles): void {
  checkNames(tls, TLS_NAMES, 'tls.')
  for (const name of TLS_NAMES) {
    if (typeof tls[name] === 'string' && tls[name] !== '') continue
    throw new InvalidOptionError(`tls.${name}`, 'a file name or PEM text', typeof tls[name])
  }
}
