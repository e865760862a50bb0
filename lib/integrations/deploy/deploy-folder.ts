import { mkdir, open, readdir, rm, statfs } from 'node:fs/promises'
import { join } from 'node:path'
import { TribelineError } from '../../base/errors.js'
import { isExecutable, measure, move, piecesOf, readManifest, writeManifest } from './files.js'
import { DeployRefusedError, type Manifest, SUFFIX } from './manifest.js'

/** How many names a member remembers, those of removed files included. */
export const NAMES_MAX = 1_000
/** A file must leave room for other writers: as much as it takes, but no more than these. */
const SPARE_BYTES_MAX = 64 * 2 ** 20
const SPARE_SHARE_MAX = 1 / 20

/**
 * The deployed files. Their manifests are stored in `.tribeline` below them, and stay after a removal. A manifest is written before its
 * file is moved into place, so no crash lets an older version back in.
 */
export class DeployFolder {
  /** The manifests whose file is in place, or is removed. */
  readonly done: Map<string, Manifest> = new Map()
  readonly #highest = new Map<string, Manifest>()
  readonly #folder: string
  readonly #own: string
  readonly #temporary: string

  /** `id` keeps the unfinished files of two processes apart. */
  constructor(folder: string, id: string) {
    this.#folder = folder
    this.#own = join(folder, '.tribeline')
    this.#temporary = join(this.#own, `${id}.part`)
  }

  pathOf(name: string): string {
    return join(this.#folder, name)
  }

  /** Reads what earlier processes have left. A file that is missing or changed is fetched again. */
  async open(): Promise<void> {
    await mkdir(this.#own, { recursive: true })
    for (const file of await readdir(this.#own)) {
      if (file.endsWith('.part')) await rm(join(this.#own, file), { force: true })
      const manifest = file.endsWith(SUFFIX) ? await this.#read(file.slice(0, -SUFFIX.length)) : undefined
      if (manifest === undefined) continue
      const path = this.pathOf(manifest.name)
      if (manifest.sha256 === '') await rm(path, { force: true })
      const { sha256 } = await measure(piecesOf(path)).catch(() => ({ sha256: '' }))
      const mustRun = manifest.executable === true && process.platform !== 'win32'
      if (sha256 === manifest.sha256 && (!mustRun || (await isExecutable(path)))) this.done.set(manifest.name, manifest)
    }
  }

  /** Whether a higher version of its name is known. */
  isOlder({ name, version }: Manifest): boolean {
    return version < (this.#highest.get(name)?.version ?? 0)
  }

  /** Whether it is not carried out yet. Throws a DeployRefusedError if it may not be. */
  needs(manifest: Manifest): boolean {
    const { name, version, sha256, executable } = manifest
    const highest = this.#highest.get(name)
    if (highest === undefined && this.#highest.size >= NAMES_MAX)
      throw new DeployRefusedError(`there are ${NAMES_MAX} names already`)
    if (this.isOlder(manifest)) throw new DeployRefusedError(`its version ${version} is older than ${highest?.version}`)
    if (highest?.version === version && (highest.sha256 !== sha256 || highest.executable !== executable))
      throw new DeployRefusedError(`version ${version} exists with another content`)
    return this.done.get(name)?.version !== version
  }

  /** Puts the file in place, or removes it. One at a time. */
  async apply(manifest: Manifest, pieces: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    const { name, sha256 } = manifest
    try {
      if (sha256 !== '') await this.#receive(manifest, pieces, signal)
      // During a restart, another process can have the same folder.
      await this.#read(name)
      this.needs(manifest)
      await writeManifest(this.#own, manifest)
      this.#highest.set(name, manifest)
      this.done.delete(name)
      await (sha256 === '' ? rm(this.pathOf(name), { force: true }) : move(this.#temporary, this.pathOf(name)))
      this.done.set(name, manifest)
    } finally {
      await rm(this.#temporary, { force: true })
    }
  }

  async #receive(manifest: Manifest, pieces: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    const wrong = (): Error => new DeployRefusedError('its content is not the one that was signed')
    await this.#checkRoom(manifest.size)
    const file = await open(this.#temporary, 'w', (manifest.executable ? 0o777 : 0o666) & ~(manifest.umask ?? 0))
    try {
      const { sha256 } = await measure(pieces, async (piece, size) => {
        signal.throwIfAborted()
        if (size > manifest.size) throw wrong()
        await file.appendFile(piece)
      })
      if (sha256 !== manifest.sha256) throw wrong()
      await file.sync()
    } finally {
      await file.close()
    }
  }

  async #checkRoom(size: number): Promise<void> {
    const { bavail, blocks, bsize } = await statfs(this.#own)
    const needed = size + Math.min(size, SPARE_BYTES_MAX, Math.floor(blocks * bsize * SPARE_SHARE_MAX))
    // Some network file systems report no size.
    if (blocks > 0 && bavail * bsize < needed) throw new Error(`it needs ${needed} free bytes in ${this.#folder}`)
  }

  async #read(name: string): Promise<Manifest | undefined> {
    try {
      const manifest = await readManifest(this.#own, name)
      if (!this.isOlder(manifest)) this.#highest.set(name, manifest)
      return manifest
    } catch (cause) {
      if ((cause as { code?: string }).code === 'ENOENT') return undefined
      const advice = 'It keeps older versions out. Copy it from another member, or delete it'
      throw new TribelineError('DEPLOY_DAMAGED', `${join(this.#own, name + SUFFIX)} cannot be read. ${advice}`, {
        cause,
      })
    }
  }
}
