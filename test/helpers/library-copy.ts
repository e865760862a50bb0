import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join, resolve } from 'node:path'

/** Copies the compiled library into a new folder, from which Node finds our packages. The caller removes that folder. */
export function copyLibrary(): string {
  const folder = mkdtempSync(resolve('node_modules/.tribeline-copy-'))
  cpSync(new URL('../../lib', import.meta.url), join(folder, 'lib'), {
    recursive: true,
    filter: path => !/\.(ts|map)$/.test(path),
  })
  cpSync('package.json', join(folder, 'package.json'))
  return folder
}

/** Loads the library a second time, as a bundler does. */
export function libraryCopy<Exports = typeof import('../../lib/index.js')>(entry = 'index.js'): Exports {
  const folder = copyLibrary()
  try {
    return createRequire(import.meta.url)(join(folder, 'lib', entry))
  } finally {
    rmSync(folder, { recursive: true })
  }
}
