import { accessSync, constants, lchownSync, lstatSync, readdirSync, type Stats, statSync } from 'node:fs'
import path from 'node:path'
import { attempt, kindOf } from './files/file-errors.js'
import { IDENTITY, INNER, isStorageName } from './level-folder.js'

const WRITABLE_BY_ALL = 0o002

/**
 * Gives the files that root makes in another user's folder to that user. They are private, so a script that is run with sudo would
 * otherwise lock the server out. It does nothing in any other process, and never throws.
 *
 * In a container, root may lack the capability to open other users' files. It then takes the first file back, and gives no further one.
 */
export class FolderOwner {
  readonly #root: string
  #owner: Stats | undefined

  constructor(root: string) {
    this.#root = root
    const owner = process.geteuid?.() === 0 ? attempt(() => ownerOf(root)) : undefined
    this.#owner = owner?.uid === 0 ? undefined : owner
  }

  /** Follows no link, because the owner could point one at a file of the system. */
  readonly give = (file: string): void => {
    const owner = this.#owner
    const status = owner && attempt(() => lstatSync(file))
    if (owner === undefined || status?.uid !== 0 || !(status.isDirectory() || status.nlink === 1)) return
    attempt(() => lchownSync(file, owner.uid, owner.gid))
    if (!isLockedOut(file)) return
    attempt(() => lchownSync(file, status.uid, status.gid))
    this.#owner = undefined
  }

  /** For the database, which makes its files itself. */
  readonly giveDatabase = (): void => {
    if (this.#owner === undefined) return
    const inner = path.join(this.#root, INNER)
    for (const folder of attempt(() => lstatSync(inner).isDirectory()) ? [this.#root, inner] : [this.#root])
      for (const name of attempt(() => readdirSync(folder)) ?? [])
        if (isStorageName(name)) this.give(path.join(folder, name))
  }
}

function isLockedOut(file: string): boolean {
  try {
    accessSync(file, constants.R_OK | constants.W_OK)
    return false
  } catch (error) {
    return kindOf(error) === 'denied'
  }
}

/** Whoever has used the folder first. A new one belongs to the user for whom it was made. */
function ownerOf(root: string): Stats | undefined {
  const folder = statSync(root)
  return (
    statSync(path.join(root, IDENTITY), { throwIfNoEntry: false }) ??
    (folder.mode & WRITABLE_BY_ALL ? undefined : folder)
  )
}
