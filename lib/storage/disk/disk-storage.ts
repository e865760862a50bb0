import { ClassicLevel } from 'classic-level'
import type { SessionStorage } from '../../replication/record-persistence.js'
import { Disk } from './disk.js'
import { diskDepsOf } from './disk-options.js'
import type { DiskStorageOptions } from './disk-rules.js'
import { checkFolder } from './folder-check.js'
import { useLevel } from './level-package.js'

/**
 * Also persists the sessions on this member's disk, so that they survive a restart of all members.
 *
 * @throws {InvalidOptionError} for an unknown name or a value that is not allowed
 * @throws {TribelineError} with the code `MISSING_PACKAGE` if classic-level is older than version 3
 *
 * @example
 * ```ts
 * import { createCluster } from 'tribeline'
 * import { diskStorage } from 'tribeline/disk'
 *
 * const storage = diskStorage({ path: '/var/lib/shop/sessions' })
 * const cluster = await createCluster({ name: 'web1', secret, sessions: { storage } })
 * ```
 */
export function diskStorage(options: DiskStorageOptions): SessionStorage {
  useLevel(ClassicLevel)
  const deps = diskDepsOf(options)
  const { path } = options
  return {
    checkFolder: () => checkFolder(path, 'sessions.storage'),
    open: clock => new Disk({ ...deps, clock }),
  }
}
