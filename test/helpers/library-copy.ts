import { cpSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'

/** Loads the library a second time, as a bundler does. */
export async function libraryCopy<Exports = typeof import('../../lib/index.js')>(entry = 'index.js'): Promise<Exports> {
  const folder = mkdtempSync(join(tmpdir(), 'tribeline-copy-'))
  try {
    cpSync(new URL('../../lib', import.meta.url), join(folder, 'lib'), {
      recursive: true,
      filter: path => !/\.(ts|map)$/.test(path),
    })
    cpSync('package.json', join(folder, 'package.json'))
    symlinkSync(resolve('node_modules'), join(folder, 'node_modules'))
    return await import(pathToFileURL(join(folder, 'lib', entry)).href)
  } finally {
    rmSync(folder, { recursive: true })
  }
}
