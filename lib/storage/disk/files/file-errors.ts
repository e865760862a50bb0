import { QUOTA_ERRNO } from '../../../base/runtime/node-errors.js'

/** `full` includes a quota. `device`: the disk itself has failed. */
export type FileErrorKind = 'full' | 'missing' | 'denied' | 'device' | 'other'

const KINDS: Readonly<Record<string, FileErrorKind>> = {
  ENOSPC: 'full',
  EDQUOT: 'full',
  ENOENT: 'missing',
  EACCES: 'denied',
  ERR_ACCESS_DENIED: 'denied',
  EIO: 'device',
}
/** LevelDB has only the system's text. */
const FULL_TEXT = /no space left|quota exceeded|not enough space|disk is full/i

/** Classifies an error of Node.js or LevelDB, or one that has such an error as its cause. */
export function kindOf(error: unknown): FileErrorKind {
  if (!(error instanceof Error)) return 'other'
  return KINDS[codeOf(error)] ?? (FULL_TEXT.test(error.message) ? 'full' : kindOf(error.cause))
}

/** The text of anything that was thrown. */
export function messageOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  return codeOf(error) === 'EDQUOT' ? 'EDQUOT: disk quota exceeded' : error.message
}

/** The text of an error without the name of its file, which would make each attempt a new warning. */
export function reasonOf(error: unknown): string {
  return messageOf(error).replace(/, \w+ '.*/, '')
}

/** Returns undefined if the work throws. */
export function attempt<T>(work: () => T): T | undefined {
  try {
    return work()
  } catch {
    return undefined
  }
}

/** Node.js has no name for EDQUOT, and calls it unknown. */
function codeOf({ code = '', errno }: NodeJS.ErrnoException): string {
  return errno === QUOTA_ERRNO ? 'EDQUOT' : code
}
