import { readFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import path from 'node:path'
import { RefusedRequest } from './admin-request.js'
import here from './page/folder.cjs'

/** A file of the page. */
export interface PageFile {
  readonly type: string
  readonly bytes: Uint8Array
}

/** The files are published beside the compiled code, in `lib`. */
const FOLDER = path.join(here, '../../../../lib/admin')
const TYPES: Readonly<Record<string, string>> = {
  '.css': 'text/css; charset=utf-8',
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.json': 'application/json',
}

/** Returns a file of this folder. Throws a RefusedRequest if it is missing, because a bundler left it out. */
export async function ownFile(name: string): Promise<PageFile> {
  return await read(path.join(FOLDER, name), 'This build of the application lacks the files of tribeline/admin')
}

/** Returns a file of uPlot, which draws the charts. Throws a RefusedRequest if a bundler left it out. */
export async function uplotFile(name: string): Promise<PageFile> {
  const missing = 'This build of the application lacks the package uplot'
  let file: string
  try {
    file = createRequire(path.join(here, 'folder.cjs')).resolve(`uplot/dist/${name}`)
  } catch {
    throw new RefusedRequest(404, missing)
  }
  return await read(file, missing)
}

async function read(file: string, missing: string): Promise<PageFile> {
  try {
    return { type: TYPES[path.extname(file)] ?? 'text/plain', bytes: await readFile(file) }
  } catch {
    throw new RefusedRequest(404, missing)
  }
}
