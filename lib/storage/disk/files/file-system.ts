import { Buffer } from 'node:buffer'
import { kindOf } from './file-errors.js'

/** What `stat` says. `dev` and `ino` identify a file for as long as somebody has it open. */
export interface FileStatus {
  readonly size: number
  readonly dev: number
  readonly ino: number
}

/** What journals and tables need of a file system. New files and folders are private. All methods but `sync` throw its errors. */
export interface FileSystem {
  list(folder: string): string[]
  /** Undefined if the file is missing. */
  stat(file: string): FileStatus | undefined
  /** Also makes its parents, if they are missing. */
  makeFolder(folder: string): void
  open(file: string, flags: 'r' | 'w' | 'wx' | 'a'): number
  sizeOf(fd: number): number
  /** Returns how many bytes it has read. */
  read(fd: number, into: Buffer, at: number): number
  /** If it throws, some of the bytes may have been written. */
  write(fd: number, bytes: Uint8Array, at: number): void
  truncate(file: string | number, bytes: number): void
  /** Never rejects, and resolves with the error if there is one. */
  sync(fd: number): Promise<unknown>
  syncNow(fd: number): void
  close(fd: number): void
  rename(from: string, to: string): void
  /** Removes a file, or a folder with its content. It may be missing. */
  remove(file: string): void
  /** 0 if the file system does not report its size. */
  volumeBytes(folder: string, part?: 'free'): number
}

/** The names in a folder. None if it is missing. */
export function namesIn(fs: FileSystem, folder: string): string[] {
  try {
    return fs.list(folder)
  } catch (error) {
    if (kindOf(error) === 'missing') return []
    throw error
  }
}

/** Opens a file for the time of some work. */
export function withFile<T>(fs: FileSystem, file: string, flags: 'r' | 'w' | 'a', work: (fd: number) => T): T {
  const fd = fs.open(file, flags)
  try {
    return work(fd)
  } finally {
    fs.close(fd)
  }
}

/** All bytes of a file. */
export function contentOf(fs: FileSystem, file: string): Buffer {
  return withFile(fs, file, 'r', fd => {
    const bytes = Buffer.allocUnsafe(fs.sizeOf(fd))
    return bytes.subarray(0, fs.read(fd, bytes, 0))
  })
}

/** Whether both describe the same file, and not a copy of it. */
export function isSameFile(one: FileStatus, other: FileStatus): boolean {
  return one.ino === other.ino && one.dev === other.dev
}

/** Makes the names in a folder survive a power loss. Resolves as `FileSystem.sync` does. */
export async function syncFolder(fs: FileSystem, folder: string): Promise<unknown> {
  try {
    const fd = fs.open(folder, 'r')
    const error = await fs.sync(fd)
    fs.close(fd)
    return unlessUnsupported(error)
  } catch (error) {
    return unlessUnsupported(error)
  }
}

/** As {@link syncFolder}, but it blocks and throws. */
export function syncFolderNow(fs: FileSystem, folder: string): void {
  try {
    withFile(fs, folder, 'r', fd => fs.syncNow(fd))
  } catch (error) {
    if (unlessUnsupported(error)) throw error
  }
}

/** Windows and some network file systems cannot sync a folder, and say so with various errors. */
function unlessUnsupported(error: unknown): unknown {
  return ['full', 'device'].includes(kindOf(error)) ? error : undefined
}
