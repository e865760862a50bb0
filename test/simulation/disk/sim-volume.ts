import { constants } from 'node:os'
import path from 'node:path'
import type { Clock } from '../../../lib/base/runtime/runtime.js'
import type { FileSystem } from '../../../lib/storage/disk/files/file-system.js'
import type { SimRandom } from '../../../lib/testing/sim-random.js'

/** The errors that a volume can be told to fail with. */
export const FILE_ERRORS = ['ENOSPC', 'EDQUOT', 'EACCES', 'EIO'] as const
/** One of them. */
export type FileError = (typeof FILE_ERRORS)[number]

/** A file or a folder. A power loss leaves what was last synced. */
class Inode {
  static #count = 0
  readonly ino = ++Inode.#count
  /** Bytes below `size` are never overwritten, so `synced` can be a view. */
  memory: Buffer = Buffer.alloc(0)
  size = 0
  names = new Map<string, Inode>()
  synced = this.state

  get state(): { readonly bytes: Buffer; readonly names: ReadonlyMap<string, Inode> } {
    return { bytes: this.memory.subarray(0, this.size), names: new Map(this.names) }
  }

  set(bytes: Uint8Array): void {
    this.memory = Buffer.from(bytes)
    this.size = bytes.length
  }

  append(bytes: Uint8Array): void {
    const size = this.size + bytes.length
    if (size > this.memory.length) this.memory = Buffer.concat([this.memory], 2 * size)
    this.memory.set(bytes, this.size)
    this.size = size
  }

  /** With everything in it. */
  get totalBytes(): number {
    return this.names.values().reduce((sum, inode) => sum + inode.totalBytes, this.size)
  }

  copy(): Inode {
    const copy = new Inode()
    copy.set(this.state.bytes)
    for (const [name, inode] of this.names) copy.names.set(name, inode.copy())
    return copy
  }
}

/** An error as Node.js reports it. It has no name for EDQUOT on systems that have that error. */
export function fileError(name: FileError | 'ENOENT' | 'EEXIST' | 'EBADF', call: string): Error {
  const errno = -constants.errno[name]
  const code = name === 'EDQUOT' && errno < 0 ? 'UNKNOWN' : name
  return Object.assign(new Error(`${code}: simulated, ${call}`), { code, errno })
}

/** A simulated file system. It promises only what POSIX does: bytes need a sync of their file, and names one of their folder. */
export class SimVolume {
  /** Chooses the calls that fail. A write that fails leaves half of its bytes. */
  fails: ((call: keyof FileSystem, file: string) => FileError | undefined) | undefined
  /** Writes beyond this room fail. Only a truncation frees some. */
  room: { bytes: number; readonly error: FileError } | undefined
  /** What it reports as free, without a `room`. */
  freeBytes: number = Infinity
  /** If it is set, the volume reports this size, and its files cannot exceed it. */
  sizeBytes: number | undefined
  /** What other programs take of that size. */
  foreignBytes = 0
  writtenBytes = 0
  syncMs = 3
  readonly #random: SimRandom
  #root = new Inode()

  constructor(random: SimRandom) {
    this.#random = random
  }

