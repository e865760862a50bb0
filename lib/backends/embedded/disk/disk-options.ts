import { InvalidOptionError } from '../../../base/errors.js'
import { resolve } from '../../../base/options.js'
import { warn } from '../../../base/warnings.js'
import type { DiskDeps } from './disk.js'
import { DISK_RULES, type DiskStorageOptions } from './disk-rules.js'
import { LevelFile } from './level-file.js'
import { setAside } from './level-folder.js'

/**
 * Checks the options, and returns what a `Disk` needs for a LevelDB database in `path`. `filesChanged`: see `LevelFile.open`.
 *
 * @throws {InvalidOptionError}
 */
export function diskDepsOf(options: DiskStorageOptions, filesChanged?: () => void): Omit<DiskDeps, 'clock'> {
  const { path, ...limits } = resolve(DISK_RULES, options)
  const { accepts, expected } = DISK_RULES.path
  if (!accepts(path)) throw new InvalidOptionError('path', expected, path)
  return {
    options: limits,
    open: () => LevelFile.open(path, limits.passivateAfterMs + limits.memoryMaxBytes === 0, filesChanged),
    setAside: () => setAside(path),
    warn: text => warn('TRIBELINE_DISK', `${path}: ${text}.`),
  }
}
