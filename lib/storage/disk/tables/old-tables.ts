import path from 'node:path'
import type { Clock, Random } from '../../../base/runtime/runtime.js'
import { Table } from '../../../state/table/table.js'
import { attempt } from '../files/file-errors.js'
import { contentOf, type FileSystem, namesIn, syncFolderNow, withFile } from '../files/file-system.js'
import { OLD_TABLES, TABLES } from '../level-folder.js'
import { mergeFile } from './merge-file.js'
import { closeAll, TableFiles } from './table-files.js'
import { OUTDATED } from './table-use.js'

interface OldTablesDeps {
  /** The folder of `persist`. */
  readonly root: string
  readonly fs: FileSystem
  readonly clock: Clock
  readonly random: Random
}

/**
 * Moves the tables to where an operator can get them back. Each replaces its earlier generation there, unless it has no keys. Returns the
 * subfolders that it has moved. Throws the errors of the file system.
 */
export function setTablesAside(deps: OldTablesDeps): string[] {
  const { fs, root } = deps
  const [from, to] = [path.join(root, TABLES), path.join(root, OLD_TABLES)]
  const names = namesIn(fs, from)
  // A table that cannot be read may have keys.
  const kept = names.filter(name => attempt(() => hasKeys(new TableFiles(fs, from, name), deps)) !== false)
  for (const name of kept) move(fs, path.join(from, name), path.join(to, name))
  for (const name of names) fs.remove(path.join(from, name))
  // Otherwise a power loss could bring them back, beside a header that trusts them.
  if (names.length > 0) for (const folder of [to, root, from]) syncFolderNow(fs, folder)
  return kept
}

/** As {@link setTablesAside}, for one table whose files are outdated. */
export function setTableAside({ fs, root }: OldTablesDeps, name: string): void {
  const [from, to] = [path.join(root, TABLES, name), path.join(root, OLD_TABLES, name)]
  move(fs, from, to)
  fs.remove(from)
  syncFolderNow(fs, path.dirname(from))
}

function hasKeys(files: TableFiles, { clock, random }: OldTablesDeps): boolean {
  const table = new Table({ random, shape: { tailBytes: 0 }, periodMs: Infinity, now: () => clock.wall() })
  const opened = files.openAll()
  try {
    for (const file of opened) Array.from(mergeFile(table, file))
  } finally {
    closeAll(opened)
  }
  return table.size > 0
}

function move(fs: FileSystem, from: string, to: string): void {
  fs.makeFolder(path.dirname(to))
  fs.remove(to)
  try {
    fs.rename(from, to)
  } catch {
    // Windows cannot rename a folder with open files, and the two folders may be on different volumes.
    fs.makeFolder(to)
    for (const name of namesIn(fs, from)) {
      withFile(fs, path.join(to, name), 'w', fd => {
        fs.write(fd, contentOf(fs, path.join(from, name)), 0)
        fs.syncNow(fd)
      })
    }
    syncFolderNow(fs, to)
  }
  // The files count as current if an operator restores them.
  fs.remove(path.join(to, OUTDATED))
}
