import { cpSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'

/** Loads the library a second time, as a bundler does. */
export function libraryCopy<Exports = typeof import('../../lib/index.js')>(entry = 'index.js'): Exports {
  const folder = mkdtempSync(join(tmpdir(), 'tribeline-copy-'))
  try {
    cpSync(new URL('../../lib', import.meta.url), join(folder, 'lib'), {
      recursive: true,
      filter: path => !/\.(ts|map)$/.test(path),
    })
    cpSync('package.json', join(folder, 'package.json'))
    symlinkSync(resolve('node_modules'), join(folder, 'node_modules'))
    return createRequire(import.meta.url)(join(folder, 'lib', entry))
  } finally {
    rmSync(folder, { recursive: true })
  }
}
