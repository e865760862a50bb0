import { Buffer } from 'node:buffer'
import { type KeyObject, sign, verify } from 'node:crypto'
import { TribelineError } from '../../base/errors.js'
import { brand } from '../../base/library-copies.js'
import { isBlock } from '../../base/options.js'

/** The end of the name of a file that holds a manifest. */
export const SUFFIX = '.sig'
/** The rule for names, in words. */
export const NAMES: string = `a file name of up to 200 bytes, without / \\ : or a first or last dot, that does not end with ${SUFFIX}`

/** What is signed of a file, or of its removal. */
export interface Manifest {
  readonly name: string
  /** A higher one replaces a lower one. */
  readonly version: number
  readonly size: number
  /** In hex. Empty for a removal. */
  readonly sha256: string
  /** Set if the file can be run as a program. */
  readonly executable?: true
  /** The permissions that the copies withhold from the group and others. It is not signed: whoever can change it can read the file. */
  readonly umask?: number
  /** Ed25519, in base64. */
  readonly signature: string
}

/** A file is not deployed, and will not be as long as it stays the same. */
export class DeployRefusedError extends TribelineError {
  /** @internal */
  constructor(why: string) {
    super('DEPLOY_REFUSED', why)
  }
}

brand({ DeployRefusedError })

/** Whether a name stays within its folder on every system, and cannot be one of ours. */
export function isFileName(name: unknown): name is string {
  if (typeof name !== 'string' || name === '' || Buffer.byteLength(name) > 200) return false
  return !/^\.|[/\\:\p{Cc}\p{Cf}\p{Cs}]|[. ]$/u.test(name) && !name.toLowerCase().endsWith(SUFFIX)
}

/** Checks the form, but not the signature. Throws a DeployRefusedError. */
export function manifestOf(value: unknown): Manifest {
  const { name, version, size, sha256, executable, umask, signature } = isBlock(value)
    ? value
    : ({} as Record<string, unknown>)
  const isCount = (one: unknown): one is number => Number.isSafeInteger(one) && (one as number) >= 0
  const matches = (one: unknown, pattern: RegExp): one is string => typeof one === 'string' && pattern.test(one)
  if (
    !isCount(version) ||
    !isCount(size) ||
    !matches(sha256, /^([\da-f]{64})?$/) ||
    !matches(signature, /^[\w+/]{86}==$/)
  ) {
    throw new DeployRefusedError('its signature is damaged')
  }
  if (!isFileName(name)) throw new DeployRefusedError(`its name must be ${NAMES}`)
  const manifest: Manifest = { name, version, size, sha256, ...(executable === true && { executable }), signature }
  return withUmask(manifest, isCount(umask) ? umask & 0o077 : 0)
}

/** Withholds these permissions too. */
export function withUmask(manifest: Manifest, umask: number): Manifest {
  return umask === 0 ? manifest : { ...manifest, umask: umask | (manifest.umask ?? 0) }
}

/** Adds the signature. */
export function signed(content: Omit<Manifest, 'signature'>, key: KeyObject): Manifest {
  return { ...content, signature: sign(null, bytesOf(content), key).toString('base64') }
}

/** Whether one of these keys has signed it. */
export function isSigned(manifest: Manifest, keys: readonly KeyObject[]): boolean {
  return keys.some(key => verify(null, bytesOf(manifest), key, Buffer.from(manifest.signature, 'base64')))
}

/** The signature of a file that is not executable is that of earlier releases. */
function bytesOf({ name, version, size, sha256, executable }: Omit<Manifest, 'signature'>): Buffer {
  return Buffer.from(
    JSON.stringify(['tribeline deploy 1', name, version, size, sha256, ...(executable ? ['executable'] : [])]),
  )
}
