import { Buffer } from 'node:buffer'
import { appendFile, readFile } from 'node:fs/promises'
import path from 'node:path'
import { InvalidOptionError, InvalidStateError } from '../../base/errors.js'
import type { Clock, Runtime } from '../../base/runtime/runtime.js'
import { sleep } from '../../base/runtime/time-limit.js'
import type { SessionStorage } from '../../replication/record-persistence.js'
import { POLL_MS } from './disk.js'
import { diskDepsOf } from './disk-options.js'
import type { DiskStorageOptions } from './disk-rules.js'
import { kindOf } from './files/file-errors.js'
import { CAN_SYNC, nodeFiles } from './files/node-files.js'
import { checkFolder } from './folder-check.js'
import { FolderOwner } from './folder-owner.js'
import { PREDECESSOR_MS } from './folder-policy.js'
import { ImageFile } from './image-file.js'
import { JournalFolder } from './journal/journal-folder.js'
import { Reserve } from './journal/reserve.js'
import { IDENTITY, makeFolder } from './level-folder.js'
import { loadLevel } from './level-package.js'
import { openPersistFolder } from './persist-folder.js'
import type { PersistedFile, PersistedFileError } from './persisted-file.js'

/**
 * The storage for the option `persist`: one folder for all processes of a host.
 *
 * @throws {TribelineError} without classic-level, for a folder that is unwritable or another group's, or if a standalone server cannot
 *   get the lock
 */
export async function persistStorage(
  { path: given, ...limits }: DiskStorageOptions,
  { group, isStandalone }: { readonly group: string; readonly isStandalone?: boolean },
  { clock, random }: Runtime,
): Promise<SessionStorage> {
  const folder = path.resolve(given)
  const owner = new FolderOwner(folder)
  const deps = diskDepsOf({ ...limits, path: folder }, owner.giveDatabase)
  const fs = nodeFiles(owner.give)
  let id: string | undefined
  const identify = async (): Promise<void> => {
    id = await idOf(folder, group, id ?? Buffer.from(random.bytes(16)).toString('hex'))
    owner.give(path.join(folder, IDENTITY))
  }
  const open = async (): Promise<PersistedFile> => {
    // Each time, because the folder may have been deleted.
    await identify()
    return await deps.open().catch(error => {
      if (kindOf(error) !== 'full') throw error
      const journals = new JournalFolder(fs, folder)
      new ImageFile(journals, clock).remove()
      new Reserve(journals, random).releaseAll()
      return deps.open()
    })
  }
  await loadLevel()
  await checkFolder(given, 'persist')
  // A full disk must not stop the start. The disk meets that error again, and reports it.
  await identify().catch(error => (error instanceof InvalidOptionError ? Promise.reject(error) : undefined))
  const opened = isStandalone ? [await whenUnlocked(folder, open, clock)] : []
  const shared = { ...deps, root: folder, fs, clock, random, folderId: () => id }
  return { open: () => openPersistFolder({ ...shared, open: async () => opened.pop() ?? (await open()) }) }
}

/**
 * Reads the id of a folder, or gives it one. It is in a file beside the database, because only the holder of the lock can read that.
 * Processes that start together each append a line, and the first complete one counts.
 */
async function idOf(folder: string, group: string, proposal: string): Promise<string | undefined> {
  const file = path.join(folder, IDENTITY)
  const read = async (): Promise<string[] | null> => /^([\da-f]{32}) ([\w.:/-]+);/m.exec(await readFile(file, 'utf8'))
  let line = await read().catch(() => null)
  if (line === null) {
    await makeFolder(folder)
    await appendFile(file, `\n${proposal} ${group};\n`, { flush: CAN_SYNC })
    line = await read()
  }
  const [, id, owner = group] = line ?? []
  if (owner === group) return id
  const expected = `a folder that only the group ${group} uses, but it belongs to the group ${owner}`
  throw new InvalidOptionError('persist', `${expected} (if you have renamed the group, delete ${file})`, folder)
}

/** A standalone server has no peer from which it could get the sessions. Undefined: the folder has another problem. */
async function whenUnlocked(
  folder: string,
  open: () => Promise<PersistedFile>,
  clock: Clock,
): Promise<PersistedFile | undefined> {
  for (const untilMs = clock.monotonic() + PREDECESSOR_MS; clock.monotonic() < untilMs; await sleep(clock, POLL_MS)) {
    try {
      return await open()
    } catch (error) {
      if ((error as PersistedFileError).problem !== 'in use') return undefined
    }
  }
  throw new InvalidStateError(
    `the folder ${folder} (option persist) to be free for this standalone server`,
    'locked by another process. Stop that one, give each its own folder or none, or use the mode member to share it',
  )
}
