import { access, constants, mkdtemp, readdir, realpath, rmdir, stat } from 'node:fs/promises'
import path from 'node:path'
import { InvalidOptionError } from '../../base/errors.js'
import { optionError } from '../../base/option-errors.js'
import { IDENTITY, INNER, JOURNALS, makeFolder, PROBE, TABLES } from './level-folder.js'

const UNEXPANDED = /\$\{.*\}/
const NO_FOLDER = ['EEXIST', 'ENOTDIR', 'ENOENT', 'ELOOP', 'ENAMETOOLONG']

/**
 * Makes the folder, and refuses one that cannot be used until somebody changes the setup. Other errors, such as a full disk, do not
 * stop a start. The disk meets them again, and reports them.
 *
 * @throws {InvalidOptionError} for `option`
 */
export async function checkFolder(given: string, option: string): Promise<void> {
  let folder = path.resolve(given)
  if (UNEXPANDED.test(given)) {
    const remedy = `Write the full path. If ${folder} has sessions already, move it there`
    throw new InvalidOptionError(option, `a path without a variable that no shell has expanded. ${remedy}`, given)
  }
  try {
    await makeFolder(folder)
    await tryFolder(folder)
    // The database is opened by its real path, which --permission must allow too.
    const real = await realpath(folder)
    if (real !== folder) await tryFolder((folder = real))
  } catch (error) {
    const { code = '', path: file = folder } = error as NodeJS.ErrnoException
    const remedy = await remedyFor(code, folder, file)
    if (remedy === undefined) return
    const expected = `a folder that this process can write, but ${folder} is not (${code})`
    throw optionError(option, `Option ${option} must be ${expected}. ${remedy}`)
  }
}

async function tryFolder(folder: string): Promise<void> {
  const unlessMissing = (error: NodeJS.ErrnoException): void => {
    if (error.code !== 'ENOENT') throw error
  }
  // What another user has left there.
  for (const name of ['', INNER, JOURNALS, TABLES]) await readdir(path.join(folder, name)).catch(unlessMissing)
  await access(path.join(folder, IDENTITY), constants.R_OK).catch(unlessMissing)
  // Closing a lock file would release the lock, if this process has it.
  for (const name of ['', INNER]) await access(path.join(folder, name, 'LOCK'), constants.W_OK).catch(unlessMissing)
  // `access` would ignore the effective user, and the ACLs of Windows. A virus scanner may keep the probe open.
  await rmdir(await mkdtemp(path.join(folder, PROBE))).catch(() => {})
}

/** Undefined if the error may pass by itself. */
async function remedyFor(code: string, folder: string, file: string): Promise<string | undefined> {
  // Without the star, Node allows nothing inside a folder that was missing at its start.
  if (code === 'ERR_ACCESS_DENIED')
    return `With --permission, add --allow-fs-read='${folder}/*' --allow-fs-write='${folder}/*'`
  if (code === 'EROFS')
    return 'Its file system is read-only. Mount a writable volume there, or under systemd add it to ReadWritePaths'
  if (code === 'EACCES' || code === 'EPERM') return await ownerRemedy(folder, file)
  return NO_FOLDER.includes(code) ? 'Choose a path that is a folder, or where one can be made' : undefined
}

/** Names the owner of the file, or of the nearest folder above it that this process can see. */
async function ownerRemedy(folder: string, file: string): Promise<string> {
  const [user, parent] = [process.geteuid?.(), path.dirname(file)]
  const status = await stat(file).catch(() => undefined)
  if (user === undefined || (status === undefined && parent === file)) return "Give this process's user access to it"
  if (status === undefined) return await ownerRemedy(folder, parent)
  const [owner, self] = [status.uid, user].map(uid => (uid === 0 ? 'root' : `user ${uid}`))
  const found = `${file} belongs to ${owner} and has mode ${(status.mode & 0o777).toString(8)}`
  const quoted = `'${folder.replaceAll("'", "'\\''")}'`
  const give = `mkdir -p ${quoted} && chown -R ${user} ${quoted} && chmod -R u+rwX ${quoted}`
  return (
    `${found}, and this process runs as ${self}. Run all processes of a folder as one user. In Kubernetes, set fsGroup. ` +
    `To give the folder and all its content to this user, run as root: ${give}`
  )
}