  /** What is left of `sizeBytes`. */
  get leftBytes(): number {
    return this.sizeBytes === undefined
      ? Infinity
      : Math.max(0, this.sizeBytes - this.foreignBytes - this.#root.totalBytes)
  }

  /** Call it when the processes are dead. Each change that was not synced survives with this probability, and a file possibly in part. */
  losePower(survives = 0): void {
    const restore = (inode: Inode): void => {
      const { bytes, names } = inode.synced
      const isLonger = inode.size > bytes.length && this.#random.chance(survives)
      inode.set(isLonger ? inode.memory.subarray(0, this.#random.between(bytes.length, inode.size)) : bytes)
      // A rename is atomic, so the fate of a name is that of its file.
      const all = new Set([...names.values(), ...inode.names.values()])
      const current = new Set([...all].filter(() => this.#random.chance(survives)))
      inode.names = new Map([
        ...[...names].filter(([, one]) => !current.has(one)),
        ...[...inode.names].filter(([, one]) => current.has(one)),
      ])
      inode.synced = inode.state
      for (const child of inode.names.values()) restore(child)
    }
    restore(this.#root)
  }

  /** Copies a folder. The result puts the copy in its place, as an operator does who moves it to another volume. */
  copy(folder: string): () => void {
    const copy = this.#inode(folder).copy()
    return () =>
      void (folder === '/' ? (this.#root = copy) : this.#namesBeside(folder).set(path.basename(folder), copy))
  }

  /** The paths in a folder. */
  files(folder: string): string[] {
    return [...(this.#find(folder)?.names.keys() ?? [])].sort().map(name => path.posix.join(folder, name))
  }

  read(file: string): Buffer {
    return Buffer.from(this.#inode(file).state.bytes)
  }

  write(file: string, bytes: Uint8Array): void {
    this.#make(file).set(bytes)
  }

  remove(file: string): void {
    this.#find(path.dirname(file))?.names.delete(path.basename(file))
  }

  rename(from: string, to: string): void {
    this.#namesBeside(to).set(path.basename(to), this.#inode(from))
    this.remove(from)
  }

  /** The volume as one process sees it. */
  mount(clock: Clock): FileSystem {
    const opened = new Map<number, { readonly file: string; readonly inode: Inode }>()
    let lastFd = 2
    const checked = (call: keyof FileSystem, file: string): string => {
      const error = this.fails?.(call, file)
      if (error !== undefined) throw fileError(error, call)
      return file
    }
    const openFile = (fd: number) => opened.get(fd) ?? fail(fileError('EBADF', 'use'))
    const use = (call: keyof FileSystem, fd: number): Inode => {
      checked(call, openFile(fd).file)
      return openFile(fd).inode
    }
    return {
      list: folder => [...this.#inode(checked('list', folder)).names.keys()].sort(),
      stat: file => {
        const inode = this.#find(checked('stat', file))
        return inode && { size: inode.size, dev: 1, ino: inode.ino }
      },
      makeFolder: folder => void (this.#find(folder) ?? this.#make(checked('makeFolder', folder))),
      open: (file, flags) => {
        if (this.#namesBeside(checked('open', file)).has(path.basename(file)) && flags === 'wx')
          throw fileError('EEXIST', 'open')
        const inode = flags === 'r' ? this.#inode(file) : this.#make(file)
        if (flags === 'w') inode.set(Buffer.alloc(0))
        opened.set(++lastFd, { file, inode })
        return lastFd
      },
      sizeOf: fd => use('sizeOf', fd).size,
      read: (fd, into, at) => use('read', fd).state.bytes.subarray(at).copy(into),
      write: (fd, bytes, at) => {
        const { file, inode } = openFile(fd)
        if (at !== inode.size) throw new Error('Only appends are simulated')
        const error = this.fails?.('write', file)
        const length = Math.min(error ? bytes.length >> 1 : bytes.length, this.room?.bytes ?? this.leftBytes)
        inode.append(bytes.subarray(0, length))
        this.writtenBytes += length
        if (this.room !== undefined) this.room.bytes -= length
        if (length < bytes.length) throw fileError(error ?? this.room?.error ?? 'ENOSPC', 'write')
      },
      truncate: (file, bytes) => {
        const inode = typeof file === 'number' ? use('truncate', file) : this.#inode(checked('truncate', file))
        if (this.room !== undefined) this.room.bytes += inode.size - bytes
        inode.set(inode.memory.subarray(0, bytes))
      },
      sync: fd =>
        new Promise(resolve => {
          const inode = use('sync', fd)
          const { state } = inode
          clock.setTimer(this.syncMs, () => resolve(void (inode.synced = state)))
        }).catch(error => error),
      syncNow: fd => {
        const inode = use('syncNow', fd)
        inode.synced = inode.state
      },
      close: fd => {
        const { file } = openFile(fd)
        opened.delete(fd)
        checked('close', file)
      },
      rename: (from, to) => this.rename(checked('rename', from), to),
      remove: file => this.remove(checked('remove', file)),
      volumeBytes: (folder, part) => {
        checked('volumeBytes', folder)
        // With a size, `room` is a quota, which a volume does not report.
        if (this.sizeBytes !== undefined) return part === 'free' ? this.leftBytes : this.sizeBytes
        return part === 'free' ? (this.room?.bytes ?? this.freeBytes) : 0
      },
    }
  }

  #find(file: string): Inode | undefined {
    return partsOf(file).reduce<Inode | undefined>((folder, name) => folder?.names.get(name), this.#root)
  }

  #inode(file: string): Inode {
    return this.#find(file) ?? fail(fileError('ENOENT', `find '${file}'`))
  }

  #namesBeside(file: string): Map<string, Inode> {
    return this.#inode(path.dirname(file)).names
  }

  #make(file: string): Inode {
    return partsOf(file).reduce(
      ({ names }, name) => names.get(name) ?? names.set(name, new Inode()).get(name)!,
      this.#root,
    )
  }
}

function partsOf(file: string): string[] {
  return file.split(/[\\/]/).filter(Boolean)
}

function fail(error: Error): never {
  throw error
}
