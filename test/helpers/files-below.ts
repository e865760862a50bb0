import { readdirSync } from 'node:fs'
import { sep } from 'node:path'

/** The sorted paths of everything below a folder, relative to it, with forward slashes on every platform. */
export function filesBelow(folder: string): string[] {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .map(path => path.replaceAll(sep, '/'))
    .sort()
}
