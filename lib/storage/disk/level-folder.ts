/**
 * The subfolder for the database. LevelDB deletes every file beside it with a name like its own, such as `20240131.log`. So the
 * database is in `path` itself only while nothing else is there. Earlier releases look for it there.
 */

import { chmod, mkdir, readdir, readFile, rename, rm, stat } from 'node:fs/promises'
import path from 'node:path'
import { kindOf } from './files/file-errors.js'
import { PRIVATE } from './files/node-files.js'
import { assertUnlocked, fileName, LOG_NAME, manifestIn, NEW_LOG_MARK } from './level-check.js'
import { readLog } from './level-format.js'

/** The file in which `persist` notes the id and the group of a folder. */
export const IDENTITY = 'tribeline-folder'
/** The subfolder in which the processes of a `persist` folder have their journals. */
export const JOURNALS = 'tribeline-journals'
/** The subfolder with the maps and counters of a `persist` folder. */
export const TABLES = 'tribeline-tables'
/** The subfolder with the maps and counters that did not belong to the database any more. */
export const OLD_TABLES = 'tribeline-old-tables'
/** The subfolder with a copy of the last database whose sessions were set aside. */
export const OLD_SESSIONS = 'tribeline-old-sessions'
/** The subfolder with the database, unless that is in `path` itself. */
export const INNER = 'tribeline-sessions'
/** Begins the name of the empty subfolder that a starting process makes for a moment. */
export const PROBE = '.tribeline-probe-'
const DAMAGED = 'tribeline-damaged'
const MANIFEST_NAME = /^MANIFEST-\d{6,}$/
const OWN_NAME = /^(LOCK|LOG|LOG\.old|\d{6,}\.(ldb|dbtmp))$/
/** LevelDB begins a new log after 4 MiB. A much larger file is not read to find out whose it is. */
const LOG_BYTES_MAX = 67_108_864

/** Whether this library or LevelDB gives such names to files. */
export function isStorageName(name: string): boolean {
  return [/^tribeline-|^CURRENT$/, OWN_NAME, MANIFEST_NAME, LOG_NAME].some(pattern => pattern.test(name))
}

/** Makes a folder and its parents, if they are missing. Only the folder itself is private. */
export async function makeFolder(folder: string): Promise<void> {
  // With --permission, this fails even if the parent exists. The next call reports a real problem.
  await mkdir(path.dirname(folder), { recursive: true }).catch(() => {})
  await mkdir(folder, { recursive: true, mode: PRIVATE })
}

/** The folder of the database, which only this user can enter. Moves a database away from other files. */
export async function databaseFolder(root: string): Promise<string> {
  // One listing for both, because another process that waits for the folder may add files at any time.
  const names = (await readdir(root)).filter(name => !name.startsWith(PROBE))
  const own = await ownFiles(root, names)
  // The processes of a host start together, so with `persist` they must neither move a database nor race for a new one's place.
  const ignored = own.length > 0 ? ['lost+found', IDENTITY, JOURNALS, TABLES, OLD_TABLES, OLD_SESSIONS] : ['lost+found']
  const isShared = names.some(name => !ignored.includes(name) && !own.includes(name))
  // The mode of a mount point may not be ours to change.
  if (!isShared && own.length > 0) await chmod(root, PRIVATE).catch(() => {})
  if (!isShared && ((await stat(root)).mode & 0o777) === PRIVATE) return root
  return await moveInside(root)
}

/** Moves a damaged database to where somebody can look at it. It replaces the last one there. Returns that folder. */
export async function setAside(root: string): Promise<string> {
  await makeFolder(root)
  await moveInside(root)
  return await discardInner(root)
}

async function discardInner(root: string): Promise<string> {
  const [inner, aside] = [path.join(root, INNER), path.join(root, DAMAGED)]
  await assertUnlocked(inner)
  await rm(aside, { recursive: true, force: true })
  await rename(inner, aside)
  await makeFolder(inner)
  return aside
}

async function moveInside(root: string): Promise<string> {
  // The listing is complete only after the last process has closed the database, and the check of its lock can add files.
  if (await hasDatabase(root, await readdir(root))) await assertUnlocked(root)
  const own = await ownFiles(root, await readdir(root))
  const inner = path.join(root, INNER)
  await makeFolder(inner)
  await chmod(inner, PRIVATE).catch(() => {})
  // If there are two databases, an earlier release has run since the move, and the outer one is newer.
  const hasCurrent = async (folder: string): Promise<boolean> => (await readdir(folder)).includes('CURRENT')
  if (own.length > 0 && (await hasCurrent(inner)) && (await hasCurrent(root))) await discardInner(root)
  for (const name of own) await rename(path.join(root, name), path.join(inner, name))
  return inner
}

/** The files of a database directly in `root`. The manifest is last, so that a move that broke off goes on at the next start. */
async function ownFiles(root: string, names: readonly string[]): Promise<string[]> {
  if (!(await hasDatabase(root, names))) return []
  await assertUnlocked(root)
  // Another process may have opened the database meanwhile.
  return await databaseFiles(root, names).finally(() => assertUnlocked(root))
}

async function databaseFiles(root: string, names: readonly string[]): Promise<string[]> {
  const manifest = await manifestIn(root, names)
  const first = manifest?.log ? fileName(manifest.log, 'log') : undefined
  // A log may be empty or damaged. Its name then decides, unless it could be a date.
  const isExpected = (name: string): boolean =>
    first !== undefined && (name === first || (name > first && /^0\d{5}\./.test(name)))
  const own = names.filter(name => OWN_NAME.test(name) || name === NEW_LOG_MARK)
  for (const name of names) {
    if (LOG_NAME.test(name) && (isExpected(name) || (await isLog(path.join(root, name))))) own.push(name)
  }
  return [...own, ...names.filter(name => name === 'CURRENT'), ...names.filter(name => MANIFEST_NAME.test(name))]
}

async function hasDatabase(root: string, names: readonly string[]): Promise<boolean> {
  if (names.some(name => MANIFEST_NAME.test(name))) return true
  return MANIFEST_NAME.test((await readFile(path.join(root, 'CURRENT'), 'latin1').catch(() => '')).trim())
}

async function isLog(file: string): Promise<boolean> {
  try {
    const stats = await stat(file)
    return stats.isFile() && stats.size <= LOG_BYTES_MAX && readLog(await readFile(file)).end > 0
  } catch (error) {
    if (kindOf(error) === 'denied') return false
    throw error
  }
}
