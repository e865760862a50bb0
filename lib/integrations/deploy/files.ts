import { Buffer } from 'node:buffer'
import { createHash } from 'node:crypto'
import { open, readFile, rename, stat, writeFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { DeployRefusedError, type Manifest, manifestOf, SUFFIX } from './manifest.js'

/** A file is read and sent in pieces of this size. */
export const PIECE_BYTES = 65_536
const MANIFEST_BYTES_MAX = 4_096

/** The content of a file from an offset on. Each piece is valid until the next one is read. */
export async function* piecesOf(path: string, start = 0): AsyncGenerator<Uint8Array> {
  // To open a pipe would wait for ever.
  if (!(await stat(path)).isFile()) throw new DeployRefusedError(`${basename(path)} is no regular file`)
  const file = await open(path)
  const buffer = Buffer.allocUnsafe(PIECE_BYTES)
  try {
    for (let at = start; ;) {
      const { bytesRead } = await file.read(buffer, 0, PIECE_BYTES, at)
      if (bytesRead === 0) return
      at += bytesRead
      yield buffer.subarray(0, bytesRead)
    }
  } finally {
    await file.close()
  }
}

/** Whether the owner of a file may run it. Windows has no such bit. */
export async function isExecutable(path: string): Promise<boolean> {
  return ((await stat(path)).mode & 0o100) !== 0
}

/** Withholds all permissions from the group, and from others, if they may not read this file. */
export async function umaskOf(path: string): Promise<number> {
  const { mode } = await stat(path)
  return (mode & 0o040 ? 0 : 0o070) | (mode & 0o004 ? 0 : 0o007)
}

/** Size and hash of a content. `each` gets its pieces, with the size so far. */
export async function measure(
  pieces: AsyncIterable<Uint8Array>,
  each?: (piece: Uint8Array, size: number) => Promise<unknown>,
): Promise<Pick<Manifest, 'size' | 'sha256'>> {
  const hash = createHash('sha256')
  let size = 0
  for await (const piece of pieces) {
    hash.update(piece)
    size += piece.length
    await each?.(piece, size)
  }
  return { size, sha256: hash.digest('hex') }
}

/** Reads the manifest for a name. Throws a DeployRefusedError if it is damaged. */
export async function readManifest(folder: string, name: string): Promise<Manifest> {
  const path = join(folder, name + SUFFIX)
  const stats = await stat(path)
  const text = stats.isFile() && stats.size <= MANIFEST_BYTES_MAX ? await readFile(path, 'utf8') : ''
  const manifest = manifestOf(
    await Promise.resolve(text.trim())
      .then(JSON.parse)
      .catch(() => undefined),
  )
  if (manifest.name !== name) throw new DeployRefusedError(`it was signed under the name ${manifest.name}`)
  return manifest
}

/** Writes a manifest whole or not at all, and returns its path. */
export async function writeManifest(folder: string, manifest: Manifest): Promise<string> {
  const [temporary, path] = [join(folder, `.${manifest.name}.part`), join(folder, manifest.name + SUFFIX)]
  await writeFile(temporary, `${JSON.stringify(manifest, undefined, 2)}\n`, { flush: true })
  await move(temporary, path)
  return path
}

/** Renames a file so that it outlasts a power loss. */
export async function move(from: string, to: string): Promise<void> {
  await rename(from, to)
  // Windows cannot flush a folder.
  if (process.platform === 'win32') return
  const folder = await open(dirname(to))
  await folder.sync().finally(() => folder.close())
}
