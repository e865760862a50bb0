import { Buffer } from 'node:buffer'
import { extname } from 'node:path'

/** A file of the page. */
export interface PageFile {
  readonly type: string
  readonly bytes: Uint8Array
}

const TYPES: Readonly<Record<string, string>> = {
  '.css': 'text/css; charset=utf-8',
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.json': 'application/json',
}

/** Returns a file of the page. The files are loaded at the first call. */
export async function pageFile(name: string): Promise<PageFile> {
  const { FILES } = await import('./page/embedded.js')
  return { type: TYPES[extname(name)] as string, bytes: Buffer.from(FILES[name] as string) }
}
