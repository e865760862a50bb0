import fs from 'node:fs'
import path from 'node:path'
import type { FileSystem } from './file-system.js'

/** The mode of a folder with sessions. */
export const PRIVATE = 0o700
/** Node refuses every kind of fsync with --permission. O_DSYNC is allowed, but would block the event loop at each write. */
export const CAN_SYNC: boolean = process.permission === undefined
const PRIVATE_FILE = 0o600
const MAY_BE_MISSING = { throwIfNoEntry: false } as const

/** The real file system. `created` gets each file and folder that a call may have made. */
export function nodeFiles(created: (file: string) => void = () => {}): FileSystem {
  return {
    list: folder => fs.readdirSync(folder),
    stat: file => fs.statSync(file, MAY_BE_MISSING),
    makeFolder(folder) {
      const first = fs.mkdirSync(folder, { recursive: true, mode: PRIVATE })
      for (let made = folder; first !== undefined && made.startsWith(first); made = path.dirname(made)) created(made)
    },
    open(file, flags) {
      const fd = fs.openSync(file, flags, PRIVATE_FILE)
      if (flags !== 'r') created(file)
      return fd
    },
    sizeOf: fd => fs.fstatSync(fd).size,
    read(fd, into, at) {
      let done = 0
      for (let more = 1; more > 0 && done < into.length; done += more)
        more = fs.readSync(fd, into, done, into.length - done, at + done)
      return done
    },
    write(fd, bytes, at) {
      for (let done = 0; done < bytes.length;) done += fs.writeSync(fd, bytes, done, bytes.length - done, at + done)
    },
    truncate: (file, bytes) =>
      typeof file === 'number' ? fs.ftruncateSync(file, bytes) : fs.truncateSync(file, bytes),
    sync: fd => (CAN_SYNC ? new Promise(resolve => fs.fsync(fd, resolve)) : Promise.resolve(null)),
    syncNow: fd => (CAN_SYNC ? fs.fsyncSync(fd) : undefined),
    close: fd => fs.closeSync(fd),
    rename: (from, to) => fs.renameSync(from, to),
    remove: file => fs.rmSync(file, { recursive: true, force: true }),
    volumeBytes(folder, part) {
      const { blocks, bavail, bsize } = fs.statfsSync(folder)
      return (part === 'free' ? bavail : blocks) * bsize
    },
  }
}
