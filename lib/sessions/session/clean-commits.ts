import { processWide } from '../../base/library-copies.js'
import type { CommitOptions } from './delta-manager-options.js'

/** See `SessionWriter.commitClean`. */
export type CommitClean = (options: CommitOptions) => boolean

/** By session manager. An application's own manager has no entry, so it sees each commit. */
export const cleanCommits: WeakMap<object, CommitClean> = processWide('cleanCommits', () => new WeakMap())
