import { Buffer } from 'node:buffer'
import { InvalidOptionError } from '../../base/errors.js'
import { invalidArgument } from '../../base/option-errors.js'
import { decodeText, encodeText } from '../../channel/wire/text.js'

/** Reserved attribute of a session: its principal. */
export const PRINCIPAL = '\u0000principal'
/** Reserved attribute of a session or sign-on: time and policy of the login. Its stamp orders the logins. */
export const LOGIN = '\u0000login'
/** Reserved attribute of a session: the roles of its principal. */
export const ROLES = '\u0000roles'
/** Maximum length of a principal, in UTF-8 bytes. */
export const PRINCIPAL_BYTES_MAX = 256

/** @throws {InvalidOptionError} if the principal is not a string of 1 to 256 bytes */
export function checkPrincipal(principal: unknown): asserts principal is string {
  const bytes = typeof principal === 'string' ? Buffer.byteLength(principal) : 0
  if (bytes < 1 || bytes > PRINCIPAL_BYTES_MAX) {
    const got = typeof principal === 'string' ? bytes : principal
    const remedy =
      principal == null || typeof principal === 'string' ? undefined : "Pass String(id), with the user's id"
    throw invalidArgument('principal', `a string of 1 to ${PRINCIPAL_BYTES_MAX} bytes`, got, remedy)
  }
}

/** @throws {InvalidOptionError} if the roles are not a list of names */
export function checkRoles(roles: unknown): void {
  if (Array.isArray(roles) && roles.every(role => typeof role === 'string' && /^[^\n]+$/.test(role))) return
  throw new InvalidOptionError('roles', 'a list of names without line breaks', roles)
}

/** Encodes roles. Undefined if there are none. */
export function writeRoles(roles: readonly string[]): Uint8Array | undefined {
  // A line break would make two roles of one.
  return roles.length === 0 ? undefined : encodeText(roles.map(role => role.replaceAll('\n', ' ')).join('\n'))
}

/** The reverse of {@link writeRoles}. */
export function readRoles(bytes: Uint8Array | undefined): string[] {
  return bytes === undefined ? [] : decodeText(bytes).split('\n')
}
