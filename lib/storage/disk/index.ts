/** Everything that applications import from `tribeline/disk`. */

export type { DiskStorageOptions } from './disk-rules.js'
export { diskStorage } from './disk-storage.js'
