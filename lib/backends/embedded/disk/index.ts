/** Everything that applications import from `tribeline/disk`. */

export type { SessionStorage } from '../../../replication/record-persistence.js'
export type { DiskStorageOptions } from './disk-rules.js'
export { diskStorage } from './disk-storage.js'
