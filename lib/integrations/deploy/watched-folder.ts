import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { measure, piecesOf, readManifest, umaskOf } from './files.js'
import { DeployRefusedError, SUFFIX, withUmask } from './manifest.js'
import type { Offer } from './offer.js'

/** Polls `watchDir`, because network file systems and container volumes send no events. */
export class WatchedFolder {
  readonly #folder: string
  #states = new Map<string, string>()

  constructor(folder: string) {
    this.#folder = folder
  }

  /** The files that have not changed since the last call. The others may still be being copied. */
  async offers(): Promise<Offer[]> {
    const files = new Set((await readdir(this.#folder)).filter(file => !file.startsWith('.')))
    const before = this.#states
    this.#states = new Map()
    for (const name of new Set(
      [...files].map(file => (file.endsWith(SUFFIX) ? file.slice(0, -SUFFIX.length) : file)),
    )) {
      this.#states.set(name, `${await this.#stateOf(name)} ${await this.#stateOf(name + SUFFIX)}`)
    }
    return [...this.#states]
      .filter(([name, state]) => before.get(name) === state)
      .map(([name, state]) => ({
        name,
        state,
        manifest: async () => {
          if (!files.has(name + SUFFIX))
            throw new DeployRefusedError(`it has no ${SUFFIX} file. The command "tribeline sign" makes one`)
          const manifest = await readManifest(this.#folder, name)
          return files.has(name) ? withUmask(manifest, await umaskOf(join(this.#folder, name))) : manifest
        },
        unchanged: async ({ sha256 }) => {
          if (sha256 === '') return
          if (!files.has(name))
            throw new DeployRefusedError('it is missing, but stays deployed. Sign its removal with --remove')
          const found = await measure(piecesOf(join(this.#folder, name)))
          if (found.sha256 !== sha256) throw new DeployRefusedError('it has changed since it was signed')
        },
        pieces: () => piecesOf(join(this.#folder, name)),
      }))
  }

  #stateOf(file: string): Promise<string> {
    return stat(join(this.#folder, file)).then(
      ({ ino, size, ctimeMs }) => `${ino},${size},${ctimeMs}`,
      () => '',
    )
  }
}
