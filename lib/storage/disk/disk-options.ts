import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { InvalidOptionError } from '../../base/errors.js'
import { resolve } from '../../base/options.js'
import { warn } from '../../base/warnings.js'
import type { DiskDeps } from './disk.js'
import { DISK_RULES, type DiskStorageOptions } from './disk-rules.js'
import { LevelFile } from './level-file.js'
import { OLD_SESSIONS, setAside } from './level-folder.js'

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
    openOld: async () => {
      const folder = join(path, OLD_SESSIONS)
      await rm(folder, { recursive: true, force: true })
      return await LevelFile.open(folder, true)
    },
    warn: text => warn('TRIBELINE_DISK', `${path}: ${text}.`),
  }
}
