import type { KeyObject } from 'node:crypto'
import { basename, dirname } from 'node:path'
import { InvalidOptionError } from '../../base/errors.js'
import { accepted, checkNames, flag, wholeNumber } from '../../base/options.js'
import { createNodeRuntime } from '../../base/runtime/node-runtime.js'
import { isExecutable, measure, piecesOf, umaskOf, writeManifest } from './files.js'
import { type DeployKey, keysOf } from './keys.js'
import { isFileName, NAMES, signed, withUmask } from './manifest.js'

/** Options of {@link signFile}. */
export interface SignOptions {
  readonly privateKey: DeployKey
  /** It must be higher than every earlier version of this name. Default: the time in milliseconds. */
  readonly version?: number | undefined
  /** Whether it signs the removal of the file, which need not exist. Default false. */
  readonly remove?: boolean | undefined
}

/**
 * Signs name, version, content and executable bit of a file, as `tribeline sign` does. The signature goes into `<file>.sig`.
 *
 * @throws {InvalidOptionError} if the name or an option is not allowed
 */
export async function signFile(
  file: string,
  options: SignOptions,
): Promise<{ readonly path: string; readonly version: number }> {
  checkNames(options, ['privateKey', 'version', 'remove'])
  const { version = Math.floor(createNodeRuntime().clock.wall()), remove = false } = options
  const name = basename(file)
  if (!isFileName(name)) throw new InvalidOptionError('file', NAMES, name)
  accepted(wholeNumber(0, 0, Number.MAX_SAFE_INTEGER), version, 'version')
  accepted(flag(false), remove, 'remove')
  const [key] = keysOf(options.privateKey, 'private', 'privateKey') as [KeyObject]
  const content = remove ? { size: 0, sha256: '' } : await measure(piecesOf(file))
  const mode = !remove && (await isExecutable(file)) && { executable: true as const }
  const manifest = withUmask(signed({ name, version, ...content, ...mode }, key), remove ? 0 : await umaskOf(file))
  return { path: await writeManifest(dirname(file), manifest), version }
}
