import type { Buffer } from 'node:buffer'

/** A key with its value. Undefined: delete the key. */
export type FileChange = readonly [key: string, value: Uint8Array | undefined]

/** A file of keys and values. Its methods reject if the file is damaged, or cannot be read or written. */
export interface PersistedFile {
  /** Whether its last writes were missing or damaged when it was opened. It is then as it was before them. */
  readonly isRolledBack?: boolean
  get(key: string): Promise<Buffer | undefined>
  /** As `get`, but synchronous. Throws a PersistedFileError. */
  read(key: string): Buffer | undefined
  /** All keys that begin with this prefix, some at a time. */
  entries(prefix: string): AsyncIterable<readonly (readonly [key: string, value: Buffer])[]>
  /** Resolves when all these changes would survive a power failure. Either all of them do, or none. */
  write(changes: readonly FileChange[]): Promise<void>
  /** Deletes all keys that begin with this prefix. */
  clear(prefix: string): Promise<void>
  /** About how many bytes it has on the disk. */
  bytes(): Promise<number>
  /** Frees the room of what was overwritten or deleted. */
  compact(): Promise<void>
  /**
   * After a failed write it can only be read. This makes it writable again. If the disk still has no room, it returns false and
   * stays readable. If it rejects, the file is closed.
   */
  resume(): Promise<boolean>
  /** Rejects if a part of it was deleted or replaced since it was opened. Writes do not notice that. */
  verify?(): Promise<void>
  close(): Promise<void>
}

/** Why a file cannot be opened or read. */
export type FileProblem = 'damaged' | 'in use' | 'newer' | 'replaced' | 'unusable'

/** An error of a {@link PersistedFile} that says what kind of problem it is. */
export class PersistedFileError extends Error {
  readonly problem: FileProblem

  constructor(problem: FileProblem, message: string, cause?: unknown) {
    super(message, { cause })
    this.name = 'PersistedFileError'
    this.problem = problem
  }
}
