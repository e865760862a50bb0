import { attempt } from './file-errors.js'
import { type FileStatus, type FileSystem, isSameFile } from './file-system.js'

/** Notices that a folder was replaced, by one of its files. It keeps that open, so that no copy can get the same inode. Never throws. */
export class ReplacementWatch {
  /** How often the file was replaced. */
  count = 0
  readonly #fs: FileSystem
  readonly #file: string
  readonly #replaced: () => void
  #known: { readonly fd: number; readonly status: FileStatus } | undefined
  #isClosed = false

  constructor(fs: FileSystem, file: string, replaced: () => void) {
    this.#fs = fs
    this.#file = file
    this.#replaced = replaced
  }

  check(): void {
    const known = this.#known
    const status = this.#isClosed ? undefined : attempt(() => this.#fs.stat(this.#file))
    if (status === undefined || (known !== undefined && isSameFile(known.status, status))) return
    this.#forget()
    this.#known = attempt(() => ({ status, fd: this.#fs.open(this.#file, 'r') }))
    if (known === undefined) return
    this.count++
    this.#replaced()
  }

  close(): void {
    this.#isClosed = true
    this.#forget()
  }

  #forget(): void {
    attempt(() => this.#known && this.#fs.close(this.#known.fd))
    this.#known = undefined
  }
}
